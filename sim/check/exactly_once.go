package check

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

// ExactlyOnce: a request that is retried, through any replica and however late, has one
// effect and one reply.
type ExactlyOnce struct {
	report  Report
	replies map[string]*core.Result
	effects map[effect]core.Cursor
}

// effect is something that a single request can do only once.
type effect struct {
	correlation string
	kind        uint32
	scope       string
}

func NewExactlyOnce(report Report) *ExactlyOnce {
	return &ExactlyOnce{report: report, replies: map[string]*core.Result{}, effects: map[effect]core.Cursor{}}
}

// Relocated is called when the log was lost after revision kept: requests lost with it may be
// executed again.
func (c *ExactlyOnce) Relocated(kept uint64) {
	maps.DeleteFunc(c.replies, func(_ string, r *core.Result) bool { return r.Revision > kept })
	maps.DeleteFunc(c.effects, func(_ effect, at core.Cursor) bool { return at.Revision > kept })
}

// Answered checks a reply. One without a revision never reached the log; one with core.CodeTooOld
// was refused without effect.
func (c *ExactlyOnce) Answered(at int64, requestID string, r *core.Result) {
	if r.Revision == 0 || core.Code(r.Code) == core.CodeTooOld {
		return
	}
	had := c.replies[requestID]
	if had == nil {
		c.replies[requestID] = r
		return
	}
	if had != r && !proto.Equal(had, r) {
		c.report.plain(ExactlyOnceProperty, at, "request %s was answered %q at revision %d (session %d) and %q at revision %d (session %d)",
			requestID, had.Code, had.Revision, had.Session, r.Code, r.Revision, r.Session)
	}
}

// Record checks a record. The workload gives every request its own correlation id, so an
// effect that appears in two places happened twice.
func (c *ExactlyOnce) Record(at int64, r *core.Record) {
	switch core.EventKind(r.Kind) {
	case core.EventDrainRequested, core.EventScopeDeclared, core.EventAssigned:
	default:
		return
	}
	if r.CorrelationId == "" || r.Subject == core.AtOnce { // which may follow the request by itself
		return
	}
	e := effect{correlation: r.CorrelationId, kind: r.Kind, scope: r.Scope}
	place := core.Cursor{Revision: r.Revision, Ordinal: r.Ordinal}
	had, ok := c.effects[e]
	if ok && had != place {
		c.report.scope(ExactlyOnceProperty, at, r.Scope, "request %s took effect on %s at %v and again at %v", r.CorrelationId, r.Scope, had, place)
		return
	}
	c.effects[e] = place
}
