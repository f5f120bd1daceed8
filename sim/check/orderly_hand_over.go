package check

import (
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
