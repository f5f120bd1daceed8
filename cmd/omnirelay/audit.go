package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// auditBatch is how many records one request asks for at most.
const auditBatch = 1000

// audit shows records of the audit trail.
func (a *asker) audit(ctx context.Context) error {
	if a.following {
		return a.followAudit(ctx)
	}
	records, err := a.readAudit(ctx)
	if err == nil && a.verify {
		_, err = verify(nil, records)
	}
	if err != nil {
		return err
	}
	if n := len(records); a.verify && n > 0 {
		defer a.note("verified %s, %d to %d: none is altered or missing; the last hash is %s",
			plural(n, "record"), records[0].GetSeq(), records[n-1].GetSeq(), records[n-1].GetHash())
	} else if a.verify {
		defer a.note("no records to verify")
	}
	return a.showList(a.auditList(records))
}

const auditHeads = "SEQ TIME KIND ABOUT MEMBER TERM FENCE REASON ACTOR WHY | CORRELATION SESSION REVISION HASH"

// auditList lists the records that --scope selects.
func (a *asker) auditList(records []*controlpb.AuditRecord) *list {
	shown := &controlpb.ReadAuditResponse{}
	l := &list{answer: shown, heads: auditHeads}
	for _, r := range records {
		if a.scope == "" || r.GetScope() == a.scope {
			shown.Records = append(shown.Records, r)
			l.add(r.GetSeq(), r.GetOccurredAt(), state(r.GetKind()), cmp.Or(r.GetScope(), r.GetSubject()), r.GetMemberId(), r.GetTerm(), r.GetFenceToken(),
				r.GetReason(), r.GetActor(), r.GetWhy(), r.GetCorrelationId(), r.GetSession(), r.GetRevision(), fmt.Sprintf("%.12s", r.GetHash()))
		}
	}
	return l
}

// readAudit reads the records after --after, or the newest. To be verified all are asked for: the chain
// goes through those of other scopes.
func (a *asker) readAudit(ctx context.Context) (records []*controlpb.AuditRecord, _ error) {
	if a.limit < 1 || a.limit > 100_000 {
		return nil, fmt.Errorf("--limit %d: must be 1 to 100000", a.limit)
	}
	request := &controlpb.ReadAuditRequest{}
	if !a.verify {
		request.Scope = a.scope
	}
	if a.after >= 0 {
		request.After = proto.Uint64(uint64(a.after))
	}
	for {
		request.Limit = proto.Uint32(min(a.limit-uint32(len(records)), auditBatch))
		answer, err := a.ReadAudit(ctx, request)
		records = append(records, answer.GetRecords()...)
		if a.after < 0 || len(answer.GetRecords()) == 0 || len(records) >= int(a.limit) {
			return records, err
		}
		request.After = &records[len(records)-1].Seq
	}
}

// errChain is an audit trail that is not what was recorded.
var errChain = errors.New("the audit trail has been tampered with, or is damaged")

// verify recomputes the hashes of records and checks that they form a chain, which continues from previous
// unless that is nil. It returns the last record of the chain.
func verify(previous *core.Record, records []*controlpb.AuditRecord) (last *core.Record, _ error) {
	last = previous
	var chain []*core.Record
	for _, r := range records {
		record, err := recordOf(r)
		if err != nil {
			return nil, err
		}
		chain, last = append(chain, record), record
	}
	if err := registry.VerifyChain(previous, chain); err != nil {
		return nil, fmt.Errorf("%w: %w; use --grpc-url to compare it with another node's", errChain, err)
	}
	return last, nil
}

// kindNumbers are those of all kinds of events.
var kindNumbers = func() map[string]uint32 {
	numbers := map[string]uint32{}
	for k := range uint32(64) { // more than there are: others are named by their number
		numbers[core.EventKind(k).String()] = k
	}
	return numbers
}()

// recordOf is the record as it was hashed.
func recordOf(a *controlpb.AuditRecord) (*core.Record, error) {
	kind, known := kindNumbers[a.GetKind()]
	if !known {
		return nil, fmt.Errorf("cannot verify record %d: this omnirelay does not know the kind %s; use the same version as the node", a.GetSeq(), a.GetKind())
	}
	previous, err1 := hex.DecodeString(a.GetPreviousHash())
	hash, err2 := hex.DecodeString(a.GetHash())
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("%w: record %d has an invalid hash: %w", errChain, a.GetSeq(), err)
	}
	r := &core.Record{Seq: a.GetSeq(), Revision: a.GetRevision(), Ordinal: a.GetOrdinal(), Kind: kind, Scope: a.GetScope(), ScopeKind: a.GetScopeKind(), Labels: a.GetLabels(),
		MemberId: a.GetMemberId(), Session: a.GetSession(), Term: a.GetTerm(), Fence: a.GetFenceToken(), Reason: a.GetReason(), CorrelationId: a.GetCorrelationId(),
		Actor: a.GetActor(), WallNs: a.GetOccurredAt().AsTime().UnixNano(), PrevHash: previous, Hash: hash, Why: a.GetWhy(), Subject: a.GetSubject(), Address: a.GetAddress()}
	if a.GetIssuedAt() != nil {
		r.IssuedWallNs = a.GetIssuedAt().AsTime().UnixNano()
	}
	return r, nil
}
