package swarm

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A rule is a promise of the manual.
type rule string

// The SDK, guards and events.
const (
	ruleExclusive rule = "one process acts on a scope at a time, and only while the registry says so"
	ruleFence     rule = "fencing tokens rise"
	ruleLed       rule = "a scope that a process is free to lead gets a leader"
	ruleNoLapse   rule = "no lease runs out without a fault"
	ruleExpired   rule = "a lease that ran out is never recorded as a resignation"
	ruleOneCall   rule = "a process runs one function for a scope at a time"
	ruleAlone     rule = "unless a lease has lapsed or a user asked for it, no two functions run for one scope at once"
	ruleOrderly   rule = "a function that is told to stop leads until it returns, or until a limit that its user has set"
	ruleGrace     rule = "a function does not lead beyond its Grace, or over 30 s beyond another limit"
	ruleProgress  rule = "a context ends when Progress is overdue"
	ruleWarm      rule = "in a handover or a deployment, the leader stops only after a successor has prepared"
	rulePrepare   rule = "a successor prepares for at most its timeout"
	ruleWithin    rule = "a leadership ends within the time that the operator gave"
	ruleCordoned  rule = "a cordoned scope has no leader, and calls to it fail at once"
	ruleExits     rule = "a process runs until it is told to stop, and then exits"
	ruleTrue      rule = "every answer is true"
	ruleNoStale   rule = "no effect lands after one with a higher fencing token"
	ruleAdmitted  rule = "a guard admits the newest leader"
	ruleEvents    rule = "events and tables show every leader, in order and soon"
)

// Jobs and locks.
const (
	rulePrompt    rule = "a call returns within half a second of its cancellation, unless its function runs or its success is being recorded"
	ruleAttempts  rule = "without a fault, attempts equal calls of the function"
	ruleOnce      rule = "a key runs once, and no more often than its attempts allow"
	ruleOwnPeriod rule = "a start runs the period in which it started"
	ruleLockStays rule = "rebalancing and priorities never end a held lock"
	ruleTimeLimit rule = "a run is told to stop at its time limit"
	ruleServed    rule = "without a fault, no caller waits for a free scope or for its record"
	ruleInTurn    rule = "later callers do not keep overtaking an earlier one"
	ruleRunsAgain rule = "a start runs within 10 s, unless a run or a dead run's lease is in its way"
	ruleElections rule = "a job costs about one election"
	ruleRecords   rule = "jobs and faults cost a bounded number of audit records"
	ruleLinear    rule = "transactions grow no faster than the number of copies"
)

// Routing and shards.
const (
	ruleRouted    rule = "every call reaches a healthy owner"
	ruleOneEffect rule = "a call is handled at most once, whole, and by the leadership that it names"
	ruleStages    rule = "calls run after Gained and before Lost, and none begins during a handover"
	ruleLinger    rule = "running calls get Linger in a handover, and no time after a lost lease"
	ruleCapacity  rule = "a capacity is never exceeded"
	ruleNoFlood   rule = "a new, crashing or slow worker is not flooded"
	ruleContained rule = "a bad release costs only the calls for its workers' first steps"
	ruleRarely    rule = "a worker that keeps failing is tried ever more rarely"
	ruleReturn    rule = "after an outage or a restart, most shards return to their owners"
	ruleSpread    rule = "shards end up spread over the healthy workers"
	ruleAtRest    rule = "shards come to rest"
	ruleTables    rule = "without a fault, every router's table equals the registry"
)

// Shards that load slowly or fail.
const (
	ruleFairShare   rule = "while no worker fails, none is given a shard beyond twice its fair share"
	ruleLoadsFinish rule = "a load at a worker that has opened other shards is interrupted only if its older loads fill its share"
	ruleRetried     rule = "a failed shard is tried again within five seconds"
)

// The work that a trigger of an overload causes.
const (
	ruleBytes      rule = "a router gets a bounded number of bytes for each moved shard"
	ruleHandshakes rule = "a client connects only after its start or the absence of a node, and a bounded number of times"
	ruleNoLists    rule = "workers and standbys send no lists"
	ruleMoves      rule = "an affected shard costs at most two elections, and any other none"
)

// The answers of a job that have no error of their own in the SDK.
var (
	errGaveUp  = errors.New("gave up waiting")
	errStopped = errors.New("the work was stopped")
	errExiting = errors.New("the process was told to stop")
)

