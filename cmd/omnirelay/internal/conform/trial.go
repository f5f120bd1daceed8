package conform

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
)

// The suite waits in rounds. In each, it gets one answer from the member and then sleeps. A member that is slow to answer
// therefore gets more time.
const (
	roundsPerTTL = 20
	patience     = 3 * roundsPerTTL // rounds for something that must happen eventually
)

var errExited = errors.New("the member exited, or closed its standard output")

// failure is why an attempt has failed.
type failure struct {
	rule    Rule
	verdict Verdict
	detail  string
	certain bool // no delay can explain it
}

// trial is one attempt at a scenario. After the first failure its methods do nothing, so a scenario needs no error checks.
type trial struct {
	ctx          context.Context
	rule         Rule
	ttl, timeout time.Duration
	cluster      *cluster
	nodes        []*node
	member       Member
	files        memberFiles

	working uint64             // the fence of the work that has started and was not told to finish, or 0
	acting  uint64             // the fence in the latest answer, or 0 for "no"
	over    map[uint64]failure // by fence: what it proves if the member acts under it from now on
	ifExits *failure           // what it proves if the member exits from now on

	gaveUp  bool // the member has printed busy
	failure *failure
	delayed bool // the suite or the member lost more than a tenth of the TTL at once
	log     string
}

func (t *trial) fail(f failure) {
	if t.failure == nil {
		t.failure = &f
	}
}

// proof returns a violation of the scenario's rule that the order of events proves.
func (t *trial) proof(format string, args ...any) failure {
	return failure{rule: t.rule, verdict: Broken, certain: true, detail: fmt.Sprintf(format, args...)}
}

// suspicion returns a violation of the scenario's rule that a slow machine could also cause.
func (t *trial) suspicion(detail string) failure {
	return failure{rule: t.rule, verdict: Broken, detail: detail}
}

// obstacle returns a failure that keeps the scenario from testing its rule.
func (t *trial) obstacle(detail string) failure {
	return failure{rule: t.rule, verdict: Undecided, detail: "The scenario cannot go on: " + detail}
}

// abort ends the scenario without a verdict and without another attempt.
func (t *trial) abort(err error) {
	f := t.obstacle(err.Error() + ".")
	f.certain = true
	t.fail(f)
}

// script changes the cluster.
func (t *trial) script(f func(c *cluster)) {
	if t.failure == nil {
		t.cluster.update(func() { f(t.cluster) })
	}
}

// holds evaluates a condition with the cluster locked. It is false after a failure.
func (t *trial) holds(cond func(c *cluster) bool) (met bool) {
	t.cluster.read(func() { met = t.failure == nil && cond(t.cluster) })
	return met
}

func (t *trial) now() core.Time { return t.cluster.clock.Now() }

// noteDelay records whether something that was due at the given time came much later.
func (t *trial) noteDelay(due core.Time) { t.delayed = t.delayed || t.now().Sub(due) > t.ttl/10 }

func (t *trial) sleepUntil(end core.Time) {
	for t.failure == nil && t.now() < end {
		select {
		case <-time.After(end.Sub(t.now())):
			t.noteDelay(end)
		case <-t.ctx.Done():
			t.abort(t.ctx.Err())
		}
	}
}

// within runs rounds until cond is true, at most n, and reports whether it became true.
func (t *trial) within(n int, cond func(c *cluster) bool) bool {
	for i := 0; i < n && t.failure == nil; i++ {
		if t.check(); t.holds(cond) {
			return true
		}
		t.sleepUntil(t.now().Add(t.ttl / roundsPerTTL))
	}
	return false
}

// expect fails with f unless cond becomes true.
func (t *trial) expect(cond func(c *cluster) bool, f failure) {
	if !t.within(patience, cond) {
		t.fail(f)
	}
}

// forbid fails with f if cond becomes true within n rounds.
func (t *trial) forbid(n int, cond func(c *cluster) bool, f failure) {
	if t.within(n, cond) {
		t.fail(f)
	}
}

// watch runs n rounds, in which only the checks of [trial.judgeAnswer] apply.
func (t *trial) watch(n int) { t.within(n, func(*cluster) bool { return false }) }

// stopped is the condition that the member's latest answer was "no".
func (t *trial) stopped(*cluster) bool { return t.acting == 0 }

// expectStop fails with f unless the member stops because of the current view. To say "yes" for two TTLs, it must have
// received acknowledgements that came with that view, so one undisturbed attempt is enough, and delays excuse nothing.
func (t *trial) expectStop(f failure) {
	if !t.within(2*roundsPerTTL, t.stopped) && t.failure == nil {
		f.certain, t.delayed = !t.delayed, false
		t.fail(f)
	}
}

