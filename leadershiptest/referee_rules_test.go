package leadershiptest

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// A madeUp is a history that begins well: Alice leads the scope under fence 1, and Bob campaigns.
type madeUp struct {
	*referee
	alice, bob *process
	first      *call
	cancel     context.CancelCauseFunc
	leads      bool
	status     registry.ScopeStatus
}

func makeUp(t *testing.T) *madeUp {
	m := &madeUp{referee: newReferee(scope), alice: newProcess("alice", time.Second, 0), bob: newProcess("bob", time.Second, 0), leads: true}
	m.processes, m.bob.campaigns[scope] = []*process{m.alice, m.bob}, time.Now()
	m.status = registry.ScopeStatus{Led: true, Leader: core.Token{Fence: 1}}
	m.first = &call{process: m.alice, scope: scope, fence: 1, leads: func() bool { return m.leads }}
	m.first.ctx, m.cancel = context.WithCancelCause(t.Context())
	m.begin(m.first)
	return m
}

func (m *madeUp) stop(cause error) {
	m.cancel(cause)
	m.leads = false
}

func (m *madeUp) follow(p *process, fence uint64) {
	m.begin(&call{process: p, scope: scope, fence: fence, ctx: context.Background(), leads: func() bool { return true }})
}

func (m *madeUp) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(lookEvery) {
		m.look(&snapshot{lastFence: 2, scopes: map[string]registry.ScopeStatus{scope: m.status}})
	}
}

// Each history breaks one rule, and the referee reports that rule and no other.
func TestTheRefereeNoticesEachBreach(t *testing.T) {
	for name, test := range map[string]struct {
		broken  rule
		history func(m *madeUp)
	}{
		"two leaders":               {ruleExclusive, func(m *madeUp) { m.follow(m.bob, 2) }},
		"a leader that is stopping": {ruleExclusive, func(m *madeUp) { m.cancel(nil); m.follow(m.bob, 2) }},
		"a deposed leader":          {ruleExclusive, func(m *madeUp) { m.status.Led = false; m.pass(lookEvery) }},
		"a repeated fence":          {ruleFence, func(m *madeUp) { m.stop(nil); m.follow(m.bob, 1) }},
		"a second call":             {ruleOneCall, func(m *madeUp) { m.stop(nil); m.follow(m.alice, 2) }},
		"no end of the grace":       {ruleGrace, func(m *madeUp) { m.cancel(nil); m.pass(2 * time.Second) }},
		"no progress":               {ruleProgress, func(m *madeUp) { m.first.progressBy = time.Now(); m.pass(time.Second) }},
		"endless preparing":         {rulePrepare, func(m *madeUp) { m.status.Ask = &core.Ask{Preparing: true}; m.pass(3 * core.MaxPrepare) }},
		"a scope not released":      {ruleLed, func(m *madeUp) { m.end(m.first); m.pass(time.Second) }},
		"a lapse without a fault":   {ruleNoLapse, func(m *madeUp) { m.stop(client.ErrLeaseLapsed); m.pass(lookEvery) }},
		"a missed deadline": {ruleWithin, func(m *madeUp) {
			m.deadlines = []deadline{{scope: scope, fence: 1, within: time.Second, from: time.Now(), soft: true}}
			m.pass(2 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := makeUp(t)
				if m.pass(time.Minute); len(m.breaches) > 0 {
					t.Fatalf("before anything went wrong: %v", m.breaches)
				}
				test.history(m)
				if got := slices.Collect(maps.Keys(m.breaches)); !slices.Equal(got, []rule{test.broken}) {
					t.Errorf("the referee reports %q, want only %q", got, test.broken)
				}
			})
		})
	}
}
