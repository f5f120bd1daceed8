package runqueue

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestTakesShareEntriesAndSessionsAndLeaveNoCandidacy(t *testing.T) {
	for n, want := range map[int]int{6: 1, core.MaxBatch / 2: 2} {
		p := newDatabase(t).start("a")
		var calls []*Call
		for i := range n / 2 {
			calls = append(calls, p.enter(p.job(fmt.Sprint("s", i, "/job"), "k")), p.enter(p.lock(fmt.Sprint("s", i, "/lock"))))
		}
		if entries, sessions := p.settle(), p.g.Sessions(); entries != want || len(sessions) != 2 || p.g.Standing(1) {
			t.Errorf("%d takes made %d entries and the sessions %v, want %d entries and a session for each lease", n, entries, sessions, want)
		}
		for i, c := range calls {
			if o := c.Outcome(p.g); !p.g.Leads(o.Token.Session, c.r.Scope(), o.Token.Fence) || o.Attempts != uint32(1-i%2) {
				t.Errorf("%s: got %+v", c.r.Scope(), o)
			}
		}
	}
}

func TestTheEarlierOfTwoTakesWins(t *testing.T) {
	p := newDatabase(t).start("a")
	first := p.enter(p.job("s", "k"))
	p.pass(time.Millisecond)
	if second := p.take(p.job("s", "k")); second.Appended || first.Outcome(p.g).Attempts != 1 {
		t.Errorf("got %+v and then %+v", first.Outcome(p.g), second)
	}
}

// The table in docs/build/direct.md.
func TestTheLeaseOfARun(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*Request)
		want time.Duration
	}{
		"four minutes to wait": {func(r *Request) { r.Timeout = 4 * time.Minute }, 200 * time.Second},
		"less":                 {func(r *Request) { r.Timeout = 4*time.Minute - 1 }, ordinaryTTL},
		"no wait":              {func(r *Request) { r.NoWait = true }, ordinaryTTL},
		"its own TTL":          {func(r *Request) { r.FixedTTL = true }, ordinaryTTL},
		"a lock":               {func(r *Request) { r.Begin = nil }, ordinaryTTL},
	} {
		p := newDatabase(t).start("a")
		r := p.job("s", "k")
		c.edit(r)
		if s, _ := p.g.Session(p.run(r).Session); s.TTL != c.want {
			t.Errorf("%s: the TTL is %v, want %v", name, s.TTL, c.want)
		}
	}
}

func TestATakeUsesOnlyASessionThatCanStartTheWork(t *testing.T) {
	for name, lines := range map[string][]string{
		"fit":            {"open a ttl=4s"},
		"lapsing":        {"open a ttl=4s"},
		"another member": {"open b ttl=4s"},
		"another TTL":    {"open a ttl=5s"},
		"ended":          {"open a ttl=4s", "close 1"},
		"unresponsive":   {"open a ttl=4s", "note 1 term=1 number=1"},
		"backing off":    {"open a ttl=4s rests=shard/s/1"},
		"evicted":        {"open a ttl=4s", "stand 1 scope=x declare=1", "retire x within=0s"},
		"at capacity":    {"open a ttl=4s labels=shard-capacity:1", "stand 1 scope=shard/s/2"},
	} {
		p := newDatabase(t).start("a")
		p.do("declare shard/s/1 shard/s/2")
		for _, line := range lines {
			p.do("%s", line)
		}
		if name == "lapsing" {
			p.Observe(p.at().Now, []core.SessionID{1})
		}
		r := p.lock("shard/s/1")
		r.Sessions = []uint64{1}
		if got := p.run(r).Session; (got == 1) != (name == "fit") {
			t.Errorf("%s: the take used session %d", name, got)
		}
	}
}

func TestARetryFindsItsOwnRunAndNoLaterOne(t *testing.T) {
	p := newDatabase(t).start("a")
	r := p.job("s", "k")
	first := p.run(r)
	if o := p.take(r); o.Token.Fence != first.Fence || o.Attempts != 1 {
		t.Fatalf("a retry got %+v", o)
	}
	p.finish(first, "failed")
	for _, when := range []string{"after its run", "during the next run of its session"} {
		if o := p.take(r); o.Token.Fence != 0 || o.Stranded != first.Fence {
			t.Errorf("%s, a retry got %+v", when, o)
		}
		p.take(p.job("s", "k"))
	}
}

