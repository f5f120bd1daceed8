package copies

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// A job's session that was opened since the latest jump and never renewed has had no lease, so one host's wall clock may end it
// (docs/internals/safety.md, "Overdue jobs"). In return, its member must never act under it.

// watchedTTL is the longest TTL that no wall clock may shorten.
const watchedTTL = 4 * sec

// memberSession names a session. Its id alone may repeat after lost writes.
type memberSession struct {
	member string
	id     core.SessionID
}

// endsByOneClock reports whether a server's newest entry may expire a session without anyone having watched its lease.
func (w *World) endsByOneClock(v *server, s *logpb.Session) bool {
	before, ttl := v.end.parent, time.Duration(s.TtlNs)
	neverRenewed := s.Noted && v.renewals[core.SessionID(s.Id)].beforeMark == 0 && s.Id >= before.state.JumpedTo
	age := time.Duration(v.end.wallNs - s.ResponsiveSinceNs).Abs()
	return neverRenewed && ttl > watchedTTL && age >= ttl && before.onlyRunsJobs(s)
}

func (e *entry) onlyRunsJobs(s *logpb.Session) bool {
	led, running := 0, 0
	for _, sc := range e.state.Scopes {
		if sc.Leader != s.Id {
			continue
		}
		led++
		if slices.ContainsFunc(e.state.Jobs, func(j *logpb.Job) bool { return j.LastRun.GetFence() == sc.Fence }) {
			running++
		}
	}
	return core.IsJobLease(time.Duration(s.TtlNs)) || led > 0 && running == led
}

// noteActing notes that a member has got a lease, or has begun to work.
func (w *World) noteActing(member string, id core.SessionID) {
	s := memberSession{member, id}
	w.leases.acted[s] = true
	w.checkNeverActed(s)
}

func (w *World) noteEndedByOneClock(s memberSession) {
	w.probe("unrenewed session expired")
	w.leases.unrenewed[s] = true
	w.checkNeverActed(s)
}

func (w *World) checkNeverActed(s memberSession) {
	hidden := w.history.forkedAt >= w.leases.writtenAt[core.Ack{Session: s.id}] // a rollback or a second primary can hide renewals
	if w.leases.acted[s] && w.leases.unrenewed[s] && !hidden {
		w.failf(check.CountedSilenceProperty, "", "session %d expired as one that never had a lease, but %s has acted under it", s.id, s.member)
	}
}
