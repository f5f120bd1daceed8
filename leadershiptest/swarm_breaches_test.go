package leadershiptest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// staged is a world in which the test plays the product.
type staged struct {
	*world
	a, b *proc
}

func (s staged) lead(p *proc, scope string, fence uint64) *tenure {
	t := &tenure{by: p, scope: scope, fence: fence, acts: func() bool { return true }}
	s.with(func() { s.begin(t) })
	return t
}

// run does the work of a call for a second.
func (s staged) run(j *jobCall, succeeds bool, answer error) {
	t, over := s.lead(j.by, j.job.Scope.ID, uint64(s.now())+1), s.works(j, j.period)
	time.Sleep(time.Second)
	over(succeeds)
	s.end(t, false, nil)
	s.answers(j, true, answer)
}

func (s staged) trail(records int, kind string) {
	s.judgeTrail(slices.Repeat([]*controlpb.AuditRecord{{Kind: kind, Scope: jobPrefix + "a"}}, records))
}

// TestEachRuleOfTheSwarmCanBreak stages one wrong history after another. Each must break its rule and no other.
func TestEachRuleOfTheSwarmCanBreak(t *testing.T) {
	named := task{Job: client.Job{Scope: client.Scope{ID: jobPrefix + "a"}, Key: "k"}}
	periodic, limited, impatient := named, named, named
	periodic.Key, periodic.Period.Duration = "", time.Hour
	limited.Attempts = 1
	impatient.Scope.NoWait, impatient.timeout = true, 3*time.Second
	told := func(k task, answer error) func(staged) {
		return func(s staged) { s.answers(s.a.call(k), false, answer) }
	}
	for name, c := range map[string]struct {
		breaks rule
		stage  func(s staged)
	}{
		"two leaders":    {ruleExclusive, func(s staged) { s.lead(s.a, "x", 1); s.lead(s.b, "x", 2) }},
		"repeated fence": {ruleFence, func(s staged) { s.end(s.lead(s.a, "x", 1), false, nil); s.lead(s.b, "x", 1) }},
		"stale effect":   {ruleNoStale, func(s staged) { s.ledger.land("x", 2); s.ledger.land("x", 1) }},
		"lapse for another's fault": {ruleNoLapse, func(s staged) {
			s.disturbs(trouble{of: s.b}, "b is cut off")
			s.end(s.lead(s.a, "x", 1), true, nil)
		}},
		"no leader after a fault": {ruleLed, func(s staged) {
			s.disturbs(trouble{}, "the store restarts")()
			s.campaigns = append(s.campaigns, &campaign{span{0, forever}, []string{"x"}})
			time.Sleep(s.recovery() + 2*time.Second)
		}},
		"second success":       {ruleOnce, func(s staged) { s.run(s.a.call(named), true, nil); s.run(s.b.call(named), true, nil) }},
		"second attempt":       {ruleOnce, func(s staged) { s.run(s.a.call(limited), false, errWork); s.run(s.b.call(limited), true, nil) }},
		"next period":          {ruleOwnPeriod, func(s staged) { j := s.a.call(periodic); s.works(j, j.period.Add(time.Hour)) }},
		"failure as a success": {ruleTrue, func(s staged) { s.run(s.a.call(named), false, nil) }},
		"stopped for nothing":  {ruleTrue, func(s staged) { s.run(s.a.call(named), false, errStopped) }},
		"false time limit":     {ruleTrue, func(s staged) { s.run(s.a.call(named), false, client.ErrRunTooLong) }},
		"false completion":     {ruleTrue, told(named, nil)},
		"false supersession":   {ruleTrue, told(periodic, client.ErrSuperseded)},
		"false exhaustion":     {ruleTrue, told(limited, client.ErrNoAttemptsLeft)},
		"false busy":           {ruleTrue, told(impatient, client.ErrBusy)},
		"false lost history":   {ruleTrue, told(named, client.ErrHistoryLost)},
		"undocumented answer":  {ruleTrue, told(named, errors.New("internal error"))},
		"unrecorded success":   {ruleServed, func(s staged) { s.run(s.a.call(named), true, client.ErrNotRecorded) }},
		"endless wait":         {ruleServed, func(s staged) { s.a.call(named); time.Sleep(s.recovery() + time.Second) }},
		"timeout on a free scope": {ruleServed, func(s staged) {
			j := s.a.call(impatient)
			time.Sleep(impatient.timeout)
			s.answers(j, false, errGaveUp)
		}},
		"overtaken": {ruleInTurn, func(s staged) {
			for s.a.call(periodic); s.now() < 2*s.recovery(); {
				s.run(s.b.call(named), false, errWork)
			}
		}},
		"failed call": {ruleRouted, func(s staged) { (&shardedService{w: s.world}).order(s.a, web{s.a}, "x", "k") }},
		"leader of a cordoned scope": {ruleCordoned, func(s staged) {
			s.cordons = []cordon{{span{0, time.Minute}, "x", s.b}}
			s.lead(s.a, "x", 1)
		}},
		"one worker has all": {ruleSpread, func(s staged) {
			for shard := range shardCount {
				s.lead(s.a, fmt.Sprintf("%s%04d", shardPrefix, shard), 1)
			}
			s.judgeShards(2, 0, true)
		}},
		"restless shard": {ruleAtRest, func(s staged) {
			for fence := range uint64(shardCount + 1) {
				s.end(s.lead(s.a, shardPrefix+"0000", fence+1), false, nil)
			}
			s.judgeShards(2, 0, false)
		}},
		"three elections":  {ruleElections, func(s staged) { s.run(s.a.call(named), true, nil); s.trail(3, "ELECTED") }},
		"a flood of audit": {ruleRecords, func(s staged) { s.run(s.a.call(named), true, nil); s.trail(20, "RESIGNED") }},
		"early return":     {ruleExits, func(s staged) { s.a.campaigns(nil, func() error { return nil }) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(0, 0))
				w := newWorld(t, mix{ttl: 2 * time.Second, features: []feature{inDirectMode}}, r)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				c.stage(staged{w, w.newProc(ctx, r, "a", "a"), w.newProc(ctx, r, "b", "b")})
				w.ended = w.now() + 1
				w.judgeLeaders()
				w.judgeJobs()
				if len(w.breaches) != 1 || w.breaches[0].rule != c.breaks {
					t.Errorf("got the breaches %v, want only %q", w.breaches, c.breaks)
				}
			})
		})
	}
}
