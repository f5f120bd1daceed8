package explain

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The ways in which a leadership ends. They are part of the API.
const (
	endingLasts      = "lasts"
	endingUnknown    = "unknown"
	endingResigned   = "resigned"
	endingHandedOver = "handed-over"
	endingEvicted    = "evicted"
	endingExpired    = "expired"
	endingExited     = "exited"
	endingRetired    = "retired"
	endingReset      = "reset"
)

// ending is the end of a leadership. Its own record does not tell an eviction from an orderly handover.
type ending struct {
	record  *core.Record
	request *core.Record // the handover request that was pending then; nil if there was none, or it is no longer kept
}

func (n ending) evicted() bool { return n.request.GetSubject() == core.AtOnce }

// kind returns one of the fixed strings.
func (n ending) kind() string {
	switch r := n.record; {
	case r.Reason == core.ReasonMoved:
		return endingReset
	case r.Reason == core.AskRetire, r.Reason == core.ReasonScopeRetired, n.request.GetReason() == core.AskRetire:
		return endingRetired
	case n.evicted():
		return endingEvicted
	case r.Reason == core.ReasonExited:
		return endingExited
	case core.EventKind(r.Kind) == core.EventExpired:
		return endingExpired
	case n.request == nil && (r.Reason == core.ReasonResigned || r.Reason == core.ReasonSessionEnded):
		return endingResigned
	}
	return endingHandedOver
}

// cause returns a clause in which "it" is the leader.
func (n ending) cause() string {
	r := n.record
	own := cmp.Or(losses[r.Reason], "of "+r.Reason)
	switch {
	case n.evicted() && r.Reason == core.AskTransfer:
		return "it was evicted"
	case n.evicted() && r.Reason == n.request.Reason:
		return own + ", and it was evicted"
	case n.evicted():
		return "it was evicted, and then " + own
	case n.request != nil && r.Reason == core.ReasonSessionEnded:
		return fmt.Sprintf("%s during a handover (%s)", own, n.request.Reason)
	}
	return own
}

// why returns the reason that an operator gave. A leader that expires after its eviction has it only in the request.
func (n ending) why() string {
	if n.evicted() {
		return cmp.Or(n.record.Why, n.request.Why)
	}
	return n.record.Why
}

// requestBefore returns the request that was pending when a record ended a leadership, or nil.
func (t *scopeTrail) requestBefore(ctx context.Context, end *core.Record) (*core.Record, error) {
	back := auditquery.Query{Scope: t.scope, Before: end.Seq, SinceNs: math.MinInt64, UntilNs: math.MaxInt64, Descending: true}
	r, err := t.first(ctx, back, func(r *core.Record) bool {
		kind := core.EventKind(r.Kind)
		return kind == core.EventDrainRequested || kind == core.EventDrainCancelled || isTurningPoint(r)
	})
	if core.EventKind(r.GetKind()) != core.EventDrainRequested || r.Fence != end.Fence {
		r = nil
	}
	return r, err
}

// previous returns the end of the leadership before the explained time. It is empty if there was none, or it is not known.
func (e *explanation) previous() ending {
	if r, _ := e.vacancy(); core.EventKind(r.GetKind()).EndsLeadership() {
		return ending{r, e.previousRequest}
	}
	return ending{}
}

// sequel is what followed the explained time.
type sequel struct {
	end    ending      // of the leadership of that time; its record is nil if that lasts, or is not known
	next   *core.Token // the next leader; nil if there is none, or it is not known
	noNext bool        // it is known that there is none
}

// lasts reports whether the leadership of the explained time is the current one.
func (e *explanation) lasts() bool {
	return e.leader != nil && e.status.Led && e.status.Leader.Fence == e.leader.Fence
}

