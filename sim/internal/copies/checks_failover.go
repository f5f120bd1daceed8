package copies

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// failovers times the scopes of services, from the fault that stopped a leader or its renewals until the next leader.
type failovers struct {
	faults kernel.Faults
	terms  map[string]*leaderTerm // the latest, by scope
}

type leaderTerm struct {
	leader             *appCopy
	fence              uint64
	gainedAt, failedAt int64 // failedAt is kernel.Never until it fails
	releasedAt         int64 // when it ended without a failure; kernel.Never until then
}

func (t *leaderTerm) lasts() bool { return t.failedAt == kernel.Never && t.releasedAt == kernel.Never }

// stoppedAt returns when the renewals of a term's leader stopped, or kernel.Never if none is overdue.
func (w *World) stoppedAt(t *leaderTerm) int64 {
	c := t.leader
	due := c.seen.ackedAt + int64(outlasts(core.KeepaliveInterval(c.ttl))+c.ttl/20)
	if w.Now <= due {
		return kernel.Never
	}
	return max(w.failovers.faults.Stopped(c.seen.ackedAt, due), t.gainedAt)
}

func (w *World) noteLeader(c *appCopy, token core.Token) {
	if t := w.failovers.terms[token.Scope]; t != nil {
		if token.Fence <= t.fence {
			return
		}
		if t.lasts() {
			t.failedAt = w.stoppedAt(t)
		}
		if t.failedAt != kernel.Never {
			w.result.Failovers = append(w.result.Failovers, w.since(t.failedAt))
		}
	}
	if delete(w.failovers.terms, token.Scope); c.role != service {
		return
	}
	if w.failovers.terms == nil {
		w.failovers.terms = map[string]*leaderTerm{}
	}
	w.failovers.terms[token.Scope] = &leaderTerm{c, token.Fence, w.Now, kernel.Never, kernel.Never}
}

func (w *World) noteLoss(token core.Token, reason string) {
	t := w.failovers.terms[token.Scope]
	switch {
	case t == nil || t.fence != token.Fence || !t.lasts():
	case reason == core.ReasonExpired || reason == lease.ReasonLeaseLapsed:
		t.failedAt = min(w.stoppedAt(t), w.Now)
	default:
		t.releasedAt = w.Now
	}
}

// noteRecord turns a handover into a failover if the lease of the former leader or of its elected successor has run out.
func (w *World) noteRecord(r *core.Record) {
	t, c := w.failovers.terms[r.Scope], w.progress.byName[r.MemberId]
	switch {
	case t == nil || t.releasedAt == kernel.Never || r.Fence < t.fence:
	case core.EventKind(r.Kind) == core.EventScopeRetired:
		delete(w.failovers.terms, r.Scope)
	case c != nil && core.EventKind(r.Kind) == core.EventExpired:
		t.failedAt = min(t.failedAt, w.stoppedAt(&leaderTerm{leader: c, gainedAt: t.releasedAt}), w.Now)
	}
}

// noteDeath is called when a copy has ended.
func (w *World) noteDeath(c *appCopy) {
	for _, t := range w.failovers.terms {
		if t.leader == c && t.lasts() {
			t.failedAt = min(w.stoppedAt(t), w.Now)
		}
	}
	if len(w.services()) == 0 {
		clear(w.failovers.terms)
	}
}
