package leadershiptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// A rule is a promise that the referee checks.
type rule string

const (
	ruleExclusive rule = "one process leads a scope at a time, and only while the registry says so"
	ruleFence     rule = "fencing tokens rise"
	ruleOneCall   rule = "a process runs one call for a scope at a time"
	ruleGrace     rule = "a function leads for at most Grace after its context has ended"
	ruleProgress  rule = "a context ends when Progress is overdue"
	ruleWithin    rule = "a leadership ends within the time that the operator gave"
	rulePrepare   rule = "a successor prepares for at most MaxPrepare"
	ruleLed       rule = "a scope that a process is free to lead gets a leader"
	ruleNoLapse   rule = "no lease runs out without a fault"
)

const (
	// lookEvery is how often the referee looks at the processes and the registry.
	lookEvery = 50 * time.Millisecond
	// slack covers a few messages and log entries.
	slack = 500 * time.Millisecond
	// recovery is how long after a fault the cluster may need to elect a registrar, expire sessions and
	// open new ones. Deadlines that need the cluster are not checked before; the others always are.
	recovery = 3 * core.DefaultTTL
)

// A process is a candidate as the referee knows it.
type process struct {
	member string
	grace  time.Duration
	// lingers is how long the registry may still show the process as leader after it has stopped.
	lingers time.Duration

	campaigns map[string]time.Time // by scope, since when
	failures  map[string]int       // by scope, the calls that may have caused a back-off
	freeAt    map[string]time.Time // by scope, when the latest call and its back-off are certainly over
}

func newProcess(member string, grace, lingers time.Duration) *process {
	return &process{member: member, grace: grace, lingers: lingers,
		campaigns: map[string]time.Time{}, failures: map[string]int{}, freeAt: map[string]time.Time{}}
}

// A call is one call of a leader's function that has not returned.
type call struct {
	*process
	scope string
	fence uint64
	ctx   context.Context
	leads func() bool // whether the process considers itself the leader
	// resumed marks an elector that had stopped and can renew again, because a handover was cancelled.
	resumed bool

	endedAt    time.Time // when the referee first saw that ctx had ended
	progressBy time.Time // zero: Progress was not called
}

// A deadline is the time that an operator's command gave to one leadership.
type deadline struct {
	scope   string
	fence   uint64
	command string
	within  time.Duration
	from    time.Time
	// soft means that the time begins after a successor has prepared, and that the request is dropped
	// if none can.
	soft bool
	// drained is the member whose uncordoning drops the request, if a drain made it.
	drained string
}

// scopeHistory is what the referee remembers of a scope.
type scopeHistory struct {
	fence       uint64
	busyAt      time.Time // the latest time at which the scope was led, or could not be
	lingers     time.Duration
	preparingAt time.Time // the latest time at which a successor was preparing
	preparing   time.Time // since when successors are preparing without a break; zero: none is
}

// A referee watches processes and the registry, and records the first breach of each rule.
type referee struct {
	mu        sync.Mutex
	processes []*process
	calls     []*call
	deadlines []deadline
	scopes    map[string]*scopeHistory
	cordoned  map[string]time.Time // by member, until when
	calmAt    time.Time            // when the cluster has recovered from the latest fault
	breaches  map[rule]string
}

func newReferee(scopes ...string) *referee {
	r := &referee{scopes: map[string]*scopeHistory{}, cordoned: map[string]time.Time{}, breaches: map[rule]string{}}
	for _, scope := range scopes {
		r.scopes[scope] = &scopeHistory{busyAt: time.Now()}
	}
	return r
}

// with calls f with the referee's state locked.
func (r *referee) with(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *referee) breach(broken rule, format string, args ...any) {
	if r.breaches[broken] == "" {
		r.breaches[broken] = stamp() + " " + fmt.Sprintf(format, args...)
	}
}

func stamp() string { return time.Now().UTC().Format("04:05.000") }

// begin records the start of a call.
func (r *referee) begin(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, other := range r.calls {
		switch {
		case other.scope != c.scope:
		case other.process == c.process:
			r.breach(ruleOneCall, "%s is called for %s under fence %d while its call under fence %d runs", c.member, c.scope, c.fence, other.fence)
		case other.ctx.Err() == nil || other.leads():
			r.breach(ruleExclusive, "%s leads %s under fence %d beside %s under fence %d", c.member, c.scope, c.fence, other.member, other.fence)
		}
	}
	h := r.scopes[c.scope]
	if c.fence < h.fence || c.fence == h.fence && !c.resumed {
		r.breach(ruleFence, "%s leads %s under fence %d after fence %d", c.member, c.scope, c.fence, h.fence)
	}
	h.fence, h.busyAt = c.fence, time.Now()
	r.calls = append(r.calls, c)
}