// readEndings reads how the previous leadership ended and, for a time in the past, what followed that time.
func (e *explanation) readEndings(ctx context.Context, t *scopeTrail) (err error) {
	if r := e.previous().record; r != nil {
		if e.previousRequest, err = t.requestBefore(ctx, r); err != nil {
			return err
		}
	}
	if e.present || e.lasts() || e.leaderUnknown() {
		return nil
	}
	from := e.past.latest
	if e.leader != nil {
		from, err = t.turnAfter(ctx, from)
		if err != nil || !core.EventKind(from.GetKind()).EndsLeadership() || from.Fence != e.leader.Fence {
			return err
		}
		e.sequel.end.record = from
		if e.sequel.end.request, err = t.requestBefore(ctx, from); err != nil {
			return err
		}
	}
	r, err := t.turnAfter(ctx, from)
	if r == nil {
		e.sequel.noNext = !e.status.Led && t.pages < maxTrailPages && !t.lacksRecords(from.GetSeq(), math.MaxUint64)
	} else if core.EventKind(r.Kind) == core.EventElected && (!t.lacksRecords(from.GetSeq(), r.Seq) || r.Term == from.GetTerm()+1) {
		e.sequel.next = tokenIn(r)
	}
	return err
}

// turnAfter returns the first record after r that begins or ends a leadership. If r is nil, it starts at the explained time.
func (t *scopeTrail) turnAfter(ctx context.Context, r *core.Record) (*core.Record, error) {
	ahead := auditquery.Query{Scope: t.scope, After: r.GetSeq(), Before: t.lastSeq + 1, SinceNs: math.MinInt64, UntilNs: math.MaxInt64}
	if r == nil {
		ahead.SinceNs = t.untilNs
	}
	return t.first(ctx, ahead, func(r *core.Record) bool {
		return core.EventKind(r.Kind) == core.EventElected || core.EventKind(r.Kind).EndsLeadership()
	})
}

// lacksRecords reports whether the trail has a gap between two sequence numbers.
func (t *scopeTrail) lacksRecords(after, before uint64) bool {
	return slices.ContainsFunc(t.extent.Gaps, func(g auditquery.Gap) bool { return g.Last > after && g.First < before })
}

func (e *explanation) howItEnded() string {
	switch r := e.sequel.end.record; {
	case e.present || e.leader == nil:
		return ""
	case e.lasts():
		return "That leadership still lasts."
	case r == nil:
		return "That leadership has ended, but this node's audit trail does not say how."
	case r.Reason == core.ReasonMoved && copiedTrails[r.Actor] != "":
		return fmt.Sprintf("That leadership ended at an unknown time after %s, because the audit trail was %s.", timeText(r.WallNs), copiedTrails[r.Actor])
	default:
		return fmt.Sprintf("That leadership ended at %s because %s.", timeText(r.WallNs), e.endText(e.sequel.end))
	}
}

func (e *explanation) whoFollowed() string {
	switch t := e.sequel.next; {
	case t != nil:
		return fmt.Sprintf("The next leader, %s, was elected at %s, with fencing token %d.", leaderName(t), timeText(t.IssuedAtWall), t.Fence)
	case e.sequel.noNext:
		return "The scope has had no leader since then."
	case e.sequel.end.record != nil:
		return "This node's audit trail does not say who led next."
	}
	return ""
}

// addEndings adds what [explanation.readEndings] found to a response.
func (e *explanation) addEndings(p *controlpb.ExplainScopeResponse) {
	if end := e.previous(); end.record != nil {
		p.Previous, p.PreviousEnding = wire.AuditRecordProto(end.record), end.kind()
	}
	switch end := e.sequel.end; {
	case e.lasts():
		p.Ending = endingLasts
	case end.record != nil:
		p.Ending, p.End = end.kind(), wire.AuditRecordProto(end.record)
	case e.leader != nil:
		p.Ending, p.Incomplete = endingUnknown, true
	}
	if e.sequel.next != nil {
		token := wire.TokenOf(*e.sequel.next)
		p.NextLeader = token.Proto()
	}
}
