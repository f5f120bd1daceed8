package leadershiptest

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The rules of the swarm, besides ruleExclusive, ruleFence, ruleLed and ruleNoLapse.
const (
	ruleNoStale   rule = "no effect lands after one with a higher fencing token"
	ruleOnce      rule = "a key runs once, and no more often than its attempts allow"
	ruleOwnPeriod rule = "a start runs the period in which it started"
	ruleTrue      rule = "every answer is true"
	ruleServed    rule = "without a fault, no caller waits for a free scope or for its record"
	ruleInTurn    rule = "later callers do not keep overtaking an earlier one"
	ruleRouted    rule = "without a fault, every routed call reaches the owner"
	ruleSpread    rule = "shards end up spread over the healthy workers"
	ruleAtRest    rule = "shards come to rest"
	ruleCordoned  rule = "a cordoned scope has no leader, and calls to it fail at once"
	ruleElections rule = "a job costs about one election"
	ruleRecords   rule = "jobs and faults cost a bounded number of audit records"
	ruleExits     rule = "a process runs until it is told to stop, and then exits"
)

// The answers of a job that have no error of their own in the SDK.
var (
	errGaveUp  = errors.New("gave up waiting")
	errStopped = errors.New("the work was stopped")
	errExiting = errors.New("the process was told to stop")
)

// begin records the start of a leadership. mu is held.
func (h *history) begin(t *tenure) {
	t.span = span{h.now(), forever}
	h.note("%s leads %s under fence %d", t.by, t.scope, t.fence)
	// A store that has come back empty cannot wait for the leaders that it has forgotten.
	forgotten := slices.ContainsFunc(h.troubles, func(f *trouble) bool {
		return f.lost != nil && f.lost.from == 0 && t.from < f.to+h.ttl
	})
	if !t.acts() {
		return
	}
	for _, other := range h.tenures[t.scope] {
		if other.to == forever && other.acts() && !forgotten {
			h.breach(ruleExclusive, t.scope, "%s leads beside %s", t.by, other.by)
		}
		if other.fence >= t.fence {
			h.breach(ruleFence, t.scope, "%s leads under fence %d after %d", t.by, t.fence, other.fence)
		}
	}
	h.tenures[t.scope] = append(h.tenures[t.scope], t)
}

// judgeLeaders checks that leaders kept their leases, and that scopes with candidates were led. mu is held.
func (h *history) judgeLeaders() {
	for scope, tenures := range h.tenures {
		for _, t := range tenures {
			excuses := func(f *trouble) bool { return f.of == t.by || f.of == nil && !f.brief && (f.lost != nil || !t.durable) }
			if t.lapsed && t.to < h.ended && !h.troubled(span{t.to, t.to}, excuses) {
				h.breach(ruleNoLapse, scope, "%s lost its lease at %.3f", t.by, t.to.Seconds())
			}
		}
	}
	for _, c := range h.cordons {
		last := c.to - 2*time.Second
		for _, t := range h.tenures[c.scope] {
			if t.meets(span{last, last}) && h.parked(c.scope, last) {
				h.breach(ruleCordoned, c.scope, "%s leads %v", t.by, t.span)
			}
		}
	}
	for _, c := range h.campaigns {
		for _, scope := range c.scopes {
			if free, found := h.needlesslyFree(scope, c.span); found {
				h.breach(ruleLed, scope, "nobody led %v", free)
			}
		}
	}
}

// needlesslyFree finds a part of s without a leader that no trouble explains.
func (h *history) needlesslyFree(scope string, s span) (span, bool) {
	from := s.from
	for _, t := range append(slices.Clip(h.tenures[scope]), &tenure{span: span{forever, forever}}) {
		free := span{from, min(t.from, s.to, h.ended)}
		for at := free.from + h.recovery(); at < free.to; at += time.Second {
			if h.calm(span{at, at}) && !slices.ContainsFunc(h.calls, func(j *jobCall) bool { return j.job.Scope.ID == scope && h.leftBehind(j).meets(span{at, at}) }) {
				return free, true
			}
		}
		from = max(from, t.to)
	}
	return span{}, false
}

// leftBehind returns the time for which a fault may leave the long lease of a call in the registry. There is no witness.
func (h *history) leftBehind(j *jobCall) span {
	if j.durable && j.to != forever && (h.lost(j.span) || h.troubled(span{j.to, j.to}, func(f *trouble) bool { return f.of == nil || f.of == j.by })) {
		return span{j.from, j.to + core.DirectJobTTL + storm + h.recovery()}
	}
	return span{forever, forever}
}

// judgeJobs compares every call of a job with the other calls of its scope. mu is held.
func (h *history) judgeJobs() {
	byScope := map[string][]*jobCall{}
	for _, j := range h.calls {
		byScope[j.job.Scope.ID] = append(byScope[j.job.Scope.ID], j)
	}
	for _, j := range h.calls {
		others := func(match func(o *jobCall) bool) (n int) {
			for _, o := range byScope[j.job.Scope.ID] {
				if o != j && match(o) {
					n++
				}
			}
			return n
		}
		for broken, is := range map[rule]bool{
			ruleOnce:   h.repeats(j, others),
			ruleTrue:   j.to != forever && !h.isTrue(j, others),
			ruleServed: h.starves(j, others),
			ruleInTurn: h.overtaken(j, others),
		} {
			if is {
				h.breach(broken, j.job.Scope.ID, "%s called for %s %v, ran it %d times, and was told: %t, %v", j.by, j.key, j.span, j.runs, j.saysRan, j.answer)
			}
		}
	}
}

