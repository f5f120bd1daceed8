// Package routefeed has both ends of FollowRoutes, the stream that gives routers the latest leaders instead of every event.
// leadership_route.proto describes the protocol. A node takes its messages from a [Feed], and a client passes them to a [Reader].
package routefeed

import (
	"maps"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// Heartbeat is the longest time between two messages of a stream.
const Heartbeat = 500 * time.Millisecond

// Leadership is a compact [wire.Token] without its scope. Routers keep thousands, which share most of their text.
type Leadership struct {
	leader              *leader
	spec                *spec
	term                uint64
	Fence               uint64
	issuedNs, expiresNs int64
}

type leader struct{ member, process, address string }

type spec struct {
	kind    string
	labels  map[string]string
	shardID bool // the label shardId is the last segment of the scope, and is not in labels
}

// Change is the latest state of a scope.
type Change struct {
	Scope string
	Leadership
	Ended    bool  // the scope has lost its leader, and has no new one
	Expired  bool  // the reader's leader has expired, so calls to it will get no answer
	Cordoned *bool // nil if unchanged
}

// Led reports whether there is a leadership.
func (l Leadership) Led() bool { return l.leader != nil }

// Token expands the leadership of a scope.
func (l Leadership) Token(scope string) wire.Token {
	t := wire.TokenOf(core.Token{
		Scope: scope, ScopeKind: l.spec.kind, Labels: l.spec.labels, LeaderID: l.leader.member, Process: l.leader.process,
		Address: l.leader.address, Term: l.term, Fence: l.Fence, IssuedAtWall: l.issuedNs, ExpiresAtWall: l.expiresNs,
	})
	if l.spec.shardID {
		t.Labels[core.LabelShardID] = lastSegment(scope)
	}
	return t
}

func leadershipOf(t *wire.Token) Leadership {
	l := Leadership{
		leader: &leader{t.LeaderID, t.Process, t.Address}, spec: &spec{kind: t.ScopeKind, labels: t.Labels},
		term: t.Term, Fence: t.FenceToken, issuedNs: t.IssuedAt.UnixNano(),
	}
	if !t.ExpiresAt.IsZero() {
		l.expiresNs = t.ExpiresAt.UnixNano()
	}
	if t.Labels[core.LabelShardID] == lastSegment(t.Scope) {
		l.spec.shardID = true
		delete(t.Labels, core.LabelShardID) // every conversion of a token copies its labels
	}
	return l
}

// electedBy returns the leadership that a record of an election begins. It shares the spec like if that fits, as it does among the
// shards of a set, because copying labels would take most of the time of an update.
func electedBy(r *core.Record, like *spec) Leadership {
	if !like.describesShard(r) {
		return leadershipOf(wire.EventOfRecord(r).Token)
	}
	return Leadership{
		leader: &leader{r.MemberId, core.ProcessOf(r), r.Address}, spec: like,
		term: r.Term, Fence: r.Fence, issuedNs: r.IssuedWallNs, expiresNs: r.WallNs + r.LeaseNs,
	}
}

func (s *spec) describesShard(r *core.Record) bool {
	if s == nil || !s.shardID || s.kind != r.ScopeKind || len(r.Labels) != len(s.labels)+1 || r.Labels[core.LabelShardID] != lastSegment(r.Scope) {
		return false
	}
	for key, want := range s.labels {
		if value, has := r.Labels[key]; !has || value != want {
			return false
		}
	}
	return true
}

func (s *spec) equal(o *spec) bool {
	return s == o || s.kind == o.kind && s.shardID == o.shardID && maps.Equal(s.labels, o.labels)
}

func lastSegment(scope string) string { return scope[strings.LastIndexByte(scope, '/')+1:] }
