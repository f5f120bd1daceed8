package swarm

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	// lookEvery is how often the referee looks at the processes and the registry.
	lookEvery = 50 * time.Millisecond
	// slack covers a few messages and log entries.
	slack = 500 * time.Millisecond
)

// A candidate is a process, and since when it campaigns for each scope.
type candidate struct {
	*proc
	since map[string]time.Duration
}

// A deadline is the time that an operator's command gave to one leadership.
type deadline struct {
	scope   string
	fence   uint64
	command string
	within  time.Duration
	from    time.Duration
	// soft means that the time begins after a successor has prepared, and that the request is dropped
	// if none can.
	soft bool
	// drained is the member whose uncordoning drops the request, if a drain made it.
	drained string
}

// scopeHistory is what the referee remembers of a scope.
type scopeHistory struct {
	busyAt      time.Duration // the latest time at which the scope was led, or could not be
	preparingAt time.Duration // the latest time at which the registry showed that a successor was preparing
	preparing   time.Duration // since when successors are preparing without a break; 0: none is
}

// A referee compares the history with the registrar's copy of the registry, which allows exact deadlines. The history's mu
// guards it.
type referee struct {
	*history
	candidates []*candidate
	deadlines  []deadline
	scopes     map[string]*scopeHistory
	cordoned   map[string]time.Duration // by member, until when
}

func newReferee(h *history, scopes ...string) *referee {
	r := &referee{history: h, scopes: map[string]*scopeHistory{}, cordoned: map[string]time.Duration{}}
	for _, scope := range scopes {
		r.scopes[scope] = &scopeHistory{busyAt: h.now()}
	}
	return r
}

// freeAt returns when a process's latest call for a scope and its back-off are certainly over.
func (r *referee) freeAt(p *proc, scope string) (at time.Duration) {
	failures := 0
	for _, t := range r.tenures[scope] {
		if t.by != p {
			continue
		}
		if at = t.to; t.cause == nil {
			at += min(200*time.Millisecond<<min(failures, 10), 30*time.Second)
			failures++
		}
	}
	return at
}

// anyRests reports whether a process still runs a call from before the given fence, or backs off from
// the scope. Asked to prepare, such a process declines without a call of Prepare.
func (r *referee) anyRests(scope string, fence uint64) bool {
	return slices.ContainsFunc(r.tenures[scope], func(t *tenure) bool { return t.to == forever && t.fence < fence }) ||
		slices.ContainsFunc(r.candidates, func(c *candidate) bool {
			at := r.freeAt(c.proc, scope)
			return at > r.now()-slack && at < forever
		})
}

// preparingAt returns the latest time at which a successor is known to have been preparing.
func (r *referee) preparingAt(scope string) time.Duration {
	at := r.scopes[scope].preparingAt
	for _, p := range r.preparations[scope] {
		at = max(at, p.from)
	}
	return at
}

// lingers returns how long the registry may still show the latest leader after it has stopped.
func (r *referee) lingers(scope string) time.Duration {
	if all := r.tenures[scope]; len(all) > 0 && all[len(all)-1].by.member == electorID {
		return leaseDuration + slack
	}
	return 0
}

// overdue reports whether a time has passed, and the cluster has recovered from every fault.
func (r *referee) overdue(at time.Duration) bool {
	return r.now() > at && r.calm(span{r.now(), r.now()})
}

// A snapshot is the registry as the registrar sees it.
type snapshot struct {
	lastFence uint64
	scopes    map[string]registry.ScopeStatus // those that are declared
}

// look checks everything that depends on time. s is nil while there is no registrar.
func (r *referee) look(s *snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s == nil {
		return
	}
	for scope, h := range r.scopes {
		r.lookAtPreparing(scope, h, s.scopes[scope].Ask)
		r.lookAtLeader(scope, h, s)
	}
	r.deadlines = slices.DeleteFunc(r.deadlines, func(d deadline) bool { return r.settled(d, s.scopes[d.scope]) })
}

func (r *referee) lookAtPreparing(scope string, h *scopeHistory, ask *core.Ask) {
	if ask == nil || !ask.Preparing {
		h.preparing = 0
		return
	}
	h.preparingAt, h.preparing = r.now(), cmp.Or(h.preparing, r.now())
	if r.overdue(h.preparing + time.Duration(len(r.candidates))*core.MaxPrepare) {
		r.breach(rulePrepare, scope, "successors have been preparing for %v", r.now()-h.preparing)
	}
}

func (r *referee) lookAtLeader(scope string, h *scopeHistory, s *snapshot) {
	status, declared := s.scopes[scope]
	if !declared {
		h.busyAt = r.now()
	}
	for _, t := range r.tenures[scope] {
		if h.busyAt = max(h.busyAt, t.from); !t.acts() {
			continue
		}
		h.busyAt = r.now()
		if t.fence <= s.lastFence && (!status.Led || status.Leader.Fence != t.fence) {
			r.breach(ruleExclusive, scope, "%s leads under fence %d, which the registry has ended", t.by, t.fence)
		}
	}
	for _, c := range r.candidates {
		since, campaigns := c.since[scope]
		able := max(since, r.freeAt(c.proc, scope), r.cordoned[c.member])
		if free := max(able, r.retryAt(scope, c.proc, able), h.busyAt+r.lingers(scope)); campaigns && r.overdue(free+slack) {
			r.breach(ruleLed, scope, "nobody works although %s has been free for %v; the registry has %+v", c, r.now()-free, status)
		}
	}
}

// retryAt returns when a shard whose latest load has failed is due again. It is 0 if p should get the shard at once, because p was
// able to take it then, and had not failed to load it.
func (r *referee) retryAt(scope string, p *proc, able time.Duration) time.Duration {
	const firstWait, longestWait = 250 * time.Millisecond, 4 * time.Second
	all := r.tenures[scope]
	first := len(all)
	for first > 0 && all[first-1].stage == opening {
		first--
	}
	if first == len(all) {
		return 0
	}
	last, tried := all[len(all)-1], slices.ContainsFunc(all[first:], func(t *tenure) bool { return t.by == p && t.cause == nil })
	if last.cause != nil || last.to == forever || last.to >= able && !tried {
		return 0
	}
	return last.to + min(firstWait<<min(len(all)-first-1, 10), longestWait)
}

// yieldedToShutdown reports whether a transfer was dropped after a failed Prepare, in the entry in which the leader's shutdown made
// its own request. A shutdown waits while another request is pending.
func (r *referee) yieldedToShutdown(d deadline, ask *core.Ask) bool {
	return d.drained == "" && ask.Reason == core.AskShutdown &&
		slices.ContainsFunc(r.preparations[d.scope], func(p *preparation) bool { return p.failed && p.to >= d.from })
}

// settled reports whether a deadline needs no further look.
func (r *referee) settled(d deadline, status registry.ScopeStatus) bool {
	if !status.Led || status.Leader.Fence != d.fence {
		return true
	}
	from := d.from
	if at := r.preparingAt(d.scope); d.soft && at >= from {
		if status.Ask == nil || r.yieldedToShutdown(d, status.Ask) {
			return true
		}
		from = at
	}
	late := r.overdue(from + d.within + slack + r.lingers(d.scope))
	if late {
		r.breach(ruleWithin, d.scope, "%s still leads under fence %d, %v after %q; the request is %+v", status.Leader.LeaderID, d.fence, r.now()-d.from, d.command, status.Ask)
	}
	return late
}
