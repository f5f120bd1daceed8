package check

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// OrderlyHandOver: a scope that is handed over on request goes to the member that the request
// names, if that can lead it and is heard. Further commands neither extend the deadline nor drop the
// successor, a cancelled hand-over moves nothing, and rebalancing does not undo one. The holder is not asked before a successor that prepares is ready. An
// undisturbed holder does what it is asked; one that is told to let go has a successor once its lease
// can have run out, whatever it does. The audit trail names who made the request. A drain requests
// nothing once its cordon is lifted.
type OrderlyHandOver struct{ report Report }

func NewOrderlyHandOver(report Report) *OrderlyHandOver { return &OrderlyHandOver{report: report} }

// HandedOver checks who follows a holder that was asked to hand over to a member that can
// lead.
func (c *OrderlyHandOver) HandedOver(at int64, to string, t core.Token) {
	if t.LeaderID != to {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s was asked for on behalf of %s, and %s got it", t.Scope, to, t.LeaderID)
	}
}

// TooEarly reports a holder that is asked while its successor prepares.
func (c *OrderlyHandOver) TooEarly(at int64, t core.Token) {
	c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s is asked for %s while its successor prepares", t.LeaderID, t.Scope)
}

// Unanswered reports a holder, untouched for that long, that still has the scope it was asked
// for.
func (c *OrderlyHandOver) Unanswered(at int64, t core.Token, patience time.Duration) {
	c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s was asked for %s more than %v ago, and has it still", t.LeaderID, t.Scope, patience)
}

// Record checks a record that is shown for the first time.
func (c *OrderlyHandOver) Record(at int64, r *core.Record) {
	switch r.Reason {
	case core.AskTransfer, core.AskDrain, core.AskRetire, core.AskRebalance:
		if r.Actor == r.MemberId && core.EventKind(r.Kind).EndsLeadership() {
			c.report.scope(OrderlyHandOverProperty, at, r.Scope, "%s gave %s up on request (%s), and the audit trail names itself as who asked", r.MemberId, r.Scope, r.Reason)
		}
	}
}

// Asked checks a current request to a holder, and whether the holder is cordoned.
func (c *OrderlyHandOver) Asked(at int64, t core.Token, ask core.Ask, cordoned bool) {
	if ask.Reason == core.AskDrain && !cordoned {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s is drained of %s and is not cordoned", t.LeaderID, t.Scope)
	}
}

// PendingRequest is a request to a holder at one revision.
type PendingRequest struct {
	core.Ask
	// DueWall is when the holder's time ends; 0: it has no limit.
	DueWall int64
}

// Amended checks that a further command has neither extended the deadline of a pending request nor
// dropped its successor.
func (c *OrderlyHandOver) Amended(at int64, t core.Token, before, after PendingRequest) {
	if before.DueWall != 0 && !after.Final && (after.DueWall == 0 || after.DueWall > before.DueWall) {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "the deadline of %s for %s moved from %d to %d", t.LeaderID, t.Scope, before.DueWall, after.DueWall)
	}
	if before.To != "" && after.To == "" && after.Reason != core.AskRetire {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s was to go to %s, and the request no longer says so", t.Scope, before.To)
	}
}

// Successor checks that a handover elects no silent session while a responsive one could lead.
func (c *OrderlyHandOver) Successor(at int64, t core.Token, all []Candidate) {
	silent := slices.ContainsFunc(all, func(x Candidate) bool { return x.Session == t.Session && x.Silent })
	if silent && slices.ContainsFunc(all, func(x Candidate) bool { return !x.Silent }) {
		c.report.scope(OrderlyHandOverProperty, at, t.Scope, "%s is handed over to %s, which is silent, although others are heard", t.Scope, t.LeaderID)
	}
}

// MovedAnyway reports a scope that left its holder although the handover was cancelled.
func (c *OrderlyHandOver) MovedAnyway(at int64, t core.Token) {
	c.report.scope(OrderlyHandOverProperty, at, t.Scope, "the handover of %s was cancelled, and %s got it", t.Scope, t.LeaderID)
}

// Undone reports that rebalancing asks for a scope which an operator has just moved.
func (c *OrderlyHandOver) Undone(at int64, t core.Token) {
	c.report.scope(OrderlyHandOverProperty, at, t.Scope, "an operator has just moved %s to %s, and rebalancing asks for it", t.Scope, t.LeaderID)
}
