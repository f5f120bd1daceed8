package client

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
)

// runner has the runs of a client, and passes each leadership of its leases to the run that wants it.
type runner struct {
	*common
	own     *holder
	session campaigner
	takes   takes
	conn    grpc.ClientConnInterface
	link    func() linkStatus
	signer  signer
	shards  atomic.Int64 // functions of Run that are running for shards

	// Guarded by mu.
	holders []*holder // own, and then those of the sessions of jobs
	runs    []*run
	asked   map[string]*run // unanswered commands by request id, and the run that a refusal ends; nil: every run
	leases  leaseStats
}

// campaigner is what the [runner] knows of the client's own [session]. mu is held.
type campaigner interface {
	start()
	changed(lease.MemberChange)
}

// takes is what the [runner] knows of [jobs], which may win a scope before they have a run for it. mu is held.
type takes interface {
	keepsGrant(*holder, Token) bool
	isStray(scope string) bool
}

// runOwner is what a [run] knows of the [jobCall] that it belongs to. mu is held.
type runOwner interface {
	finish(h *holder, t Token, result error) bool
	recorded(lease.MemberChange)
	failsAtLimit() bool
}

// addHolder makes the leaderships of another lease count as the client's. mu is held.
func (rn *runner) addHolder(h *holder) { rn.holders = append(rn.holders, h) }

// removeHolder undoes addHolder. mu is held.
func (rn *runner) removeHolder(h *holder) {
	rn.holders = slices.DeleteFunc(rn.holders, func(other *holder) bool { return other == h })
}

// uses reports whether a run depends on a lease. mu is held.
func (rn *runner) uses(h *holder) bool {
	return slices.ContainsFunc(rn.runs, func(r *run) bool { return r.holder == h })
}

// selectors returns all that the runs stand for. mu is held.
func (rn *runner) selectors() (all []*logpb.Selector) {
	for _, r := range rn.runs {
		all = append(all, r.selectors...)
	}
	return all
}

// endAll ends every run, and returns a function that waits until they are over. mu is held, but not during that wait.
func (rn *runner) endAll() (wait func()) {
	runs := slices.Clone(rn.runs) // each leaves rn.runs when it is over
	for _, r := range runs {
		r.fail(ErrClosed)
	}
	return func() {
		for _, r := range runs {
			<-r.over
		}
	}
}

// startTaken starts a run whose one leadership a take has won. mu is held.
func (rn *runner) startTaken(r *run, h *holder, s Scope, now core.Time, t Token) {
	sel, _ := s.selector() // it was checked
	r.holder, r.taken, r.wanted = h, true, []wish{{s, sel}}
	rn.runs = append(rn.runs, r)
	r.gained(now, t)
}

// changed acts on what happened to a member. mu is held.
func (rn *runner) changed(h *holder, now core.Time, change lease.MemberChange) {
	rn.log(change)
	switch change.Kind {
	case lease.ChangeSessionOpened, lease.ChangeSessionLost:
		if h != rn.own {
			return
		}
		if change.Kind == lease.ChangeSessionLost {
			clear(rn.asked)
		}
		rn.session.changed(change)
	case lease.ChangeGained:
		rn.gained(h, now, change.Token)
	case lease.ChangeLost:
		signal(rn.wanting)
		rn.lost(change)
	case lease.ChangePrepare:
		rn.tasks.Go(func() { rn.prepare(change.Token) })
	case lease.ChangeAsked:
		rn.handOver(h, change)
	case lease.ChangeFinished:
		for _, r := range rn.runs {
			if r.job != nil {
				r.job.recorded(change)
			}
		}
	}
}

func (rn *runner) holds(scope string) (Token, bool) {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	now := rn.clock.Now()
	for _, h := range rn.holders {
		if t, holds := h.member.Holds(scope, now); holds {
			return h.dated(t, now), true
		}
	}
	for _, r := range rn.runs {
		if l := r.calls[scope]; l != nil {
			l.informed.Store(true)
		}
	}
	return Token{}, false
}

func (rn *runner) held() (all []Holding) {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	now := rn.clock.Now()
	for _, h := range rn.holders {
		for _, held := range h.member.Held(now) {
			all = append(all, Holding{Token: h.dated(held.Token, now), Remaining: held.Until.Sub(now)})
		}
	}
	if len(rn.holders) > 1 {
		slices.SortFunc(all, func(a, b Holding) int { return strings.Compare(a.Scope, b.Scope) })
	}
	return all
}

// flush hands out what a member said, and acts on what changed. mu is held.
func (rn *runner) flush(h *holder, now core.Time) {
	out := h.member.TakeOutput()
	if h.member.Leads(now) {
		h.until.Store(int64(h.member.Until(now)) - int64(rn.o.Margin))
	}
	rn.observeLease(h, now, out.Changes)
	for _, m := range out.Messages {
		h.transmit(now, m)
	}
	for _, change := range out.Changes {
		rn.changed(h, now, change)
	}
	h.confirmResignations()
}

// gained passes a new leadership to the run that wants it, or releases it. mu is held.
func (rn *runner) gained(h *holder, now core.Time, t Token) {
	// It may have been released since, because a function still runs under the grant before.
	if held, holds := h.member.Holds(t.Scope, now); !holds || held.Fence != t.Fence || rn.takes.keepsGrant(h, t) {
		return
	}
	if r := rn.runOf(t); r != nil && r.holder == h {
		r.gained(now, t)
	} else {
		rn.releaseUnwanted(h, t)
	}
}

// releaseUnwanted releases a new leadership of a call that is over. mu is held.
func (rn *runner) releaseUnwanted(h *holder, t Token) {
	if rn.takes.isStray(t.Scope) {
		h.member.GiveBack(t.Scope, t.Fence)
	} else {
		h.member.GiveUp(t.Scope, t.Fence)
	}
}

func (rn *runner) log(change lease.MemberChange) {
	if (change.Kind == lease.ChangeGained || change.Kind == lease.ChangeLost) && !rn.logger.Enabled(rn.ctx, slog.LevelInfo) {
		return // they come by the thousand
	}
	switch t := change.Token; change.Kind {
	case lease.ChangeSessionOpened:
		rn.logger.Info("session opened", "session", uint64(change.Session))
	case lease.ChangeSessionLost:
		rn.logger.Warn("session lost", "session", uint64(change.Session), "reason", change.Reason)
	case lease.ChangeGained:
		rn.logger.Info("leading", "scope", t.Scope, "term", t.Term, "fence", t.Fence)
	case lease.ChangeLost:
		rn.logger.Info("no longer leading", "scope", t.Scope, "fence", t.Fence, "reason", change.Reason)
	case lease.ChangeAsked:
		rn.logger.Info("asked to hand over", "scope", t.Scope, "fence", t.Fence, "reason", change.Ask.Reason, "to", change.Ask.To)
	case lease.ChangePrepare:
		rn.logger.Info("preparing to take over", "scope", t.Scope, "leader", t.LeaderID)
	case lease.ChangeRefused:
		rn.logger.Warn("the cluster refused a request", "reason", change.Reason)
	}
}
