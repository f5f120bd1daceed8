package judge

import (
	"strings"
	"testing"
	"time"
)

const s = time.Second

// waiter returns a lock that was called and has not returned.
func waiter(id int, at Time) Call {
	return Call{ID: id, Process: "a", Scope: "x", Called: at, Due: Never, Began: Never, Ended: Never, Returned: Never, Exited: Never, Killed: Never}
}

func (c *Call) runs(from, to Time, result string) {
	c.Began, c.Ended, c.Returned, c.Result, c.Outcome = from, to, to, result, "error"
}

func (c *Call) givesUp(due, at Time) { c.Due, c.Returned, c.Outcome = due, at, "error" }

func (h *History) isJob(c *Call, state string, attempts int) {
	c.Key, h.Keys = "k", []Key{{"x", "k", state, attempts}}
}

// An edit changes a history in which other ran from 0 to 1 s, and c was called at 20 s.
type edit func(h *History, other, c *Call)

func fault(kind Kind, from, to Time) edit {
	return func(h *History, _, _ *Call) { h.Faults = append(h.Faults, Fault{Kind: kind, From: from, To: to}) }
}

func both(first, second edit) edit {
	return func(h *History, other, c *Call) { first(h, other, c); second(h, other, c) }
}

func timesOutFarAway(_ *History, _, c *Call) { c.TimedOut, c.RoundTrip = true, 3*s/10 }

func signalledWithLongLease(_ *History, _, c *Call) {
	c.Command, c.Signalled, c.TTL, c.RoundTrip = true, true, 10*s, 3*s/10
}

