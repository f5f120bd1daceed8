package wire

import (
	"encoding/hex"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// AuditRecordProto converts an audit record, including its hashes, for the public API.
func AuditRecordProto(r *core.Record) *controlpb.AuditRecord {
	d := core.DetailsOf(r)
	a := &controlpb.AuditRecord{
		Seq: r.Seq, Revision: r.Revision, Ordinal: r.Ordinal, Kind: core.EventKind(r.Kind).String(),
		Scope: r.Scope, ScopeKind: r.ScopeKind, Labels: labels(r.Labels), MemberId: r.MemberId,
		Session: r.Session, Term: r.Term, FenceToken: r.Fence, Reason: r.Reason,
		CorrelationId: r.CorrelationId, Actor: r.Actor, OccurredAt: timestamp(wallTime(r.WallNs)),
		PreviousHash: hex.EncodeToString(r.PrevHash), Hash: hex.EncodeToString(r.Hash),
		Why: r.Why, Subject: r.Subject, Address: r.Address,
		Process: core.ProcessOf(r), CoordinatorScope: d.CoordinatorScope, CoordinatorFence: d.CoordinatorFence, WonBy: string(d.Basis),
		Run: endedRun(r, d),
	}
	if r.IssuedWallNs != 0 {
		a.IssuedAt = timestamp(wallTime(r.IssuedWallNs))
	}
	return a
}

// ScopeProto converts a declared scope for the public API.
func ScopeProto(s registry.ScopeStatus) *controlpb.Scope {
	p := &controlpb.Scope{
		Id: s.Spec.GetId(), Kind: s.Spec.GetKind(), Labels: labels(s.Spec.GetLabels()), PreferredMember: s.Spec.GetPreferredMember(),
		Failover: controlpb.Failover_FAILOVER_LEASE, HandOver: handOverProto(s.Ask), Retiring: s.Retiring, Idle: s.Idle,
		Zones: zonesProto(s.Spec.GetPlacement()),
	}
	if s.Spec.GetFailover() == logpb.ScopeSpec_FAILOVER_FAST {
		p.Failover = controlpb.Failover_FAILOVER_FAST
	}
	if s.Led {
		token := TokenOf(s.Leader)
		p.Leader = token.Proto()
	} else {
		p.Vacancy = &controlpb.Vacancy{Since: timestamp(wallTime(s.VacantSinceWall)), Reason: s.Vacancy.Reason, MemberId: s.Vacancy.MemberID}
		if s.Vacancy.Wait > 0 {
			p.Vacancy.Wait = durationpb.New(s.Vacancy.Wait)
		}
	}
	return p
}

// SessionProto converts a live session for the public API. The argument leads lists the scopes that it leads.
func SessionProto(s registry.SessionStatus, leads []string) *controlpb.Session {
	p := &controlpb.Session{
		Id: uint64(s.ID), MemberId: s.MemberID, Labels: labels(s.Labels), Weight: s.Weight,
		TtlMs: uint64(s.TTL / time.Millisecond), Leads: slices.Clone(leads), Silent: s.Noted, Process: s.Process, Address: s.Address,
	}
	for _, w := range s.Stands {
		p.Stands = append(p.Stands, wishProto(w))
	}
	return p
}
