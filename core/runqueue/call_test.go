package runqueue

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

func TestWhatACallerWaitsFor(t *testing.T) {
	for name, c := range map[string]struct {
		arrange         func(*database)
		kind            string
		endsTry, ticket bool
	}{
		"another run":    {func(d *database) { d.occupy("s") }, Led, true, true},
		"scope's cordon": {func(d *database) { d.do("declare s"); d.do("cordon-scopes s") }, ScopeCordoned, true, true},
		"own cordon":     {func(d *database) { d.do("cordon a") }, Cordoned, true, false},
		"another kind":   {func(d *database) { d.do("declare s kind=other") }, vacant, false, false},
		"the cordon of a scope that is not declared": {func(d *database) {
			d.do("declare s")
			d.do("cordon-scopes s")
			d.do("retire s")
		}, ScopeCordoned, true, true},
		"lost writes": {func(d *database) {
			d.do("open b")
			d.apply(&logpb.Command{RequestId: "jump", Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: 100}}})
		}, vacant, false, true},
		"too many sessions": {func(d *database) {
			for range core.MaxAllDirectSessions {
				d.do("open b")
			}
		}, Limited, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newDatabase(t).start("a")
			c.arrange(p.database)
			check := func(r *Request, noWait bool, next Step) {
				stand := r.Stand.GetStand()
				if r.NoWait, stand.Priority, stand.Selector.Kind = noWait, 1, core.KindCustom; noWait && c.endsTry {
					next = Stop
				}
				call := p.watch(r)
				o, ticket := p.look(call), p.Demand(p.at().Now).Queued
				if o.Next != next || o.Obstacle.Kind != c.kind || ticket != (c.ticket && next == Watch && !noWait) {
					t.Errorf("no wait: %t: got %s for %+v, and a ticket: %t; want %s", noWait, o.Next, o.Obstacle, ticket, next)
				}
				p.Leave(p.at().Now, call, true)
			}
			for _, noWait := range []bool{false, true} {
				check(p.job("s", "k"), noWait, Watch)
				check(p.lock("s"), noWait, Campaign)
			}
		})
	}
}

func TestAnObstacleDescribesTheRun(t *testing.T) {
	p := newDatabase(t).start("a")
	since := p.occupy("s").IssuedAtWall
	want := Obstacle{Kind: Led, EndsTry: true, Member: "holder", Process: "p", SinceNs: since, Key: "first", LongLease: core.DirectJobTTL}
	if got := *p.look(p.watch(p.lock("s"))).Obstacle; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAWaiterLeavesAsSoonAsItsKeyMustNotRun(t *testing.T) {
	for verdict, end := range map[string]func(*process, core.Token){
		core.KeyCompleted: func(p *process, run core.Token) { p.finish(run, "") },
		core.KeyExhausted: func(p *process, run core.Token) { p.finish(run, "failed") },
		core.KeyRetired:   func(p *process, run core.Token) { p.finish(run, "failed"); p.do("retire s") },
	} {
		p := newDatabase(t).start("a")
		run := p.occupy("s")
		r := p.job("s", fmt.Sprint("alias attempts=1 since=", p.g.Revision()))
		r.Recorded = func(registry.JobHistory, *logpb.BeginRun) (string, *logpb.Period) { return "first", nil }
		r.Stand.GetStand().Priority = 1
		c := p.watch(r)
		p.want(c, Watch)
		end(p, run)
		_, judged := r.Judge(p.g, p.at().WallNs)
		if o := p.look(c); o.Next != Stop || o.Verdict != verdict || judged != verdict || p.Demand(p.at().Now).Queued {
			t.Errorf("got %+v and %s, want %s and no ticket", o, judged, verdict)
		}
	}
}

func TestTheFirstWaiterJoinsCandidatesThatKeepTheScope(t *testing.T) {
	for ttl, next := range map[time.Duration]Step{ordinaryTTL: Campaign, 2 * time.Minute: Watch} {
		p := newDatabase(t).start("a")
		p.open.GetOpenSession().TtlNs = int64(ttl)
		p.do("declare s")
		p.do("open x stands=custom")
		p.do("open y stands=custom")
		first, second := p.watch(p.job("s", "1")), p.watch(p.job("s", "2"))
		for _, want := range []Step{Watch, next} {
			leader, _ := p.g.Token("s")
			p.do("resign %d s %d", leader.Session, leader.Fence)
			p.want(first, want)
			p.want(second, Watch)
		}
	}
}

func TestAProcessHasALimitOnCalls(t *testing.T) {
	p := newDatabase(t).start("a")
	var last *Call
	for i := range maxCalls {
		last = p.enter(p.lock(fmt.Sprint("s", i)))
	}
	for _, makeRoom := range []func(){func() { p.Leave(p.at().Now, last, true) }, p.Clear} {
		if _, err := p.Enter(p.at(), p.lock("s"), true); err == nil || core.AsRefusal(err).Code != core.CodeOverloaded {
			t.Fatalf("got %v beyond the limit", err)
		}
		makeRoom()
		p.enter(p.lock("s"))
	}
}

func TestALongWaitNeedsOnlyPollingAndAnAbsentCallerIsForgotten(t *testing.T) {
	p := newDatabase(t).start("a")
	run := p.occupy("s")
	c := p.watch(p.job("s", "k"))
	want := func(after time.Duration, d Demand) {
		t.Helper()
		if p.pass(after); p.Demand(p.at().Now) != d {
			t.Errorf("got %+v, want %+v", p.Demand(p.at().Now), d)
		}
	}
	prompt, polling := Demand{Waiting: true, Queued: true, Prompt: true}, Demand{Waiting: true, Queued: true}
	want(time.Second, prompt)
	want(time.Second, polling)
	p.finish(run, "")
	p.do("open x stands=custom")
	p.look(c)
	want(time.Second, prompt)
	p.Leave(p.at().Now, c, false)
	want(time.Second, polling)
	want(time.Second, Demand{})
}