// Each case breaks one rule. Each of its excuses makes the history correct, and none of its pretexts does.
var cases = []struct {
	want              string
	breach            edit
	excuses, pretexts []edit
}{{
	want:   "[exclusive] began while the function of call 0 was running",
	breach: func(_ *History, other, c *Call) { other.runs(0, 25*s, Succeeded); c.runs(20*s, 21*s, Succeeded) },
	excuses: []edit{
		fault(Silent, 5*s, 10*s), fault(Overload, 5*s, 10*s),
		func(_ *History, other, _ *Call) { other.Killed = 15 * s },
		func(_ *History, other, _ *Call) { other.Scope = "y" },
	},
	pretexts: []edit{fault(Drain, 5*s, 10*s), fault(Silent, 22*s, 23*s), func(_ *History, other, _ *Call) { other.Due = 5 * s }},
}, {
	want:   "[prompt] 0.10 s too late",
	breach: func(_ *History, _, c *Call) { c.givesUp(21*s, 21*s+6*s/10) },
	excuses: []edit{
		func(_ *History, _, c *Call) { c.Returned = 21*s + s/2 },
		func(_ *History, _, c *Call) { c.runs(20*s, 30*s, Stopped) },
	},
	pretexts: []edit{fault(Silent, 0, 30*s)},
}, {
	want:    "[prompt] 2.50 s too late",
	breach:  func(_ *History, other, c *Call) { other.runs(0, 30*s, Succeeded); c.givesUp(21*s, 24*s) },
	excuses: []edit{timesOutFarAway, both(timesOutFarAway, fault(Silent, 24*s-s/4, 30*s))},
	pretexts: []edit{
		func(_ *History, _, c *Call) { c.TimedOut = true },
		func(_ *History, _, c *Call) { c.RoundTrip = s / 4 },
		both(timesOutFarAway, fault(Silent, 20*s, 30*s)),
	},
}, {
	want:   "[prompt] 0.90 s too late",
	breach: both(timesOutFarAway, func(_ *History, other, c *Call) { other.runs(0, 30*s, Succeeded); c.givesUp(21*s, 27*s) }),
}, {
	want:    "[prompt] 0.50 s too late",
	breach:  both(timesOutFarAway, func(_ *History, _, c *Call) { c.Due = 21 * s; c.runs(28*s, 28*s, Succeeded) }),
	excuses: []edit{func(_ *History, _, c *Call) { c.runs(27*s, 27*s, Succeeded) }},
}, {
	want:    "[prompt] 3.50 s too late",
	breach:  func(_ *History, _, c *Call) { c.runs(20*s, 21*s, Stopped); c.givesUp(21*s, 25*s) },
	excuses: []edit{signalledWithLongLease},
	pretexts: []edit{
		both(signalledWithLongLease, func(_ *History, _, c *Call) { c.Command = false }),
		both(signalledWithLongLease, func(_ *History, _, c *Call) { c.Signalled = false }),
		both(signalledWithLongLease, func(_ *History, _, c *Call) { c.TTL = 5 * s }),
		both(signalledWithLongLease, func(_ *History, _, c *Call) { c.RoundTrip = 0 }),
	},
}, {
	want:   "[prompt] 0.50 s too late",
	breach: both(signalledWithLongLease, func(_ *History, _, c *Call) { c.runs(20*s, 21*s, Stopped); c.givesUp(21*s, 28*s) }),
}, {
	want:   "[free] gave up its first try",
	breach: both(timesOutFarAway, func(_ *History, _, c *Call) { c.Scope = "y"; c.givesUp(21*s, 21*s) }),
	excuses: []edit{
		fault(Silent, 20*s, 30*s), func(_ *History, _, c *Call) { c.TimedOut = false }, func(_ *History, _, c *Call) { c.Stalled = s / 10 },
	},
}, {
	want: "[free] blamed the registry",
	breach: both(timesOutFarAway, func(_ *History, other, c *Call) {
		other.runs(0, 30*s, Succeeded)
		c.Due, c.Returned, c.Outcome = 21*s, 21*s, Unavailable
	}),
	excuses: []edit{fault(Silent, 20*s, 30*s), func(_ *History, other, _ *Call) { other.runs(0, 21*s, Succeeded) }},
}, {
	want: "[prompt] 7.50 s too late",
	breach: func(h *History, _, c *Call) {
		h.isJob(c, "failed", 1)
		c.runs(20*s, 22*s, "failed")
		c.givesUp(21*s, 30*s)
	},
	excuses: []edit{func(_ *History, _, c *Call) { c.Result = Succeeded }},
}, {
	want:     "[prompt] waited 20.0 s although it must not wait",
	breach:   func(_ *History, other, c *Call) { other.runs(0, 40*s, Succeeded); c.NoWait = true },
	excuses:  []edit{fault(Down, 0, 40*s)},
	pretexts: []edit{fault(Drain, 0, 40*s)},
}, {
	want:   "[free] waited 3.0 s for a free scope",
	breach: func(_ *History, _, c *Call) { c.givesUp(23*s, 23*s) },
	excuses: []edit{
		fault(Down, 10*s, 19*s), fault(Cordon, 0, 22*s),
		func(_ *History, other, _ *Call) { other.runs(0, 22*s, Succeeded) },
		func(_ *History, other, _ *Call) { other.Returned, other.Killed = Never, s },
	},
	pretexts: []edit{
		fault(Down, 2*s, 3*s),
		func(_ *History, other, _ *Call) { other.Exited = other.Returned },
		func(_ *History, other, _ *Call) { other.Killed = 19 * s },
		func(_ *History, other, _ *Call) { other.Scope = "y"; other.runs(0, 22*s, Succeeded) },
	},
}, {
	want:     "[free] turned away",
	breach:   func(_ *History, _, c *Call) { c.NoWait = true; c.givesUp(Never, 20*s) },
	excuses:  []edit{fault(Cordon, 0, 30*s), func(_ *History, other, _ *Call) { other.runs(0, 22*s, Succeeded) }},
	pretexts: []edit{func(_ *History, other, _ *Call) { other.Exited = other.Returned }},
}, {
	want:    "[free] turned away",
	breach:  func(h *History, _, c *Call) { fault(Overload, 20*s, 21*s)(h, nil, nil); c.givesUp(Never, 21*s) },
	excuses: []edit{func(_ *History, _, c *Call) { c.Command = true }},
}, {
	want: "[counted] 1 attempts for 0 calls",
	breach: func(h *History, _, c *Call) {
		h.isJob(c, "interrupted", 1)
		c.Attempts, c.Returned, c.Outcome = 1, 21*s, Exhausted
	},
	excuses:  []edit{fault(Down, 20*s+s/2, 21*s), fault(Silent, 19*s, 21*s), fault(Overload, 20*s, 21*s), func(_ *History, _, c *Call) { c.Returned, c.Killed = Never, 21*s }},
	pretexts: []edit{fault(Down, 19*s, 21*s), func(_ *History, _, c *Call) { c.givesUp(21*s, 21*s) }},
}, {
	want: "[counted] 1 attempts for 0 calls of the function",
	breach: func(h *History, _, c *Call) {
		h.isJob(c, "interrupted", 1)
		c.givesUp(21*s, 21*s)
		c.RoundTrip = s / 4
	},
	excuses:  []edit{fault(Silent, 21*s+4*s/10, 30*s)},
	pretexts: []edit{fault(Silent, 22*s, 30*s)},
}, {
	want:    "[counted] 0 attempts for 1 calls",
	breach:  func(h *History, _, c *Call) { h.isJob(c, "", 0); c.runs(20*s, 21*s, "failed") },
	excuses: []edit{fault(LostWrites, 19*s, 22*s)},
}, {
	want: "[counted] 2 attempts exceed the limit of 1",
	breach: func(h *History, other, c *Call) {
		h.isJob(c, "failed", 2)
		other.Key, other.Attempts = "k", 1
		c.runs(20*s, 21*s, "failed")
	},
	excuses:  []edit{func(_ *History, other, _ *Call) { other.Attempts = 2 }},
	pretexts: []edit{fault(Silent, 0, 40*s)},
}, {
	want:   "[counted] no attempts left after 0 of 1",
	breach: func(_ *History, _, c *Call) { c.Key, c.Attempts, c.Returned, c.Outcome = "k", 1, 20*s, Exhausted },
}, {
	want:   "[counted] failed although its work was completed",
	breach: func(_ *History, _, c *Call) { c.Completes = true; c.runs(20*s, 21*s, Succeeded) },
	excuses: []edit{
		fault(Pause, 20*s, 21*s), fault(Down, 20*s, 21*s),
		func(_ *History, _, c *Call) { c.Outcome = Ran }, func(_ *History, _, c *Call) { c.Completes = false },
	},
	pretexts: []edit{fault(Drain, 20*s, 21*s)},
}, {
	want: "[exclusive] returned normally although another call began",
	breach: func(h *History, other, c *Call) {
		other.runs(0, 25*s, Succeeded)
		c.runs(20*s, 21*s, Succeeded)
		other.Outcome, h.Faults = Ran, []Fault{{Kind: Pause, From: 5 * s, To: 25 * s}}
	},
	excuses:  []edit{fault(LostWrites, 0, 10*s), func(_ *History, other, _ *Call) { other.Outcome = "error" }},
	pretexts: []edit{fault(Silent, 5*s, 10*s)},
}, {
	want:     "[counted] done although",
	breach:   func(h *History, _, c *Call) { h.isJob(c, Succeeded, 1); c.runs(20*s, 21*s, "failed") },
	excuses:  []edit{func(_ *History, _, c *Call) { c.Result = Succeeded }},
	pretexts: []edit{fault(LostWrites, 0, 40*s)},
}, {
	want:    "[counted] done although",
	breach:  func(_ *History, _, c *Call) { c.Key, c.Returned, c.Outcome = "k", 20*s, Skipped },
	excuses: []edit{func(h *History, other, _ *Call) { h.isJob(other, Succeeded, 1) }},
}, {
	want: "[isolated] stopped",
	breach: func(h *History, _, c *Call) {
		h.Faults, c.Durable = []Fault{{Kind: Down, From: 25 * s, To: 26 * s}}, true
		c.runs(20*s, 27*s, Stopped)
	},
	excuses:  []edit{fault(Drain, 26*s, 28*s), fault(LostWrites, 19*s, 25*s), func(_ *History, _, c *Call) { c.Durable = false }},
	pretexts: []edit{fault(LostWrites, 24*s, 25*s), fault(Cordon, 26*s, 28*s), fault(Overload, 26*s, 28*s)},
}, {
	want:     "[isolated] stopped without",
	breach:   func(_ *History, _, c *Call) { c.runs(20*s, 27*s, Stopped) },
	excuses:  []edit{fault(Silent, 25*s, 25*s), fault(Overload, 26*s, 28*s)},
	pretexts: []edit{fault(Forgotten, 25*s, 25*s)},
}, {
	want: "[isolated] overtaken by 9",
	breach: func(h *History, _, c *Call) {
		c.runs(30*s, 30*s, Succeeded)
		for at := 21 * s; at < 30*s; at += s {
			later := waiter(len(h.Calls), at)
			later.runs(at, at+s, Succeeded)
			h.Calls = append(h.Calls, later)
		}
	},
	excuses: []edit{func(_ *History, _, c *Call) { c.Process = "polling" }},
}}

