package direct

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// This file decides what happens to a copy's own session after a jump has suspended it. The session resumes only with the
// scopes that no lost entry can have given to another. If its member cannot be told which those are, it is forfeited.

// fate is how far a session of this copy is from being usable.
type fate int

const (
	kept      fate = iota
	forfeited      // it is never renewed again, and its member is told that it has ended
	released       // the same, and its member is known to hold no lease, so the session can be closed
)

// Forfeited reports whether the member of a session must be told that the session has ended, whatever the log says.
func (l *Log) Forfeited(id core.SessionID) bool {
	o := l.keeper.own[id]
	return o != nil && o.fate != kept
}

// noteChanges records which of this copy's sessions an entry has changed. Marks of silence do not count.
func (k *keeper) noteChanges(out *registry.Outcome) {
	for _, id := range core.SortedKeys(k.own) {
		if len(out.Records) > 0 && slices.Contains(out.Sessions, id) ||
			slices.ContainsFunc(out.Commands, func(c *logpb.Command) bool { return senderOf(c) == id }) {
			k.own[id].changedAt = out.Revision
		}
	}
}

// senderOf returns the session that a member's command changes, or 0.
func senderOf(c *logpb.Command) core.SessionID {
	return core.SessionID(max(c.GetStand().GetSession(), c.GetWithdraw().GetSession(), c.GetResign().GetSession(), c.GetBeginRun().GetSession()))
}

// lossOf returns what a recovered registry lacks of a session that this copy still keeps.
func (k *keeper) lossOf(id core.SessionID, c *recovery) registry.Loss {
	s, _ := c.registry.Session(id)
	if o := k.own[id]; c.whole || o.fate != kept || s.SuspendedAt == 0 || s.SuspendedAt >= o.changedAt {
		return registry.Loss{}
	}
	return c.registry.LossOf(id, k.env.Registry)
}

// lostResignation returns a command that repeats resignations which a recovered registry lacks, or nil. They must be in the log
// before the replica gets that registry, or a view would bring an old fence back.
func (k *keeper) lostResignation(c *recovery) *logpb.Command {
	for _, id := range core.SortedKeys(k.own) {
		if loss := k.lossOf(id, c); !loss.Fatal && len(loss.Resignations) > 0 {
			resign := &logpb.Resign{Session: uint64(id), GivenUp: loss.Resignations, Lapsed: len(loss.Lapses) > 0}
			if resign.Lapsed { // the others follow in the next command
				resign.GivenUp = loss.Lapses
			}
			resign.GivenUp = resign.GivenUp[:min(len(resign.GivenUp), core.MaxResigns)]
			resign.Failed = k.env.Registry.FailedAmong(resign.GivenUp)
			command := k.env.Own(&logpb.Command{Why: jumpReason, Kind: &logpb.Command_Resign{Resign: resign}})
			command.Base = c.registry.Revision()
			return command
		}
	}
	return nil
}

// compareWith forfeits the sessions that cannot go on in a recovered registry. One that has lost an election is renewed again
// only after its member has heard of that.
func (k *keeper) compareWith(c *recovery) {
	for _, id := range core.SortedKeys(k.own) {
		g, o := c.registry, k.own[id]
		switch loss := k.lossOf(id, c); {
		case loss.Fatal:
			o.fate = forfeited
		case loss.Elections:
			o.mustSee = g.State().Changes
			o.received, o.writing, o.written, o.checking = o.acked, o.acked, o.acked, o.acked
		}
		o.changedAt = g.Revision() // its entries were not seen one by one
	}
}

// resumes reports whether this copy may cancel the mark of a suspended session. While the session's lease lasts, no lost
// entry can have expired it.
func (k *keeper) resumes(s *registry.SessionStatus) bool {
	o := k.own[s.ID]
	switch {
	case o == nil:
		return false
	case o.acked.number == 0:
		o.fate = released
	case k.env.Now >= o.acked.at.Add(k.env.Config.Epsilon.Shrink(s.TTL)):
		o.fate = max(o.fate, forfeited)
	}
	return o.fate == kept
}

// noteSuccessor releases the forfeited sessions of a member that has begun to renew a later one.
func (k *keeper) noteSuccessor(conn core.ConnID, later core.SessionID) {
	for _, id := range core.SortedKeysWhere(k.own, func(o *ownSession) bool { return o.fate == forfeited && o.conn == conn }) {
		if id < later {
			k.own[id].fate = released
		}
	}
}

// releaseCommands closes the released sessions, so that their scopes need not wait for them to expire. Their members
// have not chosen to leave, so it reports a lapse.
func (l *Log) releaseCommands() (commands []*logpb.Command) {
	for _, id := range core.SortedKeysWhere(l.keeper.own, func(o *ownSession) bool { return o.fate == released }) {
		commands = append(commands, &logpb.Command{
			RequestId: fmt.Sprintf("release/%d", id), Base: l.env.Registry.Revision(), CorrelationId: l.env.MintID(), Actor: l.env.Config.Name,
			Why: jumpReason, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id), Lapsed: true}},
		})
	}
	return commands
}
