package service

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The default and the maximum number of records that ReadAudit returns.
const (
	defaultAuditRecords = 100
	MaxAuditRecords     = 1000
)

const (
	// maxGaps is how many gaps a response lists.
	maxGaps = 100
	// auditOverheadBytes is room in a response for everything but its records.
	auditOverheadBytes = 4 << 10
)

// ReadAudit returns records of the audit trail, oldest first.
func (s *Server) ReadAudit(ctx context.Context, r *controlpb.ReadAuditRequest) (*controlpb.ReadAuditResponse, error) {
	q, err := AuditQuery(r)
	if err != nil {
		return nil, err
	}
	page, extent, err := s.searchProcess(ctx, q)
	if err == nil && !q.Descending && !r.GetSkipMissing() {
		page, err = untilMissing(q, page, extent)
	}
	if err == nil {
		err = bulk.Acquire(ctx, bulk.Lists)
	}
	if err != nil {
		return nil, err
	}
	page = fitted(page, maxResponse(ctx)-auditOverheadBytes)

	answer := &controlpb.ReadAuditResponse{Trail: trailProto(extent, q)}
	for _, record := range page.Records {
		shown := wire.AuditRecordProto(record)
		shown.Process = cmp.Or(q.Process, shown.Process) // the record may hold only its session
		answer.Records = append(answer.Records, shown)
	}
	if q.Descending {
		slices.Reverse(answer.Records)
	}
	switch {
	case page.StoppedAt == 0:
	case q.Descending:
		answer.NextBefore = &page.StoppedAt
	default:
		answer.NextAfter = &page.StoppedAt
	}
	return answer, nil
}

// AuditQuery validates a request.
func AuditQuery(r *controlpb.ReadAuditRequest) (q auditquery.Query, err error) {
	q = auditquery.Query{
		After: r.GetAfter(), Before: math.MaxUint64, Descending: r.After == nil, Limit: defaultAuditRecords,
		Scope: r.GetScope(), CorrelationID: r.GetCorrelationId(),
	}
	if q.Scope != "" {
		if err := core.CheckScopePattern(q.Scope); err != nil {
			return q, err
		}
	}
	if q.Member, q.Process, err = auditquery.ParseMember("memberId", r.GetMemberId()); err != nil {
		return q, err
	}
	if results := r.GetRunResults(); results != "" {
		q.RunResults = strings.SplitN(results, ",", 3)
	}
	for _, result := range q.RunResults {
		if result != core.RunSucceeded && result != core.RunFailed && result != core.RunInterrupted {
			return q, core.Invalid("runResults", "unknown result %.40q; use succeeded, failed or interrupted, each at most once", result)
		}
	}
	if r.Before != nil {
		q.Before = r.GetBefore()
	}
	if r.Limit != nil {
		if r.GetLimit() < 1 || r.GetLimit() > MaxAuditRecords {
			return q, core.Invalid("limit", "invalid limit %d; want 1 to %d", r.GetLimit(), MaxAuditRecords)
		}
		q.Limit = int(r.GetLimit())
	}
	if q.SinceNs, err = wallNs("since", r.GetSince(), math.MinInt64); err != nil {
		return q, err
	}
	if q.UntilNs, err = wallNs("until", r.GetUntil(), math.MaxInt64); err != nil {
		return q, err
	}
	if r.Since != nil && r.Until != nil && r.GetUntil().AsTime().Before(r.GetSince().AsTime()) {
		return q, core.Invalid("until", "%s is earlier than since; swap the two times", r.GetUntil().AsTime().Format(time.RFC3339Nano))
	}
	return q, core.CheckText("correlationId", q.CorrelationID, core.MaxCorrelationID)
}

// wallNs converts t to Unix nanoseconds. Times outside the years 1678 to 2262 become the nearest value that fits.
func wallNs(field string, t *timestamppb.Timestamp, ifAbsent int64) (int64, error) {
	if t == nil {
		return ifAbsent, nil
	}
	if !t.IsValid() {
		return 0, core.Invalid(field, "invalid time (%d s, %d ns); want one in the years 1 to 9999", t.GetSeconds(), t.GetNanos())
	}
	return int64(t.AsTime().Sub(time.Unix(0, 0))), nil // Sub saturates
}

// untilMissing ends an ascending page before the first missing record, and refuses a query that would begin with one.
// A caller that pages with after therefore cannot lose records without noticing.
func untilMissing(q auditquery.Query, page auditquery.Page, e auditquery.Extent) (auditquery.Page, error) {
	if q.After >= e.Last || q.After+1 >= q.Before {
		return page, nil
	}
	tooOld := func(format string, args ...any) error {
		refused := core.Refuse(core.CodeTooOld, format, args...)
		refused.Field = "after"
		return refused
	}
	if q.After+1 < e.First {
		return page, tooOld("records up to %d are no longer kept; the oldest is %d; set skipMissing to start there", e.First-1, e.First)
	}
	i := slices.IndexFunc(e.Gaps, func(g auditquery.Gap) bool { return g.Last > q.After })
	if i < 0 || e.Gaps[i].First >= q.Before || page.StoppedAt != 0 && page.StoppedAt < e.Gaps[i].First {
		return page, nil
	}
	gap := e.Gaps[i]
	page.Records = slices.DeleteFunc(page.Records, func(r *core.Record) bool { return r.Seq >= gap.First })
	if len(page.Records) == 0 { // clients that do not know nextAfter would take an empty page for the end
		return page, tooOld("records %d to %d are missing on this node; ask another node, or set skipMissing to continue after them", gap.First, gap.Last)
	}
	page.StoppedAt = gap.First - 1
	return page, nil
}

// fitted shortens a page to about maxBytes. It keeps at least one record.
func fitted(page auditquery.Page, maxBytes int) auditquery.Page {
	size := 0
	for i, r := range page.Records {
		if size += sizeOf(r); size > maxBytes && i > 0 {
			return auditquery.Page{Records: page.Records[:i], StoppedAt: page.Records[i-1].Seq}
		}
	}
	return page
}

// sizeOf is an upper estimate of the size of a record in a response, where its hashes and kind are text.
func sizeOf(r *core.Record) int { return proto.Size(r) + 160 }

// trailProto describes the trail. Of too many gaps, it lists those around the point where q starts.
func trailProto(e auditquery.Extent, q auditquery.Query) *controlpb.AuditTrail {
	if e.First > e.Last {
		return &controlpb.AuditTrail{}
	}
	trail := &controlpb.AuditTrail{FirstSeq: e.First, FirstOccurredAt: timestamppb.New(time.Unix(0, e.FirstWallNs)), LastSeq: e.Last}
	from := 0
	for i, g := range e.Gaps {
		trail.Missing += g.Last - g.First + 1
		if q.Descending && g.First < q.Before {
			from = i + 1 - maxGaps
		} else if !q.Descending && g.Last <= q.After {
			from = i + 1
		}
	}
	from = max(0, min(from, len(e.Gaps)-maxGaps))
	for _, g := range e.Gaps[from:min(from+maxGaps, len(e.Gaps))] {
		trail.Gaps = append(trail.Gaps, &controlpb.AuditGap{FirstSeq: g.First, LastSeq: g.Last})
	}
	return trail
}
