package swarm

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// staged is a world in which the test plays the product.
type staged struct {
	*world
	a, b *proc
}

func (s staged) lead(p *proc, scope string, fence uint64) *tenure {
	t := &tenure{by: p, scope: scope, fence: fence, ctx: s.ctx, claims: func() bool { return true }}
	s.with(func() { s.begin(t) })
	return t
}

// run does the work of a call for a second.
func (s staged) run(j *jobCall, succeeds bool, answer error) {
	earlier := slices.DeleteFunc(slices.Clone(s.calls), func(o *jobCall) bool { return o.key != j.key || o.to == forever })
	t, over := s.lead(j.by, j.job.Scope.ID, uint64(s.now())+1), s.works(j, j.period, len(earlier)+1)
	time.Sleep(time.Second)
	over(succeeds)
	s.end(t, false, nil)
	s.answers(j, true, answer)
}

func (s staged) resignsAfterALapse() {
	s.end(s.lead(s.a, "s", 1), false, client.ErrLeaseLapsed)
	s.judgeTrail([]*controlpb.AuditRecord{{Kind: "STEPPED_DOWN", Scope: "s", FenceToken: 1}})
}

func (s staged) ownsWithTwoCounts() {
	set, valid := &recount{history: s.history}, func() bool { return true }
	set.gain(&ownership{s.a, 1, 2, valid})
	set.gain(&ownership{s.b, 3, 4, valid})
}

// costs judges an episode that began after a had started.
func (s staged) costs(e episode, c cost) {
	e.span = span{time.Second, 10 * time.Second}
	s.judgeCost(e, s.a, c)
}

// routes judges a table with one shard. A nil leader means that the shard is vacant.
func (s staged) routes(known, registered *route.Leader) {
	table, l := map[string]route.Leader{}, listing{map[string]*controlpb.LeadershipToken{shardScope(0): registered.Proto()}, 1}
	if known != nil {
		table[shardScope(0)] = *known
	}
	s.judgeTable(s.a, table, l, l)
}

// succession lets b follow a in good order.
func (s staged) succession() (old, next *tenure) {
	old = s.lead(s.a, "x", 1)
	s.end(old, false, nil)
	return old, s.lead(s.b, "x", 2)
}

// stops makes a the leader of a scope, and ends the context of its function.
func (s staged) stops(scope string) *tenure {
	t := s.lead(s.a, scope, 1)
	t.told, t.claims = s.now(), func() bool { return false }
	return t
}

// replaced stages a change to a function that does not return, and its successor after a time.
func replaced(after time.Duration, change func(staged, *tenure)) func(staged) {
	return func(s staged) {
		change(s, s.stops("x"))
		time.Sleep(after)
		s.lead(s.b, "x", 2)
	}
}

// reported stages a service that does not return, and judges a warning about it after a time and a change.
func reported(after time.Duration, change func(*tenure, *health.Trouble)) func(staged) {
	return func(s staged) {
		t, f := s.stops("x"), health.Trouble{Code: health.HandoverSlow, Severity: health.Warning, Todo: "evict", Subjects: []string{health.Name("a", "a")}}
		time.Sleep(after)
		change(t, &f)
		s.judgeSlowStops([]health.Trouble{f}, []*controlpb.Scope{{Id: "x"}})
	}
}

// own makes a the owner of shard 0, under the fence that a context without a token has.
func (s staged) own(at stage) (*owner, *tenure) {
	o, t := &owner{proc: s.a, linger: time.Second}, s.lead(s.a, shardScope(0), 0)
	t.stage = at
	o.owned[0].Store(t)
	return o, t
}

// elections shows b a stream in which x is won and released under each fence.
func (s staged) elections(fences ...uint64) {
	o := newObserver(s.b)
	o.cursor = &core.Cursor{}
	for _, fence := range fences {
		o.read(client.Event{Kind: "ELECTED", Scope: "x", Revision: fence, Token: &wire.Token{FenceToken: fence}}, nil)
		o.read(client.Event{Kind: "EXPIRED", Scope: "x", Revision: fence, Ordinal: 1}, nil)
	}
}