func TestARunUnderASessionThatIsNoLongerOfferedIsStranded(t *testing.T) {
	p := newDatabase(t).start("a")
	r := p.job("s", "k")
	r.Sessions = []uint64{p.do("open a ttl=200s").Session}
	fence := p.run(r).Fence
	r.Sessions = nil
	if o := p.take(r); o.Token.Fence != 0 || o.Stranded != fence {
		t.Errorf("got %+v", o)
	}
}

func TestAnOpeningWhoseSessionHasEndedIsNotRepeated(t *testing.T) {
	p := newDatabase(t).start("a")
	p.do("close %d", p.run(p.lock("s")).Session)
	if o := p.take(p.lock("s")); o.Appended {
		t.Errorf("got %+v", o)
	}
}

func TestARefusedOpeningIsReportedAndTakesNothing(t *testing.T) {
	p := newDatabase(t).start("a")
	p.do("open a")
	p.open.Quota = &logpb.Quota{MemberId: "a", Sessions: 1}
	if o := p.take(p.job("s", "k")); o.Refusal == nil || core.AsRefusal(o.Refusal).Code != core.CodeLimit || p.g.LastFence() != 0 {
		t.Errorf("got %+v", o)
	}
}

func TestWhichTakesReadTheStoreFirst(t *testing.T) {
	for name, c := range map[string]struct {
		scope, key string
		after      time.Duration
		reads      bool
	}{
		"a new scope":             {"new", "k", time.Second, false},
		"a counted attempt":       {"new", "k attempts=1", 0, true},
		"right after its own run": {"s", "k", 100 * time.Millisecond, false},
		"tickets may have come":   {"s", "k", 101 * time.Millisecond, true},
	} {
		p := newDatabase(t).start("a")
		p.finish(p.run(p.job("s", "first")), "")
		p.pass(c.after)
		p.Observe(p.at().Now, nil)
		call := p.enter(p.job(c.scope, c.key))
		if commands, reads := p.Plan(p.g, p.at().WallNs); reads != c.reads || reads != (len(commands) == 0) {
			t.Errorf("%s: planned %d commands, and needsFetch is %t", name, len(commands), reads)
		}
		if p.settle(); call.Outcome(p.g).Attempts != 1 {
			t.Errorf("%s: no run has begun after a fetch", name)
		}
	}
}

// Otherwise the caller would leave, and the append could still begin its run.
func TestAPlannedTakeStaysPendingUntilTheLogHasGrown(t *testing.T) {
	d := newDatabase(t)
	a, b := d.start("a"), d.start("b")
	running := d.occupy("s")
	b.watch(b.job("s", "b"))
	d.finish(running, "")
	a.pass(time.Millisecond)
	a.Fetched(d.g, 0, nil)
	c := a.enter(a.job("s", "a"))
	for _, pending := range []bool{true, true, false} {
		if !pending {
			d.do("read")
		}
		if a.Plan(d.g, a.at().WallNs); c.Pending() != pending {
			t.Fatalf("after %d plans, Pending is %t", a.Plans(), !pending)
		}
		a.fetch() // it shows the better ticket
	}
}

func TestACallerThatHasLeftTakesNothing(t *testing.T) {
	for requests := range 2 {
		p := newDatabase(t).start("a")
		r := p.job("s", "k")
		if requests > 0 {
			p.enter(r)
		}
		p.Leave(p.at().Now, p.enter(r), false)
		if entries := p.settle(); entries != requests {
			t.Errorf("%d remaining requests made %d entries", requests, entries)
		}
	}
}

func TestOnlyAWaitingPeriodSupersedesEarlierOnes(t *testing.T) {
	p := newDatabase(t).start("a")
	p.occupy("s")
	period := func(start int64, noWait bool) *Call {
		r := p.job("s", fmt.Sprint(start, " period=1m"))
		r.NoWait, r.Begin.GetBeginRun().Period = noWait, &logpb.Period{Schedule: "1m", StartS: start}
		defer p.settle()
		return p.watch(r)
	}
	early := period(60, false)
	period(120, true)
	p.want(early, Watch)
	period(120, false)
	p.want(early, Stop)
}

func TestAWaiterThatCanBeElectedCompletesADrain(t *testing.T) {
	d := newDatabase(t)
	d.occupy("s")
	d.do("cordon holder drain=1")
	for _, member := range []string{"holder", "other"} {
		p := d.start(member)
		p.watch(p.job("s", "k"))
		if p.settle(); (d.g.Asked() == 1) != (member == "other") {
			t.Errorf("with a waiter of %s, %d runs are asked to stop", member, d.g.Asked())
		}
	}
}
