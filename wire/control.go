package wire

import (
	"maps"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/registry"
)

// The JSON of the HTTP API. Times are RFC 3339 in UTC; term, fenceToken and revision are
// numbers below 2^53, which JSON clients read exactly.

// Token is the public view of a leadership.
type Token struct {
	Scope      string    `json:"scope"`
	ScopeKind  string    `json:"scopeKind"`
	LeaderID   string    `json:"leaderId"`
	Term       uint64    `json:"term"`
	FenceToken uint64    `json:"fenceToken"`
	IssuedAt   time.Time `json:"issuedAt"`
	// ExpiresAt is when the leadership ends unless it is renewed before. It is advisory.
	ExpiresAt time.Time         `json:"expiresAt,omitzero"`
	Labels    map[string]string `json:"labels"`
	Address   string            `json:"address"` // host:port of the leader; empty: it has published none
}

// Event is one event of a leadership stream.
type Event struct {
	Kind          string    `json:"kind"` // short name of the enum's value, such as ELECTED
	Scope         string    `json:"scope"`
	LeaderID      string    `json:"leaderId"`
	Token         *Token    `json:"token,omitempty"` // nil: the event is not about a leadership
	Reason        string    `json:"reason"`
	CorrelationID string    `json:"correlationId"`       // empty: no command caused it, as for a snapshot
	OccurredAt    time.Time `json:"occurredAt,omitzero"` // zero: the event marks a place in the stream
	Subject       string    `json:"subject,omitempty"`   // the node of NODE_* and REGISTRAR_MOVED
	Why           string    `json:"why,omitempty"`       // as the caller gave it; empty: no reason was given
	// Revision and Ordinal are the cursor after the event. For RENEWED both are 0, since it
	// has no cursor.
	Revision uint64 `json:"revision"`
	Ordinal  uint32 `json:"ordinal"`
	// Transport is the negotiated protocol; only the first event of a stream has it.
	Transport string `json:"transport,omitempty"`
}

// HeldResponse answers GET /control/held.
type HeldResponse struct {
	MemberID      string `json:"memberId"`
	NowBoottimeNs int64  `json:"nowBoottimeNs"` // CLOCK_BOOTTIME, nanoseconds
	Held          []Held `json:"held"`
}

// Held is one scope that this process's member believes it leads.
type Held struct {
	Scope           string `json:"scope"`
	Term            uint64 `json:"term"`
	FenceToken      uint64 `json:"fenceToken"`
	UntilBoottimeNs int64  `json:"untilBoottimeNs"` // CLOCK_BOOTTIME, nanoseconds
}

// TokenOf converts t.
func TokenOf(t core.Token) Token {
	token := Token{
		Scope: t.Scope, ScopeKind: t.ScopeKind, LeaderID: t.LeaderID, Term: t.Term, FenceToken: t.Fence,
		IssuedAt: wallTime(t.IssuedAtWall), Labels: labels(t.Labels), Address: t.Address,
	}
	if t.ExpiresAtWall != 0 {
		token.ExpiresAt = wallTime(t.ExpiresAtWall)
	}
	return token
}

// EventOf converts an item of a stream that is sent now.
func EventOf(item registry.StreamItem, now time.Time) Event {
	if item.Record != nil {
		return EventOfRecord(item.Record)
	}
	e := Event{Kind: item.Kind.String(), Reason: item.Reason, Revision: item.Cursor.Revision, Ordinal: item.Cursor.Ordinal}
	if item.Token != nil {
		t := TokenOf(*item.Token)
		e.Scope, e.LeaderID, e.Token, e.OccurredAt = t.Scope, t.LeaderID, &t, t.IssuedAt
		if item.Kind == core.EventRenewed {
			e.OccurredAt = now.UTC()
		}
	}
	return e
}

// EventOfRecord converts an audit record.
func EventOfRecord(r *core.Record) Event {
	e := Event{
		Kind: core.EventKind(r.Kind).String(), Scope: r.Scope, LeaderID: r.MemberId, Reason: r.Reason,
		CorrelationID: r.CorrelationId, OccurredAt: wallTime(r.WallNs), Revision: r.Revision, Ordinal: r.Ordinal,
		Subject: r.Subject, Why: r.Why,
	}
	if r.Fence != 0 && ofLeadership(core.EventKind(r.Kind)) {
		e.Token = &Token{
			Scope: r.Scope, ScopeKind: r.ScopeKind, LeaderID: r.MemberId, Term: r.Term, FenceToken: r.Fence,
			IssuedAt: wallTime(r.IssuedWallNs), ExpiresAt: wallTime(r.WallNs + r.LeaseNs), Labels: labels(r.Labels), Address: r.Address,
		}
	}
	return e
}

// ofLeadership is false for events about a claim, a member or a node. A client that does not
// know such a kind would take a token in it for a leadership.
func ofLeadership(k core.EventKind) bool { return k < core.EventSplitBrain }

// HeldOf converts what a member holds. now is the reading of core's clock for which held was
// determined, boottime the reading of CLOCK_BOOTTIME at the same moment. The two clocks
// differ by the kernel's slewing, so only durations can be carried over.
func HeldOf(memberID string, held []lease.Holding, now core.Time, boottime int64) HeldResponse {
	out := HeldResponse{MemberID: memberID, NowBoottimeNs: boottime, Held: make([]Held, 0, len(held))}
	for _, h := range held {
		out.Held = append(out.Held, Held{
			Scope: h.Scope, Term: h.Term, FenceToken: h.Fence,
			UntilBoottimeNs: boottime + int64(h.Until.Sub(now)),
		})
	}
	return out
}

func wallTime(ns int64) time.Time { return time.Unix(0, ns).UTC() }

// labels copies l; nil becomes an empty map, since clients index into it.
func labels(l map[string]string) map[string]string {
	if l == nil {
		return map[string]string{}
	}
	return maps.Clone(l)
}