// end records that a call returns.
func (r *referee) end(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookAtCall(c)
	r.calls = slices.DeleteFunc(r.calls, func(other *call) bool { return other == c })
	var backoff time.Duration
	if c.ctx.Err() == nil {
		backoff = min(200*time.Millisecond<<min(c.failures[c.scope], 10), 30*time.Second)
		c.failures[c.scope]++
	}
	c.freeAt[c.scope] = time.Now().Add(backoff)
}

// anyRests reports whether a process still runs a call from before the given fence, or backs off from
// the scope. Asked to prepare, such a process declines without a call of Prepare.
func (r *referee) anyRests(scope string, fence uint64) bool {
	return slices.ContainsFunc(r.calls, func(c *call) bool { return c.scope == scope && c.fence < fence }) ||
		slices.ContainsFunc(r.processes, func(p *process) bool { return p.freeAt[scope].After(time.Now().Add(-slack)) })
}

// fault records that machines are disturbed for a while.
func (r *referee) fault(lasts time.Duration) {
	r.with(func() { r.calmAt = latest(r.calmAt, time.Now().Add(lasts+recovery)) })
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// A snapshot is the registry as the registrar sees it.
type snapshot struct {
	lastFence uint64
	scopes    map[string]registry.ScopeStatus // those that are declared
}

// look checks everything that depends on time. s is nil while there is no registrar.
func (r *referee) look(s *snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.calls {
		r.lookAtCall(c)
	}
	if s == nil {
		return
	}
	for scope, h := range r.scopes {
		r.lookAtPreparing(scope, h, s.scopes[scope].Ask)
		r.lookAtLeader(scope, h, s)
	}
	r.deadlines = slices.DeleteFunc(r.deadlines, func(d deadline) bool { return r.settled(d, s.scopes[d.scope]) })
}

func (r *referee) lookAtCall(c *call) {
	now := time.Now()
	switch {
	case c.ctx.Err() == nil:
		if !c.progressBy.IsZero() && now.After(c.progressBy) {
			r.breach(ruleProgress, "the context of %s for %s is live %v after Progress was due", c.member, c.scope, now.Sub(c.progressBy))
		}
	case c.endedAt.IsZero():
		if c.endedAt = now; errors.Is(context.Cause(c.ctx), client.ErrLeaseLapsed) && now.After(r.calmAt) {
			r.breach(ruleNoLapse, "the lease of %s for %s has run out", c.member, c.scope)
		}
	case now.Sub(c.endedAt) > c.grace && c.leads():
		r.breach(ruleGrace, "%s leads %s %v after its context ended", c.member, c.scope, now.Sub(c.endedAt))
	}
}

func (r *referee) lookAtPreparing(scope string, h *scopeHistory, ask *core.Ask) {
	now := time.Now()
	if ask == nil || !ask.Preparing {
		h.preparing = time.Time{}
		return
	}
	if h.preparingAt = now; h.preparing.IsZero() {
		h.preparing = now
	}
	if took := now.Sub(h.preparing); took > time.Duration(len(r.processes))*core.MaxPrepare && now.After(r.calmAt) {
		r.breach(rulePrepare, "successors have been preparing for %s for %v", scope, took)
	}
}

func (r *referee) lookAtLeader(scope string, h *scopeHistory, s *snapshot) {
	now := time.Now()
	status, declared := s.scopes[scope]
	if !declared {
		h.busyAt = now
	}
	for _, c := range r.calls {
		if c.scope != scope || c.ctx.Err() != nil && !c.leads() {
			continue
		}
		h.busyAt, h.lingers = now, c.lingers
		if c.fence <= s.lastFence && (!status.Led || status.Leader.Fence != c.fence) {
			r.breach(ruleExclusive, "%s leads %s under fence %d, which the registry has ended", c.member, scope, c.fence)
		}
	}
	for _, p := range r.processes {
		since, campaigns := p.campaigns[scope]
		if !campaigns || slices.ContainsFunc(r.calls, func(c *call) bool { return c.process == p && c.scope == scope }) {
			continue
		}
		free := latest(since, p.freeAt[scope], r.cordoned[p.member], h.busyAt.Add(h.lingers))
		if now.After(latest(free.Add(slack+p.lingers), r.calmAt)) {
			r.breach(ruleLed, "nobody works on %s although %s has been free for %v; the registry has %+v", scope, p.member, now.Sub(free), status)
		}
	}
}

// settled reports whether a deadline needs no further look.
func (r *referee) settled(d deadline, status registry.ScopeStatus) bool {
	if !status.Led || status.Leader.Fence != d.fence {
		return true
	}
	h, from := r.scopes[d.scope], d.from
	if d.soft && !h.preparingAt.Before(from) {
		if status.Ask == nil {
			return true
		}
		from = h.preparingAt
	}
	late := time.Now().After(latest(from.Add(d.within+slack+h.lingers), r.calmAt))
	if late {
		r.breach(ruleWithin, "%s still leads %s under fence %d, %v after %q; the request is %+v", status.Leader.LeaderID, d.scope, d.fence, time.Since(d.from), d.command, status.Ask)
	}
	return late
}