// refereed stages a minute in which a leads and b campaigns, and then a change.
func refereed(lasts time.Duration, change func(*referee, *tenure, *registry.ScopeStatus)) func(staged) {
	return func(s staged) {
		r, t, status := newReferee(s.history, "x"), s.lead(s.a, "x", 1), registry.ScopeStatus{Led: true, Leader: core.Token{Fence: 1}}
		r.candidates = []*candidate{{s.b, map[string]time.Duration{"x": 0}}}
		pass := func(d time.Duration) {
			for end := s.now() + d; s.now() < end; time.Sleep(lookEvery) {
				r.look(&snapshot{lastFence: 2, scopes: map[string]registry.ScopeStatus{"x": status}})
			}
		}
		if pass(time.Minute); len(s.breaches) > 0 {
			s.t.Fatalf("before anything went wrong: %v", s.breaches)
		}
		change(r, t, &status)
		pass(lasts)
	}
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
		"false rollback": {ruleRefusal, func(s staged) { s.judgeRefusals([]*controlpb.AuditRecord{{Reason: registry.SplitBrainSetBack}}) }},
		"outage after a lock": {ruleOneOff, func(s staged) {
			s.run(s.a.call(named), false, errWork)
			s.judgeOneOffs([]*controlpb.Scope{{Id: named.Scope.ID}})
		}},
		"revoked caller": {ruleRevoked, func(s staged) { (&revocable{history: s.history}).served("a call", time.Minute) }},
		"stale effect": {ruleNoStale, func(s staged) {
			old, next := s.succession()
			s.ledger.land(effect{next, 1})
			s.ledger.land(effect{old, 2})
		}},
		"lapse for another's fault": {ruleNoLapse, func(s staged) {
			s.disturbs(trouble{of: s.b}, "b is cut off")
			s.end(s.lead(s.a, "x", 1), true, nil)
		}},
		"no leader after a fault": {ruleLed, func(s staged) {
			s.disturbs(trouble{}, "the store restarts")()
			s.campaigns = append(s.campaigns, &campaign{span{0, forever}, []string{"x"}, s.a})
			time.Sleep(s.recovery() + 2*time.Second)
		}},
		"second success":         {ruleOnce, func(s staged) { s.run(s.a.call(named), true, nil); s.run(s.b.call(named), true, nil) }},
		"second attempt":         {ruleOnce, func(s staged) { s.run(s.a.call(limited), false, errWork); s.run(s.b.call(limited), true, nil) }},
		"next period":            {ruleOwnPeriod, func(s staged) { j := s.a.call(periodic); s.works(j, j.period.Add(time.Hour), 1) }},
		"failure as a success":   {ruleTrue, func(s staged) { s.run(s.a.call(named), false, nil) }},
		"stopped for nothing":    {ruleTrue, func(s staged) { s.run(s.a.call(named), false, errStopped) }},
		"false time limit":       {ruleTrue, func(s staged) { s.run(s.a.call(named), false, client.ErrRunTooLong) }},
		"false completion":       {ruleTrue, told(named, nil)},
		"false supersession":     {ruleTrue, told(periodic, client.ErrSuperseded)},
		"false exhaustion":       {ruleTrue, told(limited, client.ErrNoAttemptsLeft)},
		"false busy":             {ruleTrue, told(impatient, client.ErrBusy)},
		"false lost history":     {ruleTrue, told(named, client.ErrHistoryLost)},
		"undocumented answer":    {ruleTrue, told(named, errors.New("internal error"))},
		"unrecorded success":     {ruleServed, func(s staged) { s.run(s.a.call(named), true, client.ErrNotRecorded) }},
		"endless wait":           {ruleServed, func(s staged) { s.a.call(named); time.Sleep(s.recovery() + time.Second) }},
		"attempt without a call": {ruleAttempts, func(s staged) { told(named, errExiting)(s); s.run(s.b.call(named), true, nil) }},
		"late return": {rulePrompt, func(s staged) {
			j := s.a.call(named)
			j.cancelled = s.now()
			time.Sleep(time.Second)
			s.answers(j, false, errExiting)
		}},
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
		"overtaken on a cluster, with a wrong date": {ruleInTurn, func(s staged) {
			s.mix = s.drop(inDirectMode)
			s.a.clock.Step(365 * 24 * time.Hour)
			for s.a.call(periodic); s.now() < 2*s.recovery(); {
				s.run(s.b.call(named), false, errWork)
			}
		}},
		"failed call": {ruleRouted, func(s staged) { s.judgeOrder(&order{}, 0, route.ErrReplaced) }},
		"leader of a cordoned scope": {ruleCordoned, func(s staged) {
			s.cordons = []cordon{{span{0, time.Minute}, "x", s.b}}
			s.lead(s.a, "x", 1)
		}},
		"one worker has all": {ruleSpread, func(s staged) {
			for shard := range s.shardCount {
				s.lead(s.a, shardScope(shard), 1)
			}
			s.judgeShards(2, 0, true)
		}},
		"restless shard": {ruleAtRest, func(s staged) {
			for fence := range uint64(s.shardCount + 1) {
				s.end(s.lead(s.a, shardPrefix+"0000", fence+1), false, nil)
			}
			s.judgeShards(2, 0, false)
		}},
		"shard that a broken worker gets again and again": {ruleAtRest, func(s staged) {
			s.b.member = brokenID
			for fence := range uint64(s.shardCount + 2) {
				s.end(s.lead([]*proc{s.b, s.a}[fence%2], shardScope(0), fence+1), false, nil)
			}
			s.judgeShards(2, 0, false)
		}},
		"late effect": {ruleExclusive, func(s staged) { old, next := s.succession(); next.write(); old.write() }},
		"no margin after the evictions of others": {ruleExclusive, func(s staged) {
			ctx, end := context.WithCancelCause(context.Background())
			end(client.ErrLeaseLapsed)
			s.disturbs(trouble{of: s.a}, "a is cut off")
			s.evictions = []*eviction{{scope: "x", lastFence: 1}, {scope: "y", lastFence: 3}, {member: s.b.member, lastFence: 3}}
			old := s.a.enter(ctx, client.Token{Scope: "x", Fence: 2})
			s.lead(s.b, "x", 3).write()
			old.useMargin()
		}},
		"leader beside one that stops":   {ruleExclusive, func(s staged) { s.lead(s.a, "x", 1).told = 0; s.lead(s.b, "x", 2) }},
		"second function":                {ruleOneCall, func(s staged) { s.lead(s.a, "x", 1); s.lead(s.a, "x", 2) }},
		"no grace":                       {ruleOrderly, func(s staged) { s.lead(s.a, "x", 1).windDown(s.a.r) }},
		"endless grace":                  {ruleGrace, func(s staged) { s.a.grace = time.Second; s.stops("x").work(time.Second + 1) }},
		"endless overrun":                {ruleGrace, func(s staged) { t := s.stops("x"); t.runsUntil = 0; t.work(overdueAfter + 1) }},
		"default grace":                  {ruleAlone, replaced(time.Hour, func(staged, *tenure) {})},
		"successor within a Grace":       {ruleAlone, replaced(time.Minute-1, func(s staged, _ *tenure) { s.a.grace = time.Minute })},
		"default grace of a shard":       {ruleAlone, replaced(time.Hour, func(_ staged, t *tenure) { t.stage = closing })},
		"successor before a job's limit": {ruleAlone, replaced(time.Minute, func(_ staged, t *tenure) { t.runsUntil = time.Minute })},
		"successor before a deadline": {ruleAlone, replaced(time.Minute, func(s staged, _ *tenure) {
			s.evictions = []*eviction{{scope: "x", lastFence: 1, due: time.Hour}, {scope: "y", lastFence: 1}}
		})},
		"overlap for another's fault": {ruleAlone, replaced(time.Second, func(s staged, _ *tenure) { s.disturbs(trouble{of: s.b}, "b is cut off") })},
		"overlap long after a fault": {ruleAlone, replaced(time.Second, func(s staged, t *tenure) {
			s.disturbs(trouble{of: s.a}, "a is cut off")()
			time.Sleep(s.recovery() + 1)
			t.told = s.now()
		})},
		"rebalanced lock": {ruleLockStays, func(s staged) {
			t := s.lead(s.a, "x", 1)
			t.lock = true
			s.end(t, false, &client.HandOver{Reason: core.AskRebalance})
		}},
		"silent stop":             {ruleReported, reported(time.Minute, func(_ *tenure, f *health.Trouble) { f.Code = health.DiskFull })},
		"report without evict":    {ruleReported, reported(time.Minute, func(_ *tenure, f *health.Trouble) { f.Todo = "wait" })},
		"report of another scope": {ruleReported, reported(time.Minute, func(t *tenure, _ *health.Trouble) { t.scope = "y" })},
		"report of sound work":    {ruleReported, reported(time.Minute, func(t *tenure, _ *health.Trouble) { t.told = forever })},
		"service that only warns": {ruleCritical, reported(6*time.Minute, func(*tenure, *health.Trouble) {})},
		"early page":              {ruleCritical, reported(4*time.Minute, func(_ *tenure, f *health.Trouble) { f.Severity = health.Critical })},
		"page for a lock":         {ruleCritical, reported(time.Hour, func(t *tenure, f *health.Trouble) { t.lock, f.Severity = true, health.Critical })},
		"no progress":             {ruleProgress, func(s staged) { t := s.lead(s.a, "x", 1); t.progressBy = 0; t.work(1) }},
		"cold handover":           {ruleWarm, func(s staged) { time.Sleep(time.Minute); old, _ := s.succession(); old.cause = client.ErrHandOver }},
		"cold assignee that was named in time": {ruleWarm, func(s staged) {
			s.assignments = []*assignment{{span{0, 0}, "x", s.b.knownAs}}
			s.preparations["x"] = []*preparation{{span: span{time.Second, 2 * time.Second}, by: s.a, fence: 1}}
			time.Sleep(time.Minute)
			old, _ := s.succession()
			old.cause = client.ErrHandOver
		}},
		"cold deployment": {ruleWarm, func(s staged) {
			time.Sleep(time.Minute)
			old, _ := s.succession()
			old.cause, old.stage = context.Canceled, closing
		}},
		"over capacity":   {ruleCapacity, func(s staged) { s.a.capacity = 1; s.own(serving); s.opens(s.lead(s.a, "x", 1)) }},
		"flood":           {ruleNoFlood, func(s staged) { s.own(serving); s.opens(s.lead(s.a, "x", 1)); s.judgePeak(s.a, 1) }},
		"vacant shard":    {ruleLed, func(s staged) { s.own(serving); s.awaitOwners(2, time.Second) }},
		"shuffled shards": {ruleReturn, func(s staged) { s.own(serving); s.judgeReturn(placement{shardScope(0): "b"}, s.placement(), "") }},
		"endless drain":   {ruleExits, func(s staged) { s.awaitExit(time.Second, s.a) }},
		"nobody in time":  {ruleLed, func(s staged) { s.awaitLeader("x", time.Second) }},
		"nine of twelve shards on one of three workers": {ruleFairShare, loaded(func(s staged, g *loadLog) {
			s.campaigns = []*campaign{{span{0, forever}, nil, s.b}, {span{0, forever}, nil, &proc{}}}
			time.Sleep(newsDelay)
			for shard := range 9 {
				g.begin(s.a, shardScope(shard), 1)
			}
		})},
		"interrupted load": {ruleLoadsFinish, loaded(func(s staged, g *loadLog) {
			g.returns(g.begin(s.a, "x", 1), nil)
			slow := g.begin(s.a, "y", 2)
			time.Sleep(10 * time.Second)
			g.returns(slow, client.ErrHandOver)
		})},
		"oldest load of a burst interrupted": {ruleLoadsFinish, loaded(func(s staged, g *loadLog) {
			s.campaigns = []*campaign{{span{0, forever}, nil, s.a}, {span{0, forever}, nil, s.b}}
			g.returns(g.begin(s.a, "x", 1), nil)
			oldest := g.begin(s.a, "y", 2)
			for shard := range 9 {
				g.begin(s.a, shardScope(shard), uint64(3+shard))
			}
			time.Sleep(10 * time.Second)
			g.returns(oldest, client.ErrHandOver)
		})},
		"late retry": {ruleRetried, loaded(func(s staged, g *loadLog) {
			g.returns(g.begin(s.a, "x", 1), errWork)
			time.Sleep(6 * time.Second)
			g.begin(s.b, "x", 2)
		})},
		"guard that loses its marks": {ruleNoStale, func(s staged) {
			old, next := s.succession()
			old.write()
			s.ledger.underWay.Wait()
			next.write()
			s.ledger.underWay.Wait()
			clear(s.ledger.disk)
			s.ledger.restartGuard()
		}},
		"guard with a wrong mark": {ruleAdmitted, func(s staged) { s.ledger.disk["x"] = 2; s.ledger.restartGuard(); s.lead(s.a, "x", 1).write() }},
		"deposed leader":          {ruleExclusive, refereed(lookEvery, func(_ *referee, _ *tenure, s *registry.ScopeStatus) { s.Led = false })},
		"scope not released":      {ruleLed, refereed(time.Second, func(_ *referee, t *tenure, _ *registry.ScopeStatus) { t.leave() })},
		"endless preparing": {rulePrepare, refereed(2*core.MaxPrepare, func(_ *referee, _ *tenure, s *registry.ScopeStatus) {
			s.Ask = &core.Ask{Preparing: true}
		})},
		"missed deadline": {ruleWithin, refereed(2*time.Second, func(r *referee, _ *tenure, _ *registry.ScopeStatus) {
			r.deadlines = []deadline{{scope: "x", fence: 1, within: time.Second, from: r.now(), soft: true}}
		})},
		"deadline lost to a shutdown": {ruleWithin, refereed(2*time.Second, func(r *referee, t *tenure, s *registry.ScopeStatus) {
			r.deadlines = []deadline{{scope: "x", fence: 1, within: time.Second, from: r.now(), soft: true}}
			r.preparations["x"] = []*preparation{{span: span{r.now(), r.now()}, by: t.by, fence: 1}}
			s.Ask = &core.Ask{Reason: core.AskShutdown}
		})},
		"repeated event":           {ruleEvents, func(s staged) { s.elections(1, 1) }},
		"missing event":            {ruleEvents, func(s staged) { time.Sleep(time.Minute); s.succession(); s.elections(2) }},
		"outdated table":           {ruleEvents, func(s staged) { s.succession(); time.Sleep(time.Minute); s.judgeView(s.a, "", nil) }},
		"call during Gained":       {ruleStages, func(s staged) { o, _ := s.own(opening); o.handle(s.ctx, 0, 0) }},
		"Lost without Gained":      {ruleStages, func(s staged) { o, _ := s.own(serving); o.lost(s.ctx, 1, client.Token{}) }},
		"short linger":             {ruleLinger, func(s staged) { o, t := s.own(serving); o.judgeLinger(t, client.ErrHandOver) }},
		"long linger":              {ruleLinger, func(s staged) { o, t := s.own(serving); t.told = -2 * time.Second; o.judgeLinger(t, nil) }},
		"call handled twice":       {ruleOneEffect, func(s staged) { c := &order{}; s.handles(c); s.handles(c) }},
		"answer without an effect": {ruleTrue, func(s staged) { s.judgeOrder(&order{}, 1, nil) }},
		"call that waits for a former owner": {ruleRouted, func(s staged) {
			s.disturbs(trouble{of: s.a}, "a is paused")
			s.lead(s.b, "x", 2).opened = 0
			s.judgeOrder(&order{span: span{0, time.Minute}, scope: "x"}, 0, route.ErrReplaced)
		}},
		"ignored time limit": {ruleTimeLimit, func(s staged) { j := s.a.call(named); j.job.MaxRunTime = time.Second; s.works(j, j.period, 1) }},
		"ignored priority": {ruleJobOrder, func(s staged) {
			s.judgeLine(ruleJobOrder, []*jobCall{{runs: 1}, {runs: 1, work: span{1, 2}, job: client.Job{Scope: client.Scope{Priority: 1}}}})
		}},
		"last come, first served": {ruleLockOrder, func(s staged) { s.judgeLine(ruleLockOrder, []*jobCall{{runs: 1, work: span{1, 2}}, {runs: 1}}) }},
		"late take":               {ruleTaken, func(s staged) { s.judgeTaken(&jobCall{by: s.a, runs: 1, work: span{7 * time.Second, forever}}, 0) }},
		"try that waits":          {ruleTry, func(s staged) { s.judgeTry(&jobCall{by: s.a, answer: errGaveUp}, client.ErrBusy) }},
		"table that goes back":    {ruleWholeTable, func(s staged) { s.judgeViews(s.a, []tableView{{cursor: core.Cursor{Revision: 1}}, {}}, nil) }},
		"known key that waits":    {ruleKnownKey, func(s staged) { s.judgeToken(ruleKnownKey, "n", "k", context.DeadlineExceeded, codes.OK) }},
		"key without a fetch":     {ruleNewKey, func(s staged) { s.judgeToken(ruleNewKey, "n", "k", nil, codes.Unavailable) }},
		"key that comes back":     {ruleWithdrawnKey, func(s staged) { s.judgeToken(ruleWithdrawnKey, "n", "k", nil, codes.Unauthenticated) }},
		"blocked by a dead waiter": {ruleRunsAgain, func(s staged) {
			waiter := s.b.call(named)
			waiter.durable = true
			time.AfterFunc(time.Second/2, func() {
				s.b.crash()
				s.answers(waiter, false, errExiting)
			})
			s.run(s.a.call(named), false, errWork)
			s.answers(s.a.call(impatient), false, client.ErrBusy)
			s.judgeStarts()
		}},
		"an event for each move":     {ruleBytes, func(s staged) { s.costs(episode{affected: 16, elections: 16}, cost{routeBytes: 16 * 370}) }},
		"needless handshake":         {ruleHandshakes, func(s staged) { s.costs(episode{}, cost{handshakes: 1}) }},
		"storm of handshakes":        {ruleHandshakes, func(s staged) { s.costs(episode{nodesAway: 3}, cost{handshakes: 7}) }},
		"standby that lists":         {ruleNoLists, func(s staged) { s.costs(episode{}, cost{lists: 1}) }},
		"repeated snapshot":          {ruleNoLists, func(s staged) { s.costs(episode{nodesAway: 1}, cost{cordonLists: 1}) }},
		"a bad worker's third shard": {ruleContained, func(s staged) { s.judgeAnswers("orders", 3, firstStep) }},
		"a bad worker stays ready":   {ruleContained, func(s staged) { s.judgeReadiness("orders", "web-0", minReady) }},
		"a try every few seconds":    {ruleRarely, func(s staged) { s.judgeTries(20, 1) }},
		"shards that keep moving":    {ruleMoves, func(s staged) { s.judgeElections(episode{affected: 16, elections: 33}) }},
		"summary without a vacancy":  {ruleSummary, func(s staged) { s.judgeSummary(nil, []*controlpb.Scope{{Id: shardScope(0)}}) }},
		"a key in two shards":        {ruleOneOwner, staged.ownsWithTwoCounts},
		"missing route":              {ruleTables, func(s staged) { s.routes(nil, &route.Leader{FenceToken: 1}) }},
		"route to a former leader":   {ruleTables, func(s staged) { s.routes(&route.Leader{FenceToken: 1}, nil) }},
		"route to a wrong address":   {ruleTables, func(s staged) { s.routes(&route.Leader{FenceToken: 1, Address: "b:80"}, &route.Leader{FenceToken: 1}) }},
		"quadratic cost":             {ruleLinear, func(s staged) { s.judgeTransactions(2*30*30, 30, 1) }},
		"three elections":            {ruleElections, func(s staged) { s.run(s.a.call(named), true, nil); s.trail(3, "ELECTED") }},
		"a lapse as a resignation":   {ruleExpired, staged.resignsAfterALapse},
		"a flood of audit":           {ruleRecords, func(s staged) { s.run(s.a.call(named), true, nil); s.trail(20, "RESIGNED") }},
		"silent period without a backup": {ruleBackupHeard, func(s staged) {
			(&backupLog{history: s.history, obstructed: []span{{0, forever}}}).judgePeriod(span{0, time.Minute})
		}},
		"period without a backup": {ruleBackupTaken, func(s staged) { (&backupLog{history: s.history}).judgePeriod(span{0, time.Minute}) }},
		"two backups in a period": {ruleBackupOnce, func(s staged) {
			(&backupLog{history: s.history, stored: []span{{1, 2}, {3, 4}}}).judgePeriod(span{0, time.Minute})
		}},
		"an empty cluster": {ruleNeverEmpty, func(s staged) {
			(&backupLog{history: s.history, verdicts: []*health.Verdict{{Known: true}}}).judgeLoss()
		}},
		"a loss without advice": {ruleNeverEmpty, func(s staged) { (&backupLog{history: s.history, verdicts: []*health.Verdict{{}}}).judgeLoss() }},
		"a restart that lists":  {rulePlaceFree, func(s staged) { _ = (&backupLog{history: s.history, stored: []span{{1, 2}}}).check("node-1") }},
		"backup as a failed job": {ruleBackupAlone, func(s staged) {
			(&backupLog{history: s.history}).see(&health.Verdict{Troubles: []health.Trouble{{Code: health.JobFailed, Subjects: []string{backupjob.Scope}}}})
		}},
		"early return": {ruleExits, func(s staged) { s.a.campaigns(nil, func() error { return nil }) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(0, 0))
				w := newWorld(t, mix{ttl: 2 * time.Second, shardCount: 12, features: []feature{inDirectMode, withPrepare}}, r)
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				s := staged{w, w.newProc(ctx, r, "a", "a"), w.newProc(ctx, r, "b", "b")}
				s.a.grace, s.b.grace = 0, 0
				c.stage(s)
				w.ledger.underWay.Wait()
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

// loaded stages calls of Gained, and judges them.
func loaded(stage func(staged, *loadLog)) func(staged) {
	return func(s staged) {
		g := &loadLog{history: s.history, healthyUntil: forever}
		stage(s, g)
		g.judge()
	}
}
