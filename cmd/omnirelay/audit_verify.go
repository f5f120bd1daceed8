package main

import (
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// errGaps is an audit trail that has gaps but is otherwise intact.
var errGaps = errors.New("the audit trail has gaps")

// verifier checks an audit trail page by page.
type verifier struct {
	first   uint64
	last    *core.Record
	count   int
	missing uint64
	gaps    []string
	dropped uint64 // records that the retention dropped before they were read
}

// add verifies the next records. The chain may restart only after records that the node reports as missing.
func (v *verifier) add(records []*controlpb.AuditRecord, trail *controlpb.AuditTrail) (err error) {
	for _, r := range records {
		previous := v.last
		if seq := r.GetSeq(); previous != nil && seq > previous.Seq+1 {
			if seq == trail.GetFirstSeq() {
				previous, v.dropped = nil, v.dropped+seq-v.last.Seq-1
			} else if trail.GetMissing() > 0 {
				previous, v.missing = nil, v.missing+seq-v.last.Seq-1
				v.gaps = append(v.gaps, fmt.Sprintf("%d to %d", v.last.Seq+1, seq-1))
			}
		}
		if v.last, err = verify(previous, []*controlpb.AuditRecord{r}); err != nil {
			return err
		}
		if v.count++; v.count == 1 {
			v.first = r.GetSeq()
		}
	}
	return nil
}

// gapsError returns an error if records were missing.
func (v *verifier) gapsError() error {
	if len(v.gaps) == 0 {
		return nil
	}
	return fmt.Errorf("%w: none of the %d records from %d to %d is altered, but %d are missing (%s); use --grpc-url to ask another node, or --after to start later",
		errGaps, v.count, v.first, v.last.Seq, v.missing, some(v.gaps))
}

// summary describes what was verified.
func (v *verifier) summary() string {
	if v.count == 0 {
		return "no records to verify"
	}
	text := fmt.Sprintf("verified %s, %d to %d: none is altered or missing", plural(v.count, "record"), v.first, v.last.Seq)
	if v.dropped > 0 {
		text += fmt.Sprintf(", except %d that the retention dropped meanwhile", v.dropped)
	}
	return fmt.Sprintf("%s; the last hash is %x", text, v.last.Hash)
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
