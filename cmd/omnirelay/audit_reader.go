package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// auditBatch is how many records one request asks for at most.
const auditBatch = 1000

// auditNode is the call that reads the audit trail.
type auditNode interface {
	ReadAudit(context.Context, *controlpb.ReadAuditRequest, ...grpc.CallOption) (*controlpb.ReadAuditResponse, error)
}

// auditReader pages through the audit trail.
type auditReader struct {
	node     auditNode
	filter   *controlpb.ReadAuditRequest // selects the records to show
	request  *controlpb.ReadAuditRequest // asks for the next page
	limit    int
	whole    bool            // verify all records, however few are shown
	verifier *verifier       // nil without --verify
	sessions map[uint64]bool // with --verify, those of the process in --member that were seen

	trail  *controlpb.AuditTrail // as of the latest answer
	newest uint64                // the newest record at the start, or a newer one that was read since
}

// newAuditReader finds out where the trail ends.
func newAuditReader(ctx context.Context, node auditNode, filter *controlpb.ReadAuditRequest, o *auditOptions) (*auditReader, error) {
	r := &auditReader{node: node, filter: filter, request: proto.CloneOf(filter), limit: int(o.limit)}
	answer, err := r.node.ReadAudit(ctx, &controlpb.ReadAuditRequest{Limit: proto.Uint32(1)})
	if err != nil {
		return nil, err
	}
	for _, record := range answer.GetRecords() {
		r.newest = record.GetSeq()
	}
	r.trail = answer.GetTrail()
	if !o.verify {
		return r, nil
	}
	r.verifier, r.sessions = &verifier{}, map[uint64]bool{}
	r.request = &controlpb.ReadAuditRequest{After: filter.After, Before: filter.Before, SkipMissing: r.request.GetSkipMissing()}
	if r.whole = !o.given("limit") && !o.follow; r.whole && filter.After == nil {
		r.request.After, r.request.SkipMissing = proto.Uint64(0), true
	}
	return r, nil
}

// read returns the records to show.
func (r *auditReader) read(ctx context.Context) (*controlpb.ReadAuditResponse, error) {
	if r.whole {
		return r.readWhole(ctx)
	}
	var records []*controlpb.AuditRecord
	more := true
	for more && len(records) < r.limit {
		page, further, err := r.next(ctx, min(r.limit-len(records), auditBatch))
		if err != nil {
			return nil, err
		}
		if more = further; r.request.After == nil {
			records = append(page, records...)
		} else {
			records = append(records, page...)
		}
	}
	records, err := r.check(records)
	answer := &controlpb.ReadAuditResponse{Records: records, Trail: r.trail}
	if more && r.request.After == nil {
		answer.NextBefore = r.request.Before
	} else if more {
		answer.NextAfter = r.request.After
	}
	return answer, err
}

// readWhole verifies all records up to the one that was the newest at the start. It keeps only those to show.
func (r *auditReader) readWhole(ctx context.Context) (*controlpb.ReadAuditResponse, error) {
	var shown []*controlpb.AuditRecord
	for end, more := r.newest, true; more && r.request.GetAfter() < end; {
		page, further, err := r.next(ctx, auditBatch)
		if err == nil {
			page, err = r.check(page)
		}
		if err != nil {
			return nil, err
		}
		if shown, more = append(shown, page...), further; r.filter.After == nil {
			shown = shown[max(0, len(shown)-r.limit):]
		} else {
			shown = shown[:min(len(shown), r.limit)]
		}
	}
	return &controlpb.ReadAuditResponse{Records: shown, Trail: r.trail}, nil
}

// next reads one page and moves past it. The page may be empty although more follow.
func (r *auditReader) next(ctx context.Context, limit int) (records []*controlpb.AuditRecord, more bool, err error) {
	r.request.Limit = proto.Uint32(uint32(limit)) //nolint:gosec // at most auditBatch
	answer, err := r.node.ReadAudit(ctx, r.request)
	if isRefusal(err, core.CodeTooOld) {
		return nil, false, &told{err, "", strings.Replace(err.Error(), "set skipMissing", "add --skip-missing", 1)}
	}
	if err != nil {
		return nil, false, err
	}
	records, r.trail = answer.GetRecords(), answer.GetTrail()
	reached := r.request.GetAfter()
	for _, record := range records {
		reached, r.newest = record.GetSeq(), max(r.newest, record.GetSeq())
	}
	switch {
	case answer.NextAfter != nil && answer.GetNextAfter() <= r.request.GetAfter(),
		answer.NextBefore != nil && r.request.Before != nil && answer.GetNextBefore() >= r.request.GetBefore():
		return nil, false, fmt.Errorf("the node's search of the audit trail does not advance past record %d; use --grpc-url to ask another node",
			answer.GetNextAfter()+answer.GetNextBefore())
	case r.request.After == nil:
		r.request.Before = answer.NextBefore
		return records, answer.NextBefore != nil, nil
	case answer.NextAfter != nil:
		r.request.After = answer.NextAfter
		return records, true, nil
	}
	r.request.After = new(max(reached, r.trail.GetLastSeq()))
	return records, false, nil
}

// turnForward makes the reader continue with the records that are newer than those it has read.
func (r *auditReader) turnForward() {
	if r.request.After == nil {
		r.request.After, r.request.Before = new(r.newest), nil
	}
}

// check verifies records if that is wanted, and returns those that the filter selects.
func (r *auditReader) check(records []*controlpb.AuditRecord) ([]*controlpb.AuditRecord, error) {
	if r.verifier != nil {
		if err := r.verifier.add(records, r.trail); err != nil {
			return nil, err
		}
	}
	f := r.filter
	differs := func(want, got string) bool { return want != "" && want != got }
	return slices.DeleteFunc(records, func(record *controlpb.AuditRecord) bool {
		at := record.GetOccurredAt().AsTime()
		return !r.isOfMember(record) || f.GetScope() != "" && !core.MatchScope(f.GetScope(), record.GetScope()) ||
			differs(f.GetCorrelationId(), record.GetCorrelationId()) ||
			f.Since != nil && at.Before(f.GetSince().AsTime()) || f.Until != nil && !at.Before(f.GetUntil().AsTime())
	}), nil
}

// isOfMember reports whether --member selects a record. With --verify the node does not filter, so an eviction, which
// holds only a session, is recognized by an earlier record of that session.
func (r *auditReader) isOfMember(record *controlpb.AuditRecord) bool {
	switch member, process := splitTarget(r.filter.GetMemberId()); {
	case member != "" && member != record.GetMemberId():
		return false
	case process == "":
		return true
	case process != record.GetProcess():
		return r.sessions[record.GetSession()]
	}
	if r.verifier != nil && record.GetSession() != 0 {
		r.sessions[record.GetSession()] = true
	}
	return true
}
