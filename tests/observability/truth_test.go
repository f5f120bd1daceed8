//go:build setup

package observability_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const defaultLeaderSeries = 1000

// A column is one query of a panel. Its rows are named by the values of some labels.
type column struct {
	panel, ref, labels string
	namesOnly          bool // the panel hides the values
}

var (
	globalLeader   = column{"Leader of global-control", "A", "process", true}
	currentLeaders = column{"Current leaders", "A", "scope process", true}
	lostLeaders    = column{"Scopes that lost their leader, or never had one", "A", "scope reason", true}
	outages        = column{"Outages by cause", "A", "set reason", false}
	bands          = column{"Scopes led by each process", "A", "process", false}
	openShares     = column{"Shards of each worker", "A", "set process", false}
	unopenedShares = column{"Shards of each worker", "B", "set process", false}
	setColumns     = []string{"shards", "not served", "open", "opening", "stalled", "queued", "vacant", "cordoned"}
)

func stat(panel string) column { return column{panel: panel, ref: "A"} }

func setColumn(name string) column {
	return column{"Sets of shards", string(rune('A' + slices.Index(setColumns, name))), "set", false}
}

// truth is what each column must show. It is counted from the list of scopes, which does not use the summary.
type truth map[column]map[string]float64

func (t truth) add(c column, n float64, row ...string) {
	if t[c] == nil {
		t[c] = map[string]float64{}
	}
	t[c][strings.Join(row, " ")] += n
}

// truthOf takes the scopes in the order of their ids, which in this mesh is also the order of their importance.
func truthOf(scopes []*controlpb.Scope) truth {
	t := truth{lostLeaders: nil, outages: nil}
	for _, panel := range []string{"Shards not served", "Other scopes not served", "Scopes without a leader", "Leaders omitted", "Other rows omitted"} {
		t.add(stat(panel), 0)
	}
	for _, s := range scopes {
		if t.addScope(s); s.GetId() == core.GlobalControl {
			t.add(globalLeader, 1, health.Leader(s.GetLeader()))
		} else {
			t.addShard(s)
		}
	}
	return t
}

func (t truth) addScope(s *controlpb.Scope) {
	leader := health.Leader(s.GetLeader())
	if leader == "" {
		t.add(stat("Scopes without a leader"), 1)
		t.add(lostLeaders, 1, s.GetId(), s.GetVacancy().GetReason())
		return
	}
	t.add(stat("Led scopes"), 1)
	t.add(bands, 1, leader)
	if len(t[currentLeaders]) < defaultLeaderSeries {
		t.add(currentLeaders, 1, s.GetId(), leader)
	} else {
		t.add(stat("Leaders omitted"), 1)
	}
}

// addShard knows only the states that last.
func (t truth) addShard(s *controlpb.Scope) {
	set, leader, state := s.GetLabels()[core.LabelNamespace], health.Leader(s.GetLeader()), "open"
	switch {
	case leader == "":
		state = "vacant"
		t.add(outages, 1, set, s.GetVacancy().GetReason())
	case s.GetOpening():
		state = "stalled"
		t.add(outages, 1, set, state)
		t.add(openShares, 0, set, leader)
		t.add(unopenedShares, 1, set, leader)
	default:
		t.add(openShares, 1, set, leader)
		t.add(unopenedShares, 0, set, leader)
	}
	for _, name := range setColumns {
		t.add(setColumn(name), 0, set)
	}
	t.add(setColumn("shards"), 1, set)
	if t.add(setColumn(state), 1, set); state != "open" {
		t.add(setColumn("not served"), 1, set)
		t.add(stat("Shards not served"), 1)
	}
}

func (m *mesh) comparePanels() (err error) {
	text, _ := harness.Output(m.t, 10*time.Second, "omnirelay", "mesh", "scopes", "list", "-o", "json", "--cluster", m.cluster.ManifestPath())
	var list controlpb.ListScopesResponse
	if err := protojson.Unmarshal([]byte(text), &list); err != nil {
		return fmt.Errorf("%w: %.300s", err, text)
	}
	want := truthOf(list.GetScopes())
	want.add(stat("Registrars"), 1)
	for _, n := range m.cluster.Nodes {
		up := 0.0
		if n.Running() {
			up = 1
		}
		want.add(stat("Nodes ready"), up)
		want.add(stat("Voters missing"), 1-up)
		want.add(column{"Scraped", "A", "instance", false}, up, n.HTTP)
	}
	for c, rows := range want {
		err = errors.Join(err, m.compareColumn(c, rows))
	}
	return err
}

func (m *mesh) compareColumn(c column, want map[string]float64) error {
	found, err := m.prometheus.instant(m.fill(m.panelQuery(c.panel, c.ref)))
	got := truth{}
	for _, one := range found {
		var row []string
		for label := range strings.FieldsSeq(c.labels) {
			row = append(row, one.Metric[label])
		}
		if c.namesOnly {
			got.add(c, 1, row...)
		} else {
			got.add(c, one.last(), row...)
		}
	}
	if err == nil && !maps.Equal(got[c], want) {
		err = fmt.Errorf("%q, query %s, has %d rows, want %d:\n%.300s\nwant %.300s", c.panel, c.ref, len(found), len(want), fmt.Sprint(got[c]), fmt.Sprint(want))
	}
	return err
}