// begin records the start of a leadership. mu is held.
func (h *history) begin(t *tenure) {
	t.span, t.told, t.progressBy, t.runsUntil, t.opened = span{h.now(), forever}, forever, forever, forever, forever
	h.note("%s leads %s under fence %d", t.by, t.scope, t.fence)
	if t.by.dead.Load() || t.by.paused.Load() {
		return
	}
	for _, other := range h.tenures[t.scope] {
		switch {
		case other.to != forever:
		case other.by == t.by:
			h.breach(ruleOneCall, t.scope, "%s is called under fence %d while its call under fence %d runs", t.by, t.fence, other.fence)
		case other.by.dead.Load() || h.forgotten(other, t):
		case other.acts():
			h.breach(ruleExclusive, t.scope, "%s leads beside %s", t.by, other.by)
		case !h.mayBeReplaced(other):
			h.breach(ruleAlone, t.scope, "%s leads while the function of %s still runs, %v after it was told: %v", t.by, other.by, h.now()-other.told, context.Cause(other.ctx))
		}
		if other.fence > t.fence || other.fence == t.fence && !t.resumed {
			h.breach(ruleFence, t.scope, "%s leads under fence %d after %d", t.by, t.fence, other.fence)
		}
	}
	h.tenures[t.scope] = append(h.tenures[t.scope], t)
}

// acts reports whether a leader could have an effect now. That finds overlaps that fall between two effects. A command goes
// on while its supervisor is paused.
func (t *tenure) acts() bool {
	return t.to == forever && !t.by.dead.Load() && (t.ctx == nil || !t.by.paused.Load() && t.claims())
}

// overdueAfter is how long a function without a Grace keeps its scope after another limit has passed.
const overdueAfter = 30 * time.Second

// releaseAt returns when the limits that the user has set release the scope of a function that does not return. Without any, that
// is forever or later.
func (t *tenure) releaseAt() time.Duration {
	if t.by.grace > 0 {
		return t.told + t.by.grace
	}
	return min(t.progressBy, t.runsUntil) + overdueAfter
}

// mayBeReplaced reports whether a function that still runs may have lost its scope by now. A fault that its context has
// outlasted is no excuse. mu is held.
func (h *history) mayBeReplaced(t *tenure) bool {
	return h.now() >= min(t.releaseAt(), h.evictedAt(t)) || h.mayLapse(t, span{min(t.told, h.now()), h.now()})
}

// evictedAt returns the earliest deadline that an operator has set for a leadership, or forever. mu is held.
func (h *history) evictedAt(t *tenure) time.Duration {
	at := forever
	for _, e := range h.evictions {
		if (e.scope == t.scope || e.member == t.by.member) && t.fence <= e.lastFence {
			at = min(at, e.due)
		}
	}
	return at
}

// mayLapse reports whether a fault can have cost a leader its lease during s. mu is held.
func (h *history) mayLapse(t *tenure, s span) bool {
	return h.troubled(s, func(f *trouble) bool {
		return !f.brief && (f.of == t.by || f.of == nil && (f.lost != nil || !t.durable))
	})
}

// forgotten reports whether the store could not wait for a leader: it came back empty, or lost the election of a job.
func (h *history) forgotten(old, next *tenure) bool {
	return slices.ContainsFunc(h.troubles, func(f *trouble) bool {
		return f.lost != nil && (f.lost.from == 0 && next.from < f.to+h.ttl ||
			old.durable && f.lost.meets(span{old.from - time.Second, old.from}) && h.troubled(old.span, func(f *trouble) bool { return f.of == old.by }))
	})
}

// endedCold reports whether a leader was told to stop before the process that took over had prepared.
func (h *history) endedCold(t, next *tenure) bool {
	drains := errors.Is(t.cause, client.ErrHandOver) || errors.Is(t.cause, context.Canceled) && (t.stage != notAShard || t.by.drains && t.isService())
	if !h.has(withPrepare) || !drains || next.by == t.by || next.from >= h.ended || !h.calm(span{t.told, next.from}) {
		return false
	}
	// A process that has only just come, or backs off, cannot be asked.
	if next.by.startedAt+next.by.needs()+time.Second > t.told || next.by.member == brokenID || h.has(withUnruly) && t.stage == notAShard {
		return false
	}
	stopped := func(p *proc) bool {
		return slices.ContainsFunc(h.campaigns, func(c *campaign) bool { return c.by == p && c.to <= next.from })
	}
	// A leader that is stopping cannot wait for the process to which the coordinator has just redirected its handover.
	redirectedAfter := func(p *preparation) bool {
		return slices.ContainsFunc(h.assignments, func(a *assignment) bool {
			return a.scope == t.scope && a.process == next.by.knownAs && a.meets(span{p.to, next.from})
		})
	}
	return !slices.ContainsFunc(h.preparations[t.scope], func(p *preparation) bool {
		return p.fence == t.fence && p.to <= t.told && (p.by == next.by || stopped(p.by) || redirectedAfter(p))
	})
}

