package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	prompt   = 500 * time.Millisecond // to return after a deadline or a cancellation
	overtime = 5 * time.Second        // to return after a timeout, while the registry keeps answering
	shortTTL = 5 * time.Second        // a command with a longer lease finishes its release even after a signal
	silence  = 350 * time.Millisecond // a registry that answers within this time keeps answering
	soon     = 2 * time.Second        // to get a free scope, which may include starting a child process and connecting
	polling  = 4 * time.Second        // the longest pause of a caller that has had to wait
	recovery = 8 * time.Second        // for an ordinary lease to expire, or elections to resume after an outage
	jitter   = 100 * time.Millisecond // between a program's report and the event itself
	maxTrips = 20                     // round trips to connect and to get a free scope
	maxTurns = 8                      // how many later calls may overtake a call
)

// A Rule is a promise to callers.
type Rule string

// The five rules.
const (
	// Prompt means that a call returns within half a second of its deadline or cancellation, unless its function is
	// running or its success is being recorded. A timeout that ends only the wait may be outlasted by 5 s while a far or
	// recovering registry keeps answering, and by a far try that wins. A signalled command whose TTL exceeds 5 s also gets the round trips for its release.
	// A call that must not wait returns soon, unless there is an outage.
	Prompt Rule = "prompt"
	// Free means that a scope is free soon after its calls have ended and the registry can be reached. An ended
	// process that held nothing delays nobody, and keeps nobody out. A far registry is not taken for a dead one.
	Free Rule = "free"
	// Counted means that attempts equal calls of the function, unless the process died or lost the registry in
	// between. They never exceed their limit, and a key is done only if its function has succeeded. Work that was completed
	// despite a request to stop counts.
	Counted Rule = "counted"
	// Isolated means that one call's trouble costs other calls nothing, and that no caller starves.
	Isolated Rule = "isolated"
	// Exclusive means that no two functions run for one scope at once, unless a fault may have ended the first one's lease.
	// A lock then returns an error.
	Exclusive Rule = "exclusive"
)

// A Finding is a broken rule.
type Finding struct {
	Rule    Rule
	Problem string
	Call    Call
}

func (f Finding) String() string { return fmt.Sprintf("[%s] %s: %s", f.Rule, f.Problem, f.Call) }

// Each check returns the problem of a call, or "".
var checks = []struct {
	rule  Rule
	check func(History, Call) string
}{
	{Prompt, History.late}, {Prompt, History.waitedUnasked},
	{Free, History.delayed}, {Free, History.keptOut}, {Free, History.gaveUpTrying}, {Free, History.blamedRegistry},
	{Counted, History.miscounted}, {Counted, History.falselyDone}, {Counted, History.falselyFailed},
	{Isolated, History.disturbed}, {Isolated, History.starved},
	{Exclusive, History.intruded}, {Exclusive, History.unaware},
}

// Findings applies all rules to all calls.
func (h History) Findings() (all []Finding) {
	for _, each := range checks {
		for _, c := range h.Calls {
			if problem := each.check(h, c); problem != "" {
				all = append(all, Finding{each.rule, problem, c})
			}
		}
	}
	return all
}

// ExcusedByStalls counts the calls that break a rule only if the machine's stalls at the ends of calls are no excuse.
func (h History) ExcusedByStalls() int {
	strict, excused := h, map[int]bool{}
	strict.Calls = slices.Clone(h.Calls)
	for i := range strict.Calls {
		strict.Calls[i].Stalled = 0
	}
	for _, f := range strict.Findings() {
		excused[f.Call.ID] = true
	}
	for _, f := range h.Findings() {
		delete(excused, f.Call.ID)
	}
	return len(excused)
}

func (h History) late(c Call) string {
	delay := h.wait(c).to - h.returnBy(c, c.Due)
	if c.TimedOut && c.Began != Never { // a take that has won may outlast the overtime, but not its round trips
		delay -= prompt + c.travel() - c.Overtime()
	}
	if recording := c.Key != "" && c.Result == Succeeded; !recording {
		delay = max(delay, h.life(c).to-h.returnBy(c, max(c.Due, c.Ended)))
	}
	return problemIf(delay > 0, "%.2f s too late", delay.Seconds())
}

func (h History) waitedUnasked(c Call) string {
	if !c.NoWait {
		return ""
	}
	wait := h.unexplained(c, append(h.faults(c, Down, Silent), h.abandoned(c)...))
	return problemIf(wait > 0, "waited %.1f s although it must not wait", wait.Seconds())
}

func (h History) delayed(c Call) string {
	obstacles := h.obstacles(c)
	for _, o := range h.rivals(c) {
		if o.Began != Never {
			obstacles = append(obstacles, span{o.Began, min(o.Ended, h.life(o).to)})
		}
	}
	wait := h.unexplained(c, obstacles)
	return problemIf(wait > 0, "waited %.1f s for a free scope", wait.Seconds())
}

func (h History) keptOut(c Call) string {
	if c.Began != Never || c.Returned >= c.Due-jitter || c.Key != "" && slices.Contains([]string{Ran, Skipped, Exhausted}, c.Outcome) {
		return ""
	}
	reasons := h.faults(c, Down, Silent)
	if c.NoWait {
		reasons = h.obstacles(c)
		for _, o := range h.rivals(c) {
			reasons = append(reasons, span{o.Called, h.life(o).to + soon})
		}
	}
	return problemIf(!touches(h.life(c), reasons) && !h.stoppedAtStart(c), "turned away without a reason")
}

