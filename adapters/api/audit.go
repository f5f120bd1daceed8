package api

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The default and the maximum number of records that ReadAudit returns.
const (
	DefaultAuditRecords = 100
	MaxAuditRecords     = 1000
)

// ReadAudit returns records of the audit trail, oldest first.
func (s *Server) ReadAudit(ctx context.Context, r *controlpb.ReadAuditRequest) (*controlpb.ReadAuditResponse, error) {
	err := s.prepareRead(ctx, r.GetScope(), false)
	if err != nil {
		return nil, err
	}
	limit := DefaultAuditRecords
	if r.Limit != nil {
		limit = int(r.GetLimit())
	}
	if limit < 1 || limit > MaxAuditRecords {
		return nil, core.Invalid("limit", "invalid limit %d; want 1 to %d", limit, MaxAuditRecords)
	}
	var records []*core.Record
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		switch err = st.Doubt(); {
		case err != nil:
		case r.After != nil:
			records, err = following(g.History(), r.GetAfter(), r.GetScope(), limit, maxResponse(ctx))
		default:
			records = newest(g.History(), r.GetScope(), limit, maxResponse(ctx))
		}
	})
	if err != nil {
		return nil, err
	}
	answer := &controlpb.ReadAuditResponse{}
	for _, r := range records {
		answer.Records = append(answer.Records, wire.AuditRecordProto(r))
	}
	return answer, nil
}

// following copies the records, since the history moves on behind the lock.
func following(h *registry.History, after uint64, scope string, limit, maxBytes int) ([]*core.Record, error) {
	all, kept := h.AfterSeq(after, h.Len())
	if !kept {
		return nil, &core.Error{Code: core.CodeTooOld, Field: "after", Message: fmt.Sprintf(
			"records up to %d are no longer kept in memory; the oldest is %d", after, h.First().GetSeq())}
	}
	var records []*core.Record
	size := 0
	for _, r := range all {
		if scope != "" && r.Scope != scope {
			continue
		}
		if size += sizeOf(r); len(records) == limit || size > maxBytes {
			break
		}
		records = append(records, r)
	}
	return records, nil
}

// newest copies the last records, oldest of them first.
func newest(h *registry.History, scope string, limit, maxBytes int) []*core.Record {
	all := h.Records()
	records := make([]*core.Record, limit)
	n, size := limit, 0
	for i := len(all) - 1; i >= 0 && n > 0; i-- {
		if scope != "" && all[i].Scope != scope {
			continue
		}
		if size += sizeOf(all[i]); size > maxBytes {
			break
		}
		n--
		records[n] = all[i]
	}
	return records[n:]
}

// sizeOf is an upper estimate of the size of a record in a response, where its hashes and kind are text.
func sizeOf(r *core.Record) int { return proto.Size(r) + 160 }