// A counter counts the other calls of a scope that match.
type counter func(match func(o *jobCall) bool) int

// waiting is the time until the call's work began, or until it returned.
func (j *jobCall) waiting() span {
	if j.runs > 0 {
		return span{j.from, j.work.from}
	}
	return j.span
}

func (h *history) repeats(j *jobCall, others counter) bool {
	if j.runs != 1 {
		return j.runs > 1
	}
	earlier := func(o *jobCall) bool { return o.key == j.key && o.runs > 0 && o.work.from <= j.work.from }
	recorded := others(func(o *jobCall) bool { return earlier(o) && o.answer == nil && !h.lost(o.span) })
	attempts := others(func(o *jobCall) bool { return earlier(o) && !h.lost(o.waiting()) })
	return recorded > 0 || j.job.Attempts > 0 && attempts >= j.job.Attempts
}

func (h *history) isTrue(j *jobCall, others counter) bool {
	calm, is := h.calm(j.span), func(target error) bool { return errors.Is(j.answer, target) }
	switch {
	case j.saysRan != (j.runs > 0):
		return false
	case j.answer == nil && j.runs == 0:
		return others(func(o *jobCall) bool { return o.key == j.key && o.succeeded && o.work.to <= j.to }) > 0
	case j.answer == nil, is(client.ErrNotRecorded):
		return j.succeeded
	case is(errExiting):
		return true
	case is(errWork):
		return j.runs > 0 && !j.succeeded
	case is(client.ErrRunTooLong):
		return j.runs > 0 && j.job.MaxRunTime > 0 && j.work.to-j.work.from >= j.job.MaxRunTime
	case is(errStopped):
		return !calm
	case j.runs > 0:
		return false
	case is(client.ErrSuperseded):
		return others(func(o *jobCall) bool {
			return o.job.Period == j.job.Period && o.period.After(j.period) && o.from <= j.to && (j.by.hasWrongDate() || !o.by.hasWrongDate())
		}) > 0
	case is(client.ErrNoAttemptsLeft): // a caller that fails or leaves may use an attempt without running
		own := 0
		if !calm {
			own = j.job.Attempts
		}
		return j.job.Attempts > 0 && j.job.Attempts <= others(func(o *jobCall) bool {
			return o.key == j.key && o.from <= j.to && (o.runs > 0 || !h.calm(o.span) || errors.Is(o.answer, errGaveUp) || errors.Is(o.answer, errExiting))
		})+own
	case is(client.ErrBusy):
		return j.job.Scope.NoWait && (!calm || others(func(o *jobCall) bool { return h.competes(o, j) }) > 0)
	case is(client.ErrHistoryLost):
		return h.lost(span{0, j.to})
	case is(errGaveUp):
		return j.limit > 0 && j.to-j.from >= j.limit
	}
	return false
}

// competes reports whether o may have held the scope while j waited.
func (h *history) competes(o, j *jobCall) bool {
	return span{o.from, o.to + time.Second}.meets(j.span) && (o.runs > 0 || !errors.Is(o.answer, errGaveUp)) || h.leftBehind(o).meets(j.span)
}

func (h *history) starves(j *jobCall, others counter) bool {
	if _, found := h.needlesslyFree(j.job.Scope.ID, j.waiting()); found {
		return true
	}
	if j.runs > 0 {
		recording := span{j.work.to, min(j.to, h.ended)}
		// Work that ignores its time limit loses the scope, and cannot record a result once another run has begun.
		refused := errors.Is(j.answer, client.ErrNotRecorded) && (j.job.MaxRunTime == 0 || j.work.to-j.work.from < j.job.MaxRunTime)
		return h.calm(j.span) && (recording.to-recording.from > h.recovery() || refused)
	}
	return errors.Is(j.answer, errGaveUp) && h.calm(j.span) && j.limit > j.by.needs() && others(func(o *jobCall) bool { return h.competes(o, j) }) == 0
}

func (h *history) overtaken(j *jobCall, others counter) bool {
	const tolerated = 2
	return others(func(o *jobCall) bool {
		return o.from > j.from+j.by.needs()+time.Second && o.runs > 0 && o.work.from < j.waiting().to && h.calm(o.waiting())
	}) > tolerated
}

// judgeTrail bounds what the seed has cost.
func (h *history) judgeTrail(records []*controlpb.AuditRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	elections := 0
	for _, r := range records {
		if r.GetKind() == "ELECTED" && strings.HasPrefix(r.GetScope(), jobPrefix) {
			elections++
		}
	}
	jobs, scopes := len(h.calls), map[string]bool{}
	for _, c := range h.campaigns {
		for _, scope := range c.scopes {
			scopes[scope] = true
		}
	}
	h.note("cost: %d elections for %d jobs, and %d records; %d troubles, %d campaigns, %d commands, %d scopes",
		elections, jobs, len(records), len(h.troubles), len(h.campaigns), h.commands, len(scopes))
	if most := 2*jobs + 10*len(h.troubles); elections > most {
		h.breach(ruleElections, "cost", "%d calls took %d elections, and may take %d", jobs, elections, most)
	}
	// Each change may move every long-lived scope, and end every session.
	changes := 1 + len(h.troubles) + len(h.campaigns) + h.commands
	if most := 6*jobs + changes*(5+3*len(scopes)); len(records) > most {
		h.breach(ruleRecords, "cost", "the trail has %d records, and may have %d", len(records), most)
	}
}