func findings(edits ...edit) []Finding {
	h := History{Calls: []Call{waiter(0, 0), waiter(1, 20*s)}, End: 40 * s}
	h.Calls[0].runs(0, s, Succeeded)
	for _, e := range edits {
		e(&h, &h.Calls[0], &h.Calls[1])
	}
	return h.Findings()
}

func TestEveryRuleCanFail(t *testing.T) {
	for _, c := range cases {
		t.Run(c.want, func(t *testing.T) {
			for i, pretext := range append(c.pretexts, func(*History, *Call, *Call) {}) {
				if got := findings(c.breach, pretext); len(got) != 1 || !strings.HasPrefix(got[0].String(), c.want) {
					t.Errorf("pretext %d: got %v", i, got)
				}
			}
			for i, excuse := range c.excuses {
				if got := findings(c.breach, excuse); len(got) != 0 {
					t.Errorf("excuse %d: got %v", i, got)
				}
			}
		})
	}
}

func TestOnlyCallsThatNeedAStallCountAsExcused(t *testing.T) {
	h := History{End: 40 * s}
	for i, scope := range []string{"excused", "not stalled", "correct"} {
		c := waiter(i, 20*s)
		c.Scope, c.Stalled = scope, s/10
		timesOutFarAway(nil, nil, &c)
		c.givesUp(21*s, 21*s)
		h.Calls = append(h.Calls, c)
	}
	h.Calls[1].Stalled = 0
	h.Calls[2].runs(20*s, 21*s, Succeeded)
	if got := h.ExcusedByStalls(); got != 1 {
		t.Errorf("%d calls are excused, want 1", got)
	}
}

func TestTheClockLeavesOutStalls(t *testing.T) {
	for name, c := range map[string]struct {
		slept, stalled, want time.Duration // for each sample
		fault                Kind
	}{
		"idle":       {Tick, 0, Tick, ""},
		"busy":       {Tick, Tick / 2, Tick / 2, ""},
		"overloaded": {Tick, Tick, Tick / 100, Overload},
		"frozen":     {4 * s, 0, Tick, Silent},
	} {
		var clock Clock
		now, stalled := time.Unix(1, 0), time.Minute
		for range 41 {
			now, stalled = now.Add(c.slept), stalled+c.stalled
			clock.Sample(now, stalled)
		}
		got, fault := clock.At(now.Add(-c.slept/2)), append(clock.Faults, Fault{})[0].Kind
		if want := 40*c.want - c.want/2; got != want || fault != c.fault {
			t.Errorf("%s: got %v and the fault %q, want %v and %q", name, got, fault, want, c.fault)
		}
	}
}
