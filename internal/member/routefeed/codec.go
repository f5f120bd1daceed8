package routefeed

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// batchBytes is the size at which a batch is full.
	batchBytes = 16 << 10
	// recentSpecs is how many of a batch's specs a route may share. Neighbouring scopes tend to be alike.
	recentSpecs = 8
)

// The kinds of batches.
const (
	kindReset    = controlpb.RouteBatchKind_ROUTE_BATCH_KIND_RESET
	kindSnapshot = controlpb.RouteBatchKind_ROUTE_BATCH_KIND_SNAPSHOT
	kindPartial  = controlpb.RouteBatchKind_ROUTE_BATCH_KIND_PARTIAL
	kindUpdate   = controlpb.RouteBatchKind_ROUTE_BATCH_KIND_UPDATE
)

// Batch is an encoded RouteBatch. Many streams share it, so it must not be modified.
type Batch struct {
	Data []byte
	Last string // the scope of its last route
}

// encode sorts changes, and divides them into at least one batch. The last batch has the kind last.
func encode(changes []Change, at core.Cursor, kind, last controlpb.RouteBatchKind) (batches []Batch, _ error) {
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(a.Scope, b.Scope) })
	for len(changes) > 0 || len(batches) == 0 {
		e := encoder{batch: &controlpb.RouteBatch{Kind: kind, Revision: at.Revision, Ordinal: at.Ordinal}, leaders: map[leader]uint32{}}
		for ; len(changes) > 0 && e.bytes < batchBytes; changes = changes[1:] {
			e.add(&changes[0])
		}
		if len(changes) == 0 {
			e.batch.Kind = last
		}
		data, err := proto.Marshal(e.batch)
		if err != nil {
			return nil, err
		}
		batches = append(batches, Batch{data, e.scope})
	}
	return batches, nil
}

// encoder builds one batch.
type encoder struct {
	batch    *controlpb.RouteBatch
	bytes    int // without the leaders, or a large service would fill each batch with their names
	leaders  map[leader]uint32
	specs    []*spec
	scope    string
	previous Leadership
}

func (e *encoder) add(c *Change) {
	shared := 0
	for shared < min(len(c.Scope), len(e.scope)) && c.Scope[shared] == e.scope[shared] {
		shared++
	}
	r := &controlpb.Route{Shared: uint32(shared), Suffix: c.Scope[shared:], Ended: c.Ended, Expired: c.Expired, Cordoned: c.Cordoned}
	if c.Led() {
		r.Leader, r.Spec = e.leaderIndex(*c.leader), e.specIndex(c.spec)
		r.TermDelta, r.FenceDelta = int64(c.term-e.previous.term), int64(c.Fence-e.previous.Fence)
		r.IssuedDelta, r.ExpiresDelta = c.issuedNs-e.previous.issuedNs, c.expiresNs-e.previous.expiresNs
		e.previous = c.Leadership
	}
	e.batch.Routes, e.scope = append(e.batch.Routes, r), c.Scope
	e.bytes += proto.Size(r)
}

func (e *encoder) leaderIndex(l leader) uint32 {
	if e.leaders[l] == 0 {
		e.batch.Leaders = append(e.batch.Leaders, &controlpb.RouteLeader{MemberId: l.member, Process: l.process, Address: l.address})
		e.leaders[l] = uint32(len(e.batch.Leaders))
	}
	return e.leaders[l]
}

func (e *encoder) specIndex(s *spec) uint32 {
	from := max(0, len(e.specs)-recentSpecs)
	if i := slices.IndexFunc(e.specs[from:], s.equal); i >= 0 {
		return uint32(from + i)
	}
	p := &controlpb.RouteSpec{Kind: s.kind, Labels: s.labels, ShardId: s.shardID}
	e.specs, e.batch.Specs = append(e.specs, s), append(e.batch.Specs, p)
	e.bytes += proto.Size(p)
	return uint32(len(e.specs) - 1)
}

// decode appends the routes of a batch to changes.
func decode(changes []Change, b *controlpb.RouteBatch) ([]Change, error) {
	leaders, specs := make([]*leader, len(b.Leaders)), make([]*spec, len(b.Specs))
	for i, l := range b.Leaders {
		leaders[i] = &leader{l.MemberId, l.Process, l.Address}
	}
	for i, s := range b.Specs {
		specs[i] = &spec{s.Kind, s.Labels, s.ShardId}
	}
	changes = slices.Grow(changes, len(b.Routes))
	var scope string
	var l Leadership
	for i, r := range b.Routes {
		if r.Shared > uint32(min(len(scope), core.MaxScopeID)) || r.Leader > uint32(len(leaders)) || r.Leader > 0 && r.Spec >= uint32(len(specs)) {
			return nil, fmt.Errorf("route %d refers to a scope, leader or spec that its batch lacks", i)
		}
		scope = scope[:r.Shared] + r.Suffix
		c := Change{Scope: scope, Ended: r.Ended, Expired: r.Expired, Cordoned: r.Cordoned}
		if r.Leader > 0 {
			l = Leadership{
				leader: leaders[r.Leader-1], spec: specs[r.Spec], term: l.term + uint64(r.TermDelta), Fence: l.Fence + uint64(r.FenceDelta),
				issuedNs: l.issuedNs + r.IssuedDelta, expiresNs: l.expiresNs + r.ExpiresDelta,
			}
			c.Leadership = l
		}
		changes = append(changes, c)
	}
	return changes, nil
}
