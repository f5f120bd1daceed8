package harness

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Told is what one reader of the event stream was told, over all its connections.
type Told []wire.Event

// cursorOf is the place behind an event.
func cursorOf(e wire.Event) core.Cursor {
	return core.Cursor{Revision: e.Revision, Ordinal: e.Ordinal}
}

// Cursor is the place behind the last event.
func (d Told) Cursor() core.Cursor {
	if len(d) == 0 {
		return core.Cursor{}
	}
	return cursorOf(d[len(d)-1])
}

// Verify checks what was told against the audit trail: one snapshot with the
// leaders of its revision, then every record after it once and in order. A resync
// or a second snapshot is an error: it would stand for events that were missed.
func (d Told) Verify(trail Trail) error {
	snapshot := Leaders{ByScope: map[string]wire.Token{}}
	for i, e := range d {
		switch {
		case e.Kind == core.EventSnapshot.String():
			snapshot.ByScope[e.Scope] = *e.Token
		case e.Kind == core.EventObserved.String() && e.Reason == core.ReasonSnapshotEnd:
			if err := snapshot.SameTokens(trail.leadersAt(cursorOf(e))); err != nil {
				return fmt.Errorf("the snapshot at %v against the audit trail: %w", cursorOf(e), err)
			}
			return sameEvents(d[i+1:], trail.After(cursorOf(e)))
		default:
			return fmt.Errorf("event %d is %s %s, within a snapshot", i, e.Kind, e.Reason)
		}
	}
	return fmt.Errorf("%d events were told and no snapshot ended", len(d))
}

func sameEvents(events Told, trail Trail) error {
	for i, e := range events {
		if i == len(trail) {
			return fmt.Errorf("%d events arrived after the snapshot, the audit trail has %d; the first too many is %s at %v",
				len(events), len(trail), e.Kind, cursorOf(e))
		}
		if err := sameEvent(e, trail[i]); err != nil {
			return fmt.Errorf("event %d after the snapshot: %w", i+1, err)
		}
	}
	if len(events) < len(trail) {
		return fmt.Errorf("%d events arrived after the snapshot, the audit trail has %d; the first missing is record %d", len(events), len(trail), trail[len(events)].Seq)
	}
	return nil
}

func sameEvent(e wire.Event, r *controlpb.AuditRecord) error {
	fence := uint64(0)
	if e.Token != nil {
		fence = e.Token.FenceToken
	}
	if cursorOf(e) != (core.Cursor{Revision: r.Revision, Ordinal: r.Ordinal}) || e.Kind != r.Kind || e.Scope != r.Scope || e.LeaderID != r.MemberId ||
		fence != r.FenceToken || e.CorrelationID != r.CorrelationId || !e.OccurredAt.Equal(r.OccurredAt.AsTime()) {
		return fmt.Errorf("%v %s of %s by %s with fence %d (%s), the audit trail has %d.%d %s of %s by %s with fence %d (%s)", cursorOf(e), e.Kind, e.Scope,
			e.LeaderID, fence, e.CorrelationID, r.Revision, r.Ordinal, r.Kind, r.Scope, r.MemberId, r.FenceToken, r.CorrelationId)
	}
	return nil
}
