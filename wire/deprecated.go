package wire

import (
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file keeps the request fields and the names of release 0.1 working.

// givenUpOf returns the leaderships that r releases, from either given_up or scope and fence_token.
//
//nolint:staticcheck // serves the deprecated fields
func givenUpOf(r *controlpb.ResignRequest) ([]*controlpb.Claim, error) {
	if r.GetScope() == "" && r.GetFenceToken() == 0 {
		return r.GetGivenUp(), nil
	}
	if len(r.GetGivenUp()) > 0 {
		return nil, core.Invalid("scope", "cannot be combined with givenUp; list every scope in givenUp")
	}
	if r.GetFenceToken() == 0 {
		return nil, core.Invalid("fenceToken", "is missing; send the fencing token of the leadership that you resign from")
	}
	return []*controlpb.Claim{{Scope: r.GetScope(), FenceToken: r.GetFenceToken()}},
		cmp.Or(checkNumber("fenceToken", r.GetFenceToken()), core.ParseScopeID(r.GetScope()))
}

// checkViewRevision checks the view_revision of a keepalive.
//
//nolint:staticcheck // serves the deprecated field
func checkViewRevision(k *controlpb.KeepAliveRequest) error {
	if k.GetViewRevision() != 0 && k.GetViewPosition() != 0 {
		return core.Invalid("viewRevision", "cannot be combined with viewPosition; send only viewPosition")
	}
	return checkNumber("viewRevision", k.GetViewRevision())
}

// MaxRequestBytes was the size limit of one request between nodes.
//
// Deprecated: Nodes no longer use this limit. See [MaxMessageBytes].
const MaxRequestBytes = 2 << 20

// FieldError is the error that the conversions return for an invalid field.
//
// Deprecated: Use [core.Error].
type FieldError = core.Error

// SelectorOf converts a selector. It reports a nil selector as an error in the named field.
//
// Deprecated: Convert the whole request, for example with [StandCommand].
func SelectorOf(field string, s *controlpb.Selector) (*logpb.Selector, error) {
	return selectorOf(field, s)
}

// EventOfRenewal returns the RENEWED event for a leadership that now ends at expires.
//
// Deprecated: Use [EventOf].
func EventOfRenewal(t core.Token, now, expires time.Time) Event {
	e := EventOf(registry.StreamItem{Kind: core.EventRenewed, Token: &t}, now)
	e.Token.ExpiresAt = expires.UTC()
	return e
}

// LeadersResponse is the JSON response of GET /control/leaders.
//
// Deprecated: Use [controlpb.ListLeadersResponse] with protojson.
type LeadersResponse struct {
	GeneratedAt time.Time `json:"generatedAt"`
	Revision    uint64    `json:"revision"`
	Tokens      []Token   `json:"tokens"`
	LastFence   uint64    `json:"lastFence"`
}

// LeadersOf converts the leaderships at a revision. If expires is not nil, it gives the end of each.
//
// Deprecated: Use [TokenOf].
func LeadersOf(revision uint64, tokens []core.Token, now time.Time, expires func(core.Token) time.Time) LeadersResponse {
	r := LeadersResponse{GeneratedAt: now.UTC(), Revision: revision, Tokens: make([]Token, len(tokens))}
	for i, t := range tokens {
		if r.Tokens[i] = TokenOf(t); expires != nil {
			r.Tokens[i].ExpiresAt = expires(t).UTC()
		}
	}
	return r
}

// Proto converts r for the gRPC API.
func (r LeadersResponse) Proto() *controlpb.ListLeadersResponse {
	p := &controlpb.ListLeadersResponse{GeneratedAt: timestamp(r.GeneratedAt), Revision: r.Revision, LastFence: r.LastFence}
	for i := range r.Tokens {
		p.Tokens = append(p.Tokens, r.Tokens[i].Proto())
	}
	return p
}

// AuditResponse is the JSON response of GET /control/audit.
//
// Deprecated: Use [controlpb.ReadAuditResponse] with protojson.
type AuditResponse struct {
	Records []AuditRecord `json:"records"`
}

// Proto converts r for the gRPC API.
func (r AuditResponse) Proto() *controlpb.ReadAuditResponse {
	p := &controlpb.ReadAuditResponse{}
	for i := range r.Records {
		p.Records = append(p.Records, r.Records[i].Proto())
	}
	return p
}

// AuditRecord is one record of an [AuditResponse].
//
// Deprecated: Use [controlpb.AuditRecord], which also has the address that the hash covers.
type AuditRecord struct {
	Seq           uint64            `json:"seq"`
	Revision      uint64            `json:"revision"`
	Ordinal       uint32            `json:"ordinal"`
	Kind          string            `json:"kind"`
	Scope         string            `json:"scope"`
	ScopeKind     string            `json:"scopeKind"`
	Labels        map[string]string `json:"labels"`
	MemberID      string            `json:"memberId"`
	Session       uint64            `json:"session"`
	Term          uint64            `json:"term"`
	FenceToken    uint64            `json:"fenceToken"`
	Reason        string            `json:"reason"`
	CorrelationID string            `json:"correlationId"`
	Actor         string            `json:"actor"`
	OccurredAt    time.Time         `json:"occurredAt"`
	IssuedAt      time.Time         `json:"issuedAt,omitzero"`
	PreviousHash  string            `json:"previousHash"`
	Hash          string            `json:"hash"`
	Why           string            `json:"why"`
	Subject       string            `json:"subject"`
}

// AuditRecordOf converts an audit record.
//
// Deprecated: Use [AuditRecordProto].
func AuditRecordOf(r *core.Record) AuditRecord {
	p := AuditRecordProto(r)
	a := AuditRecord{
		Seq: p.Seq, Revision: p.Revision, Ordinal: p.Ordinal, Kind: p.Kind, Scope: p.Scope, ScopeKind: p.ScopeKind, Labels: p.Labels,
		MemberID: p.MemberId, Session: p.Session, Term: p.Term, FenceToken: p.FenceToken, Reason: p.Reason, CorrelationID: p.CorrelationId,
		Actor: p.Actor, OccurredAt: p.OccurredAt.AsTime(), PreviousHash: p.PreviousHash, Hash: p.Hash, Why: p.Why, Subject: p.Subject,
	}
	if p.IssuedAt != nil {
		a.IssuedAt = p.IssuedAt.AsTime()
	}
	return a
}

// Proto converts a for the gRPC API.
func (a *AuditRecord) Proto() *controlpb.AuditRecord {
	return &controlpb.AuditRecord{
		Seq: a.Seq, Revision: a.Revision, Ordinal: a.Ordinal, Kind: a.Kind, Scope: a.Scope, ScopeKind: a.ScopeKind, Labels: a.Labels,
		MemberId: a.MemberID, Session: a.Session, Term: a.Term, FenceToken: a.FenceToken, Reason: a.Reason, CorrelationId: a.CorrelationID,
		Actor: a.Actor, OccurredAt: timestamp(a.OccurredAt), IssuedAt: timestamp(a.IssuedAt), PreviousHash: a.PreviousHash, Hash: a.Hash,
		Why: a.Why, Subject: a.Subject,
	}
}