func (h History) gaveUpTrying(c Call) string {
	first := !slices.ContainsFunc(h.rivals(c), func(o Call) bool { return o.Called < c.Returned })
	return problemIf(c.Began == Never && first && h.hadAnswers(c), "gave up its first try for a free scope")
}

func (h History) blamedRegistry(c Call) string {
	led := slices.ContainsFunc(h.rivals(c), func(o Call) bool { return o.Began < c.Called && o.Ended > c.Returned })
	return problemIf(c.Outcome == Unavailable && led && h.hadAnswers(c), "blamed the registry, although another call led")
}

// miscounted judges a key once, at its first call.
func (h History) miscounted(c Call) string {
	calls, runs, doubtful, exhausted := h.callsOfKey(c), 0, 0, false
	if c.Key == "" || calls[0].ID != c.ID {
		return ""
	}
	for _, o := range calls {
		exhausted = exhausted || o.Outcome == Exhausted
		switch {
		case touches(h.life(o), h.faults(o, LostWrites)):
			return ""
		case o.Began != Never:
			runs++
		}
		doubtful += h.doubtfulAttempts(o)
	}
	used := h.key(c).Attempts
	return cmp.Or(
		problemIf(c.Attempts > 0 && max(used, runs) > c.Attempts, "%d attempts exceed the limit of %d", max(used, runs), c.Attempts),
		problemIf(used < runs || used > runs+doubtful, "%d attempts for %d calls of the function", used, runs),
		problemIf(exhausted && (c.Attempts == 0 || used < c.Attempts), "no attempts left after %d of %d", used, c.Attempts))
}

// doubtfulAttempts returns how many attempts a call may have used without calling its function. A registry that was
// already down is no excuse, because no run can begin before it is back.
func (h History) doubtfulAttempts(c Call) (n int) {
	wait := h.wait(c)
	for _, f := range h.Faults {
		downAlready := slices.ContainsFunc(h.Faults, func(d Fault) bool { return d.Kind == Down && d.From <= f.From && f.From < d.To })
		cuts := f.Kind == Silent || f.Kind == Forgotten || f.Kind == Drain || f.Kind == Overload && !downAlready || f.Kind == Down && c.Called <= f.From
		if cuts && f.concerns(c) && wait.overlaps(span{f.From, f.To}) {
			n++
		}
	}
	if !c.TimedOut { // a cancelled call may return before the answer to its take, and then reports the run as unstarted
		wait.to += 2 * c.RoundTrip
	}
	unanswered := c.stalledAtEnd() || touches(wait, h.faults(c, Down, Silent))
	if c.Began == Never && (c.Returned == Never || c.Due <= c.Returned && (c.Signalled || unanswered)) {
		n++
	}
	return n
}

func (h History) falselyDone(c Call) string {
	by := h.End
	if c.Outcome == Skipped || c.Outcome == Ran {
		by = c.Returned + jitter
	} else if h.key(c).State != Succeeded {
		return ""
	}
	succeeded := slices.ContainsFunc(h.callsOfKey(c), func(o Call) bool { return o.Result == Succeeded && o.Ended <= by })
	return problemIf(c.Key != "" && !succeeded, "done although no function has succeeded")
}

func (h History) falselyFailed(c Call) string {
	failed := c.Completes && c.Result == Succeeded && c.Returned != Never && c.Outcome != Ran
	return problemIf(failed && !touches(h.life(c), h.faults(c, Down, Silent, LostWrites, Overload, Pause)), "failed although its work was completed under its lease")
}

func (h History) disturbed(c Call) string {
	if c.Result != Stopped || c.Ended >= min(c.Due, c.Killed)-jitter {
		return ""
	}
	h.Faults = slices.DeleteFunc(slices.Clone(h.Faults), func(f Fault) bool { return f.Kind == Forgotten })
	reasons := h.faults(c, Drain)
	if !c.Durable || touches(h.wait(c), h.faults(c, LostWrites)) {
		reasons = h.faults(c, Drain, Down, Silent, Overload)
	}
	return problemIf(!touches(span{c.Called, c.Ended}, reasons), "stopped without a reason of its own")
}

func (h History) starved(c Call) string {
	turns, faults := 0, h.faults(c, Down, Silent)
	for _, o := range h.rivals(c) {
		headStart := soon + polling
		if o.Process == c.Process {
			headStart = jitter
		}
		if o.Called > c.Called+headStart && o.Began < min(h.wait(c).to, c.Due) && !touches(h.wait(o), faults) {
			turns++
		}
	}
	return problemIf(turns > maxTurns, "overtaken by %d later calls", turns)
}

func (h History) intruded(c Call) string {
	for _, o := range h.rivals(c) {
		overlaps := o.Began <= c.Began && c.Began < min(o.Ended, o.Killed, o.Exited)-jitter
		unreported := o.Result == Stopped && o.Ended == o.Returned // a signal has ended it at an unknown time
		if overlaps && !unreported && !touches(span{o.Called, c.Began}, h.faults(o, Down, Silent, LostWrites, Overload, Pause)) {
			return fmt.Sprintf("began while the function of call %d was running", o.ID)
		}
	}
	return ""
}

// unaware excuses a store that has forgotten the lease, which its holder cannot know.
func (h History) unaware(c Call) string {
	if c.Key != "" || c.Outcome != Ran || touches(h.life(c), h.faults(c, LostWrites)) {
		return ""
	}
	entered := slices.ContainsFunc(h.rivals(c), func(o Call) bool { return c.Began <= o.Began && o.Began < c.Ended-jitter })
	return problemIf(entered, "returned normally although another call began meanwhile")
}

func problemIf(broken bool, format string, args ...any) string {
	if !broken {
		return ""
	}
	return fmt.Sprintf(format, args...)
}