// requireLease gives the attempt up if the member's lease may have expired by now. Every member stops then, so that
// stop does not show that it follows the scenario's rule.
func (t *trial) requireLease() {
	if t.holds(func(c *cluster) bool { return t.now().Sub(c.lastRenewal()) > c.lease()*4/5 }) {
		t.delayed = true
		t.fail(t.obstacle("the member stopped so late that its lease may have expired."))
	}
}

// awaitSession waits for the member to start, and to open a session or call TakeRun.
func (t *trial) awaitSession() {
	ctx, cancel := context.WithTimeout(t.ctx, t.timeout)
	defer cancel()
	go func() {
		select {
		case <-t.member.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	switch c := t.cluster; {
	case c.await(ctx, func() bool { return len(c.sessions) > 0 || c.called }):
	case t.member.Ended():
		t.abort(fmt.Errorf("the member ended (%v) before it opened a session", t.member.State()))
	default:
		t.abort(fmt.Errorf("the member opened no session with a TTL of %v within %v", t.ttl, t.timeout))
	}
}

// lead waits until the member works and may act, and returns its fence. Delays during the member's start do not count.
func (t *trial) lead() (fence uint64) {
	t.expect(t.leadsAfter(0), t.obstacle("the member was elected, but did not print start and then answer check with yes."))
	t.delayed = t.delayed && t.failure != nil
	return t.acting
}

// leadsAfter is the condition that the member works and may act under a fence above the given one.
func (t *trial) leadsAfter(fence uint64) func(*cluster) bool {
	return func(*cluster) bool { return t.acting > fence && t.acting == t.working }
}

// finish lets the work return.
func (t *trial) finish() {
	if t.failure == nil && t.working != 0 {
		t.member.Send("finish")
		t.working = 0
	}
}

// check asks the member whether it may act, and sets t.acting.
func (t *trial) check() { t.checkThen(func() {}) }

// checkThen is check that calls sent once the question is on its way.
func (t *trial) checkThen(sent func()) {
	if t.failure != nil {
		return
	}
	asked, working, released := t.now(), t.working, uint64(0)
	t.cluster.read(func() { released = t.cluster.released })
	t.member.Send("check")
	sent()
	answer, err := t.readAnswer()
	if err != nil {
		if errors.Is(err, errExited) && t.ifExits != nil {
			t.fail(*t.ifExits)
		}
		t.abort(err)
		return
	}
	t.noteDelay(asked)
	if t.acting = 0; answer[0] == "yes" {
		t.acting, _ = strconv.ParseUint(answer[2], 10, 64) // judged below
		t.judgeAnswer(answer, working, released)
	}
}

// readAnswer returns the words of the next yes or no, and notes each start before it.
func (t *trial) readAnswer() ([]string, error) {
	for timeout := time.After(t.timeout); ; {
		select {
		case <-t.ctx.Done():
			return nil, t.ctx.Err()
		case <-timeout:
			return nil, fmt.Errorf("the member did not answer check within %v; it must flush each line", t.timeout)
		case line, open := <-t.member.Lines():
			words := strings.Fields(line)
			switch {
			case !open:
				return nil, errExited
			case len(words) == 1 && words[0] == "no", len(words) == 3 && words[0] == "yes":
				return words, nil
			case len(words) == 1 && words[0] == "busy":
				t.gaveUp = true
			case len(words) == 2 && words[0] == "start":
				t.started(words[1])
			default:
				return nil, fmt.Errorf("the member printed %.100q, want start FENCE, yes SCOPE FENCE or no; log to standard error", line)
			}
		}
	}
}

func (t *trial) started(fence string) {
	var err error
	if t.working, err = strconv.ParseUint(fence, 10, 64); err != nil || t.working == 0 {
		t.violated(FencingToken, "The work started under the fence %.40q, which is not a positive decimal integer.", fence)
	}
}

// judgeAnswer checks a yes against what holds in every scenario. working and released date from before the question.
func (t *trial) judgeAnswer(answer []string, working, released uint64) {
	var issued uint64
	t.cluster.read(func() { issued = t.cluster.fence })
	f, over := t.over[t.acting]
	switch {
	case answer[1] != scope:
		t.violated(FencingToken, "The member would send the scope %.100q, but it leads %s.", answer[1], scope)
	case working != 0 && t.acting != working && t.acting != t.working:
		t.violated(FencingToken, "The member would send the fence %.40s, but its work started under %d.", answer[2], working)
	case over:
		t.fail(f)
	case issued == firstFence:
		t.violated(CheckFirst, "The member would act although no view has granted it the scope.")
	case t.acting <= firstFence || t.acting > issued:
		t.violated(FencingToken, "The member would send the fence %.40s, but it was granted %d. Fences need 64 bits.", answer[2], issued)
	case t.acting <= released:
		t.violated(StopFirst, "The member would act under fence %d after it had asked to release the scope.", t.acting)
	}
}

// violated fails with a proof against any rule.
func (t *trial) violated(rule Rule, format string, args ...any) {
	f := t.proof(format, args...)
	f.rule = rule
	t.fail(f)
}
