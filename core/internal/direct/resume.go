package direct

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// This file decides what happens to a copy's own session after a jump has suspended it. The session resumes only if no
// lost entry can have given one of its scopes to another. Otherwise it is forfeited.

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

// compareWith forfeits the sessions of which a recovered registry may lack a change.
func (k *keeper) compareWith(c *recovery) {
	for _, id := range core.SortedKeys(k.own) {
		g, o := c.registry, k.own[id]
		if s, _ := g.Session(id); !c.whole && s.SuspendedAt != 0 && s.SuspendedAt < o.changedAt {
			o.fate = max(o.fate, forfeited)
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

// releaseCommands closes the released sessions, so that their scopes need not wait for them to expire.
func (l *Log) releaseCommands() (commands []*logpb.Command) {
	for _, id := range core.SortedKeysWhere(l.keeper.own, func(o *ownSession) bool { return o.fate == released }) {
		commands = append(commands, &logpb.Command{
			RequestId: fmt.Sprintf("release/%d", id), Base: l.env.Registry.Revision(), CorrelationId: l.env.MintID(), Actor: l.env.Config.Name,
			Why: jumpReason, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id)}},
		})
	}
	return commands
}
