package sim

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// entitlement is what one incarnation of a member has sent and been promised, for [check.RightfulLeaderProperty].
type entitlement struct {
	renewals []renewal                 // that are not acknowledged, oldest first
	commands map[string]*logpb.Command // by request id, until they are answered
	promised promise
}

// promise is a lease, by the member's clock.
type promise struct {
	session core.SessionID
	until   core.Time
}

type renewal struct {
	promise
	number uint64
	sentAt int64 // in true time
}

// sent notes a member's messages. lease is how long an acknowledged keepalive lets it lead.
func (e *entitlement) sent(messages []core.MemberMessage, at int64, now core.Time, lease time.Duration) {
	for i := range messages {
		if k := messages[i].Keepalive; k != nil {
			kept := e.renewals[max(0, len(e.renewals)+1-core.MaxInFlight):]
			e.renewals = append(kept, renewal{promise{k.Session, now.Add(lease)}, k.Number, at})
		}
		if c := messages[i].Command; c != nil {
			if e.commands == nil {
				e.commands = map[string]*logpb.Command{}
			}
			e.commands[c.RequestId] = c
		}
	}
}

// checkReceived checks a message that a member takes: the registry must not deny a live session or a current
// leadership. The reference is at least as new as any answer.
func (w *World) checkReceived(m *member, message *core.ReplicaMessage) {
	e, ref := &m.entitled, &w.checks.reference
	if a := message.Ack; a != nil {
		if i := slices.IndexFunc(e.renewals, func(r renewal) bool { return r.session == a.Session && r.number == a.Number }); i >= 0 {
			e.promised, w.checks.renewedAt[a.Session] = e.renewals[i].promise, e.renewals[i].sentAt
			e.renewals = slices.Delete(e.renewals, 0, i+1)
		}
	}
	if message.Reply == nil {
		return
	}
	c, result := e.commands[message.Reply.RequestID], message.Reply.Result
	if c == nil {
		return
	}
	if w.checkValid(c, result); result.Revision == 0 {
		return
	}
	delete(e.commands, c.RequestId)
	id := core.SessionID(c.GetResign().GetSession() + c.GetStand().GetSession() + c.GetWithdraw().GetSession() + c.GetCloseSession().GetSession())
	refused := false
	switch core.Code(result.Code) {
	case core.CodeSessionEnded:
		refused = ref.sessions[id]
	case core.CodeNotFound: // a withdrawal may name an unknown selector
		refused = ref.sessions[id] && c.GetWithdraw() == nil
	case core.CodeNotLeader:
		refused = slices.ContainsFunc(c.GetResign().GetGivenUp(), func(l *logpb.Leadership) bool {
			t := ref.leaders[l.Scope]
			return t.Fence == l.Fence && ref.sessions[t.Session] // an orphan names a session that has ended
		})
	}
	if refused && !w.relocated(id) {
		w.checks.failf(check.RightfulLeaderProperty, "", "request %s of the live session %d was refused: %s", c.RequestId, id, result.Message)
	}
}

// checkValid checks the answer to a command that is valid in every state.
func (w *World) checkValid(c *logpb.Command, r *core.Result) {
	if c.GetBeginRun() != nil {
		for _, logged := range w.checks.chronicle.Commands(r.Revision) {
			if logged.RequestId == c.RequestId && !proto.Equal(logged.GetBeginRun(), c.GetBeginRun()) {
				w.checks.failf(check.CommandEffectProperty, "", "{%v} reached the log as {%v}", c, logged)
			}
		}
	}
	if code := core.Code(r.Code); r.Revision == 0 && (code == core.CodeInvalid || code == core.CodeLimit) {
		w.checks.failf(check.RefusalProperty, "", "the valid command {%v} was refused: %s %s", c, r.Field, r.Message)
	}
}

// checkLease checks, after a step, that a member may lead for as long as the acknowledgements promised.
func (w *World) checkLease(m *member, now core.Time) {
	p := m.entitled.promised
	if until := m.core.Until(now); p.session == m.core.Session() && p.session != 0 && !m.closing && until < p.until {
		w.checks.failf(check.RightfulLeaderProperty, "", "the lease of %s ends %v before the end that was acknowledged", m.processName(), p.until.Sub(until))
	}
}

// checkRefused checks an effect that a resource's guard refused.
func (r *resource) checkRefused(e effect) {
	if r.w.scenario.GuardMarks > 0 && !r.guard.Has(e.scope) && e.fence < r.highest {
		r.w.probe("effect below a guard's floor")
	} else if e.fence >= r.marks[e.scope] {
		r.w.checks.failf(check.RightfulLeaderProperty, e.scope, "%s refused an effect on %s under fence %d, and has accepted none above fence %d",
			r.name, e.scope, e.fence, r.marks[e.scope])
	}
}

// checkMarks checks that a guard keeps its limit.
func (r *resource) checkMarks() {
	limit := r.w.scenario.GuardMarks
	if limit > 0 && len(r.guard.Marks())-len(r.guard.Floors()) > limit {
		r.w.checks.failf(check.LimitsProperty, "", "the guard of %s keeps more than %d marks", r.name, limit)
	}
}

// checkRenewal checks a renewal that a stream reports. It may have waited in the stream, but its session must have led
// the scope, and the replica must not call a live session expired.
func (w *World) checkRenewal(r *replica, t *core.Token) {
	w.probe("renewal in a stream")
	ref, now := &w.checks.reference, r.Clock.At(w.Now)
	_, live := r.core.Registry().Session(t.Session)
	left := r.core.ExpiresAt(now, t.Session).Sub(now)
	led := ref.leaders[t.Scope].Session == t.Session || w.relocatedAt > 0 || slices.ContainsFunc(w.checks.chronicle.Records(), func(e *core.Record) bool {
		return core.EventKind(e.Kind) == core.EventElected && e.Fence == t.Fence && e.Scope == t.Scope && core.SessionID(e.Session) == t.Session
	})
	if !led || live != (left > 0) || live && left > w.scenario.Epsilon.Stretch(ref.ttls[t.Session]) {
		w.checks.failf(check.FaithfulStreamProperty, t.Scope, "%s reports that session %d has renewed %s for %v", r.Name, t.Session, t.Scope, left)
	}
}
