package load

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

const ms = time.Millisecond

func meterOf(s Session) *Meter {
	core.DefaultTo(&s.TTL, core.DefaultTTL)
	return NewMeter(func(core.SessionID) Session { return s })
}

func TestOnlyRenewalsThatKeepWaitingForTheClusterPutLeasesAtRisk(t *testing.T) {
	type counts = [outcomes]uint64
	acknowledge, abandon, never := (*Meter).Acknowledged, (*Meter).Abandoned, func(*Meter, core.SessionID, uint64) {}
	for name, c := range map[string]struct {
		state  Session
		before uint64 // the number that this node has seen acknowledged
		sends  uint64
		wait   time.Duration
		end    func(*Meter, core.SessionID, uint64)
		want   counts
		atRisk bool
	}{
		"idle":                         {Session{}, 0, 20, 150 * ms, acknowledge, counts{Timely: 20}, false},
		"slow":                         {Session{}, 0, 20, 900 * ms, acknowledge, counts{Late: 20}, true},
		"slow for a moment":            {Session{}, 0, 5, 900 * ms, acknowledge, counts{Late: 5}, false},
		"slow with a long lease":       {Session{TTL: time.Minute}, 0, 20, 900 * ms, acknowledge, counts{Timely: 20}, false},
		"never acknowledged":           {Session{}, 1, 20, 0, never, counts{Timely: 1, Unanswered: 20}, true},
		"the member gives up":          {Session{}, 1, 20, 600 * ms, abandon, counts{Timely: 1, Unanswered: 20}, true},
		"the member dies":              {Session{}, 1, 20, 50 * ms, abandon, counts{Timely: 1}, false},
		"evicted":                      {Session{Withheld: true}, 1, 20, 900 * ms, acknowledge, counts{Timely: 1}, false},
		"numbers used here":            {Session{}, 99, 20, 0, never, counts{Timely: 1}, false},
		"numbers used on another node": {Session{}, 0, 20, 0, never, counts{}, false},
		"no registrar":                 {Session{Stale: true}, 0, 20, 0, never, counts{Unanswered: 20}, false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				m := meterOf(c.state)
				m.Received(1, c.before)
				m.Acknowledged(1, c.before)
				for n := range c.sends {
					m.Received(1, n+2)
					time.AfterFunc(c.wait, func() { c.end(m, 1, n+2) })
					time.Sleep(400 * ms)
				}
				time.Sleep(core.DefaultTTL)
				if r := m.Report(bulk.Stats{}); r.Totals.Outcomes != c.want || r.Recent.AtRisk != c.atRisk {
					t.Errorf("got %+v, want the outcomes %v and AtRisk %t", r, c.want, c.atRisk)
				}
				time.Sleep(time.Minute)
				if r := m.Report(bulk.Stats{}).Recent; r != (Recent{}) {
					t.Errorf("a minute later: %+v", r)
				}
			})
		})
	}
}

func TestAMeterHasBoundedMemory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := meterOf(Session{})
		m.Received(1, 1)
		time.Sleep(2 * forgetAfter)
		for n := range uint64(100) {
			m.Received(2, n)
		}
		time.Sleep(time.Second)
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.sessions) != 1 || len(m.sessions[2].pending) != maxPending {
			t.Errorf("it keeps %d sessions and %d renewals", len(m.sessions), len(m.sessions[2].pending))
		}
	})
}

func TestAnyNameOfACallerCanBeReported(t *testing.T) {
	long := strings.Repeat("x", maxName-1)
	got := meterOf(Session{}).Report(bulk.Stats{Callers: []bulk.CallerStats{{Name: long + "é", Seats: 2}, {Name: long + "\xff", Seats: 1}, {Name: "rare", Seats: 0.001}}})
	if want := []bulk.CallerStats{{Name: long + "?", Seats: 3}}; !slices.Equal(got.Callers, want) {
		t.Errorf("got %v, want %v", got.Callers, want)
	}
}

func BenchmarkRenewal(b *testing.B) {
	m := meterOf(Session{})
	b.ReportAllocs()
	for n := uint64(1); b.Loop(); n++ {
		m.Received(core.SessionID(n%1000), n)
		m.Acknowledged(core.SessionID(n%1000), n)
	}
}