// judgeLeaders checks that leaders kept their leases, and that scopes with candidates were led. mu is held.
func (h *history) judgeLeaders() {
	for scope, tenures := range h.tenures {
		for i, t := range tenures {
			if t.lapsed && t.told < h.ended && !h.mayLapse(t, span{t.told, t.told}) {
				h.breach(ruleNoLapse, scope, "%s lost its lease at %.3f", t.by, t.told.Seconds())
			}
			if asked, ok := errors.AsType[*client.HandOver](t.cause); ok && t.lock && asked.Reason == core.AskRebalance {
				h.breach(ruleLockStays, scope, "%s held it from %.3f, and was told at %.3f: %v", t.by, t.from.Seconds(), t.told.Seconds(), asked)
			}
			if i+1 < len(tenures) && h.endedCold(t, tenures[i+1]) {
				h.breach(ruleWarm, scope, "at %.3f, %s was told: %v", t.told.Seconds(), t.by, t.cause)
			}
		}
	}
	for _, c := range h.cordons {
		last := c.to - 2*time.Second
		for _, t := range h.tenures[c.scope] {
			if t.from <= last && last <= t.told && h.parked(c.scope, last) {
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
	const lease = core.DirectJobTTL * 103 / 100 // with the allowed drift
	ofStore := func(f *trouble) bool { return f.of == nil }
	switch died := j.by.diedAt; {
	case !j.durable || j.to == forever:
	case h.lost(j.span) || h.troubled(span{j.to, j.to}, func(f *trouble) bool { return ofStore(f) || f.of == j.by && f.from != died }):
		return span{j.from, j.to + lease + storm + h.recovery()}
	case died > 0 && died <= j.to && (j.runs > 0 || !h.heldByAnother(j, died)):
		left := span{j.from, died + lease}
		for _, c := range h.wrongClocks {
			if c.meets(left) {
				left.to += c.by
			}
		}
		if h.troubled(left, ofStore) {
			left.to += storm + h.recovery()
		}
		return left
	}
	return span{forever, forever}
}

// heldByAnother reports whether a call can only have been waiting at a time.
func (h *history) heldByAnother(j *jobCall, at time.Duration) bool {
	return slices.ContainsFunc(h.calls, func(o *jobCall) bool {
		held := o.work
		if o.durable && o.by.diedAt == held.to {
			held.to += core.DirectJobTTL * 3 / 4
		}
		return o.job.Scope.ID == j.job.Scope.ID && o.runs > 0 && held.meets(span{at, at})
	})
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
			rulePrompt:    j.lingers(),
			ruleAttempts:  j.runs > 0 && j.attempt > 1 && j.attempt > 1+h.mayHaveUsed(j, others),
			ruleOnce:      h.repeats(j, others),
			ruleTrue:      j.to != forever && !h.isTrue(j, others),
			ruleServed:    h.starves(j, others),
			ruleTimeLimit: j.runs > 0 && j.job.MaxRunTime > 0 && !j.deaf && !j.by.hasSlept.Load() && j.work.to-j.work.from > j.job.MaxRunTime+time.Second,
			// To its own code, a killed process was told to stop while the registry is silent.
			ruleExits:  j.runs == 0 && j.by.diedAt > 0 && j.to > j.by.diedAt+h.recovery(),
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

// waiting is the time until the call's work began, or until it returned or died.
func (j *jobCall) waiting() span {
	if j.runs > 0 {
		return span{j.from, j.work.from}
	}
	return span{j.from, min(j.to, cmp.Or(j.by.diedAt, forever))}
}

func (h *history) repeats(j *jobCall, others counter) bool {
	if j.runs != 1 || j.lock {
		return j.runs > 1
	}
	earlier := func(o *jobCall) bool { return o.key == j.key && o.runs > 0 && o.work.from <= j.work.from }
	recorded := others(func(o *jobCall) bool { return earlier(o) && o.answer == nil && !h.lost(o.span) })
	attempts := others(func(o *jobCall) bool { return earlier(o) && !h.lost(o.waiting()) })
	return recorded > 0 || j.attempt <= attempts || j.job.Attempts > 0 && attempts >= j.job.Attempts
}

// lingers reports whether a call has returned late after its cancellation.
func (j *jobCall) lingers() bool {
	return (j.lock || !j.succeeded) && j.to > max(j.cancelled, j.work.to)+time.Second/2
}

// mayHaveUsed returns how many attempts of a call's key can have been used apart from its own run. Only a fault lets a caller
// use one without running.
func (h *history) mayHaveUsed(j *jobCall, others counter) int {
	earlier := func(o *jobCall) bool { return o.key == j.key && o.from <= j.waiting().to }
	faulty := func(o *jobCall) bool { return earlier(o) && !h.calm(span{o.from, o.waiting().to + time.Second}) }
	if faulty(j) || others(faulty) > 0 {
		return math.MaxInt32
	}
	return others(func(o *jobCall) bool { return earlier(o) && o.runs > 0 })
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
	case is(errStopped), j.lock && j.runs > 0 && is(client.ErrNotLeading):
		return !calm
	case j.runs > 0:
		return false
	case is(client.ErrSuperseded):
		return others(func(o *jobCall) bool {
			return o.job.Period == j.job.Period && o.period.After(j.period) && o.from <= j.to && (j.by.hasWrongDate() || !o.by.hasWrongDate())
		}) > 0
	case is(client.ErrNoAttemptsLeft):
		return j.job.Attempts > 0 && j.job.Attempts <= h.mayHaveUsed(j, others)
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
	return span{o.from, o.to + time.Second}.meets(j.span) && (o.runs > 0 || !errors.Is(o.answer, errGaveUp) || h.has(withCancellations)) || h.leftBehind(o).meets(j.span)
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
	if h.has(inDirectMode) && j.by.hasWrongDate() { // its ticket is dated by its own clock
		return false
	}
	return others(func(o *jobCall) bool {
		return o.from > j.from+j.by.needs()+time.Second && o.runs > 0 && o.work.from < j.waiting().to && h.calm(o.waiting())
	}) > tolerated
}

// judgeEnd checks that work which was stopped for lack of renewals has not stepped down. mu is held.
func (h *history) judgeEnd(r *controlpb.AuditRecord) {
	if r.GetKind() != core.EventSteppedDown.String() {
		return
	}
	for _, t := range h.tenures[r.GetScope()] {
		if t.fence == r.GetFenceToken() && errors.Is(t.cause, client.ErrLeaseLapsed) {
			h.breach(ruleExpired, t.scope, "%s lost its lease under fence %d, and the trail says %s", t.by, t.fence, r.GetReason())
		}
	}
}

// judgeTrail checks how leaderships have ended, and bounds what the seed has cost.
func (h *history) judgeTrail(records []*controlpb.AuditRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	elections := 0
	for _, r := range records {
		h.judgeEnd(r)
		if r.GetKind() == "ELECTED" && strings.HasPrefix(r.GetScope(), jobPrefix) {
			elections++
		}
	}
	jobs := len(slices.DeleteFunc(slices.Clone(h.calls), func(j *jobCall) bool { return j.lock }))
	scopes := map[string]bool{}
	for _, c := range h.campaigns {
		for _, scope := range c.scopes {
			scopes[scope] = true
		}
	}
	h.note("cost: %d elections for %d jobs, and %d records; %d troubles, %d campaigns, %d changes, %d scopes",
		elections, jobs, len(records), len(h.troubles), len(h.campaigns), h.changes, len(scopes))
	if most := 2*jobs + 10*len(h.troubles); elections > most {
		h.breach(ruleElections, "cost", "%d calls took %d elections, and may take %d", jobs, elections, most)
	}
	// Each change may move every long-lived scope, and end every session.
	changes := 1 + len(h.troubles) + len(h.campaigns) + h.changes
	if most := 6*len(h.calls) + changes*(5+3*len(scopes)); len(records) > most {
		h.breach(ruleRecords, "cost", "the trail has %d records, and may have %d", len(records), most)
	}
}
