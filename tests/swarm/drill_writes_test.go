//go:build setup

package swarm

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// This file has the incident of a store in direct mode that answers only reads.

const ruleUnwritable rule = "the page and the export report a store that refuses writes, name no leader meanwhile, and stop with it"

const (
	// refusalShows is how soon the page must report the refusal, and refusalEnds how soon it must stop.
	refusalShows, refusalEnds = 30 * time.Second, 10 * time.Second
	storeTrouble              = `code="` + string(health.StoreUnavailable) + `"`
)

var refusingStore = incident{name: "the store refuses writes", hits: theRegistry, raises: registryAlerts, do: blow.refuseAllWrites}

// A refusal is a time in which the store accepted no writes.
type refusal struct {
	span
	during []string // what the cron job exported meanwhile
	after  string
}

func (b blow) refuseAllWrites() {
	d, server := b.d, b.d.registry.(*storeBackend).store
	r := refusal{span: span{from: d.now()}}
	server.RefuseWrites(true)
	for time.Sleep(upTo(b.r, time.Minute)); d.now() < r.from+b.lasts; time.Sleep(time.Minute) {
		r.during = append(r.during, d.export())
	}
	server.RefuseWrites(false)
	r.to = d.now()
	d.running.Go(func() {
		r.after = d.export()
		d.with(func() { d.refusals = append(d.refusals, r) })
	})
}

// export returns what omnirelay status -o prometheus prints, or its error.
func (d *drill) export() string {
	c, err := direct.Start(d.ctx, direct.Options{
		Store: "memory", Open: d.registry.(*storeBackend).store.Link(time.Millisecond).Open, Existing: true,
		Member: client.Options{Logger: d.logger, Clock: &testcluster.Clock{}, Witness: client.NoWitness},
	})
	if err != nil {
		return err.Error()
	}
	defer c.Client.Close()
	c.CheckWrites(d.ctx, monitorTimeout)
	snapshot, err := telemetry.TakeSnapshot(c.View, d.plan.leaderSeries)
	if err == nil {
		snapshot, err = snapshot.WithTroubles(c.Status(d.plan.leaderSeries))
	}
	var text strings.Builder
	if err := errors.Join(err, snapshot.Write(&text)); err != nil {
		return err.Error()
	}
	return text.String()
}

func namesLeader(metrics string) bool {
	return strings.Contains(metrics, "mesh_leadership_leader{") || strings.Contains(metrics, "mesh_leadership_leader_fence{")
}

// judgeRefusal needs mu.
func (d *drill) judgeRefusal(r refusal) {
	for _, text := range r.during {
		if !strings.Contains(text, storeTrouble) || namesLeader(text) {
			d.breach(ruleUnwritable, "the export", "during %v it printed:\n%s", r.span, text)
		}
	}
	if strings.Contains(r.after, storeTrouble) || !strings.Contains(r.after, "mesh_leadership_ready 1") {
		d.breach(ruleUnwritable, "the export", "after %v it printed:\n%s", r.span, r.after)
	}
	for _, s := range d.sights {
		scraped := strings.Join(slices.Collect(maps.Keys(s.samples)), "\n")
		exports := strings.Contains(scraped, storeTrouble)
		shows := slices.ContainsFunc(s.verdict.Troubles, func(t health.Trouble) bool { return t.Code == health.StoreUnavailable })
		switch {
		case s.during(r.from+refusalShows, r.to) && (!exports || !shows || namesLeader(scraped) || s.verdict.Known):
			d.fault(ruleUnwritable, s, "the page", "its metrics have the trouble: %t, and a leader: %t; its verdict is %v", exports, namesLeader(scraped), s.verdict.Troubles)
		case s.during(r.from+refusalShows+15*time.Second+2*d.plan.scrapeEvery, r.to) && !s.fires("StoreSilent"):
			d.fault(ruleUnwritable, s, "the alerts", "they are %v", s.alerts)
		case s.at > r.to+refusalEnds && !d.registryAway(span{r.to + time.Millisecond + refusalEnds/2, s.at + monitorTimeout}) && (exports || shows):
			d.fault(ruleUnwritable, s, "the page", "it still reports the refusal %v", r.span)
		}
	}
}

// TestDrillsOfAStoreThatRefusesWrites forces direct mode, in which alone the seeds of TestDrills can draw that incident. It also
// falsifies each drill's record, to see the rule break.
func TestDrillsOfAStoreThatRefusesWrites(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		p := drawDrill(r, refusingStore)
		p.mix = p.drop(withLongTail).drop(inDirectMode)
		p.features = append(p.features, inDirectMode)
		d := newDrill(t, p, r)
		defer d.with(d.report)
		d.play(r, func() { d.playRoutine(r); d.playIncidents(r, refusingStore) })
		d.with(func() {
			d.judge()
			for name, change := range map[string]func(*drill, *sight){
				"no page":         silence("StoreSilent"),
				"healthy verdict": func(_ *drill, s *sight) { s.verdict.Troubles = nil },
				"endless trouble": func(_ *drill, s *sight) { s.verdict.Troubles = []health.Trouble{{Code: health.StoreUnavailable}} },
				"dead leader": func(_ *drill, s *sight) {
					s.samples = map[string]string{storeTrouble: "1", "mesh_leadership_leader{}": "1"}
				},
				"healthy export": func(wrong *drill, _ *sight) {
					wrong.refusals = []refusal{{d.refusals[0].span, []string{d.refusals[0].after}, d.refusals[0].after}}
				},
				"endless export": func(wrong *drill, _ *sight) {
					wrong.refusals = []refusal{{d.refusals[0].span, nil, d.refusals[0].during[0]}}
				},
			} {
				if !slices.ContainsFunc(d.judgeChanged(change), func(b breach) bool { return b.rule == ruleUnwritable }) {
					t.Errorf("%s does not break %q", name, ruleUnwritable)
				}
			}
		})
	})
}
