package replica

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// tickKeeper proposes the keeper's decisions. Nothing below the keeper repeats one: a
// decision that the log drops, or that a deposed registrar still holds, is gone, and the
// current registrar decides again.
func (r *Replica) tickKeeper() {
	for _, d := range r.keeper.Tick(r.env.Now) {
		c := &logpb.Command{CorrelationId: r.env.MintID(), Actor: "registrar", Kind: &logpb.Command_Keeper{Keeper: d}}
		r.requests.queue = append(r.requests.queue, c)
	}
}

// Heard is when this replica last heard from a registrar; now, while it is ready.
func (r *Replica) Heard(now core.Time) core.Time {
	if !r.notReady(r.log.Status().NotReady).Exists() {
		return now
	}
	return r.leadHeard
}

// ExpiresAt is when a session ends if its member stays silent, as far as this copy can tell;
// nothing is decided by it. The registrar notes in the log who was silent for NoteAfter, and
// for how long. So on every replica a session without a note was heard since then. While the
// session lives here, the answer is in the future: this copy may be behind, and the member
// may be heard again. For an ended session it is now.
func (r *Replica) ExpiresAt(now core.Time, id core.SessionID) core.Time {
	s, live := r.env.Registry.Session(id)
	switch {
	case !live:
		return now
	case s.Noted:
		return max(r.notedAt[id].Add(r.env.Config.Epsilon.Stretch(s.TTL)-s.NotedAge), now.Add(core.KeepaliveInterval(s.TTL)))
	}
	return now.Add(core.HeardLease(s.TTL))
}
