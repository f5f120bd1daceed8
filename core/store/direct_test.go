package store

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
)

// shortLooks returns at most so many cells with each look.
type shortLooks struct {
	Server
	most int
}

func (s shortLooks) Look(r Range) (Sight, error) {
	r.Most = min(r.Most, s.most)
	return s.Server.Look(r)
}

func doDirect(t testing.TB, s Server, c Call, want Status) *Reply {
	t.Helper()
	r := (&Client{Cluster: DirectCluster}).Do(s, &c)
	if r.Status != want {
		t.Fatalf("status %d (%s), want %d", r.Status, r.Text, want)
	}
	return r
}

func directAppend(after *Lead, server, data string, jump bool) Call {
	e := &Entry{Index: after.GetLast() + 1, Term: 1, Data: []byte(data)}
	e.Chain = ChainEntry(after.GetChain(), e.Index, e.Term, e.Data)
	lead := &Lead{Schema: Schema, ClusterId: DirectCluster, Term: 1, Last: e.Index, Chain: e.Chain, AppendId: e.Chain, Identity: server}
	return Call{Append: &Append{Guard: PositionOf(after), Entries: []*Entry{e}, Adopt: jump, Lead: lead}}
}

func directLog(t testing.TB) (*Memory, *Lead) {
	m := &Memory{Identity: "a"}
	return m, doDirect(t, m, directAppend(nil, "a", "first", true), OK).Lead
}

func fetchRenewals() Call { return Call{Fetch: &Fetch{MaxBytes: pieceBytes, Renewals: true}} }

func TestTheHighestRenewalCounts(t *testing.T) {
	m, _ := directLog(t)
	for _, n := range []Renewal{{1, 15, 150}, {1, 16, 160}, {1, 9, 90}, {2, 1, -1}} {
		doDirect(t, m, Call{Renew: &Renew{Identity: "a", Renewals: []Renewal{n}}}, OK)
	}
	doDirect(t, m, Call{Renew: &Renew{Exit: "key"}}, OK)
	want := map[core.SessionID]Renewal{1: {1, 16, 160}, 2: {2, 1, -1}}
	for most := 1; most < 8; most++ {
		r := doDirect(t, shortLooks{m, most}, fetchRenewals(), OK)
		if !maps.Equal(r.Renewals, want) || !slices.Equal(r.Exits, []string{"key"}) || len(r.Entries) != 1 {
			t.Errorf("with %d cells a look: renewals %v, exits %q, %d entries", most, r.Renewals, r.Exits, len(r.Entries))
		}
	}
}

func TestRenewDropsOnlyWhatItNames(t *testing.T) {
	m, _ := directLog(t)
	doDirect(t, m, Call{Renew: &Renew{Renewals: []Renewal{{1, 1, 0}, {2, 1, 0}, {3, 1, 0}}, Exit: "goes"}}, OK)
	doDirect(t, m, Call{Renew: &Renew{Renewals: []Renewal{{3, 2, 0}}, Exit: "stays"}}, OK)
	doDirect(t, m, Call{Renew: &Renew{DropSessions: []core.SessionID{2}, DropExits: []string{"goes"}}}, OK)
	var names []string
	for _, c := range m.cells {
		names = append(names, c.Name)
	}
	if want := []string{entryName(0, 1), renewalName(1, 1), renewalName(3, 2), exitName("stays"), renewalsLast}; !slices.Equal(names, want) {
		t.Errorf("cells %q, want %q", names, want)
	}
}

func TestRenewalsStayOnOneServer(t *testing.T) {
	a, _ := directLog(t)
	b := a.Clone()
	b.Identity = "b"
	doDirect(t, b, Call{Renew: &Renew{Identity: "a", Renewals: []Renewal{{1, 1, 0}}}}, Refused)
	for _, second := range []*Memory{b, nil} {
		next := a
		failsOver := stepped(func() (m *Memory) {
			m, next = next, second
			return m
		})
		doDirect(t, shortLooks{failsOver, 1}, fetchRenewals(), Failed)
	}
	for _, identity := range []string{"", "a"} {
		doDirect(t, stepped(func() *Memory { return nil }), Call{Renew: &Renew{Identity: identity, Exit: "key"}}, Failed)
	}
}

func TestADirectAppendContinuesItsOwnHistory(t *testing.T) {
	m, first := directLog(t)
	lost := doDirect(t, m.Clone(), directAppend(first, "a", "lost", false), OK).Lead
	kept := doDirect(t, m, directAppend(first, "a", "kept", false), OK).Lead
	doDirect(t, m, directAppend(lost, "a", "next", false), Refused)
	doDirect(t, m, directAppend(lost, "a", "jump", true), Refused)

	m.Identity = "b"
	doDirect(t, m, directAppend(kept, "b", "next", false), Refused)
	doDirect(t, m, directAppend(kept, "a", "jump", true), Refused)
	doDirect(t, m, directAppend(kept, "b", "jump", true), OK)
}

func TestTheModesRefuseEachOther(t *testing.T) {
	nodes := &Client{Cluster: "east"}
	m, _ := directLog(t)
	if err := nodes.Check(m); !IsUnfit(err) || !strings.Contains(err.Error(), "is in direct mode") {
		t.Errorf("a node got %v", err)
	}
	m, first := &Memory{Identity: "a"}, directAppend(nil, "a", "first", false)
	first.Append.Lead.ClusterId = nodes.Cluster
	nodes.Do(m, &first)
	for _, c := range []Call{fetchRenewals(), {Renew: &Renew{Exit: "key"}}} {
		if r := doDirect(t, m, c, Unfit); !strings.Contains(r.Text, `cluster of nodes "east"`) {
			t.Errorf("a copy got %q", r.Text)
		}
	}
}

// FuzzRenewalCells checks that a foreign cell is refused by name, or else hides no renewal.
func FuzzRenewalCells(f *testing.F) {
	for _, name := range []string{renewalName(7, 1), renewalName(7, 9), exitName("12"), "r/7/9", "r/x/0", "r/", "r/zz", renewalsLast} {
		f.Add(strings.TrimPrefix(name, renewalsBegin), []byte("12"), uint8(0))
	}
	f.Fuzz(func(t *testing.T, name string, value []byte, most uint8) {
		m, _ := directLog(t)
		doDirect(t, m, Call{Renew: &Renew{Renewals: []Renewal{{7, 5, 0}}}}, OK)
		if _, err := m.Change(&Change{Server: "a", Write: []Cell{{renewalsBegin + name, value}}}); err != nil {
			t.Fatal(err)
		}
		r := (&Client{Cluster: DirectCluster}).Do(shortLooks{m, 1 + int(most)}, new(fetchRenewals()))
		refused := r.Status == Unfit && strings.Contains(r.Text, "is not a renewal")
		if !refused && (r.Status != OK || r.Renewals[7].Number < 5 || len(r.Renewals)+len(r.Exits) > 2) {
			t.Errorf("status %d (%s), renewals %v, exits %q", r.Status, r.Text, r.Renewals, r.Exits)
		}
	})
}
