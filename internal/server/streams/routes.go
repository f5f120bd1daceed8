package streams

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/member/routefeed"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/internal/system/safely"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// A router confirms every confirmBytes, and at most maxUnconfirmed confirmations may be missing. What a slow router has not
	// read therefore stays on the node, where it is merged, and cannot delay the renewals on its connection. A batch counts as at
	// least leastBatchBytes.
	confirmBytes, leastBatchBytes, maxUnconfirmed = 16 << 10, 512, 2

	// After burstUpdates updates in a row, a router gets one in each interval of pacePerRouter for every router on this node,
	// or of maxPace if that is less. A mass move then costs the node about 2,000 messages a second, however it is divided.
	burstUpdates           = 4
	pacePerRouter, maxPace = 500 * time.Microsecond, 100 * time.Millisecond
	// An update of more than massBytes, about ten routes, is part of a mass move. It is followed by a pause of massPaces such intervals.
	massBytes, massPaces = 400, 8
)

type routeStream = grpc.BidiStreamingServer[controlpb.FollowRoutesRequest, controlpb.RouteBatch]

// FollowRoutes streams the latest leaders until the router leaves, or this node stops or may be stale.
func (s *Server) FollowRoutes(out routeStream) error {
	asked := &controlpb.FollowRoutesRequest{}
	switch err := s.node.Receive(out, asked); {
	case errors.Is(err, io.EOF):
		return core.Invalid("scope", "the stream ended without a request; send one that names the scopes")
	case err != nil:
		return err
	case asked.FromRevision == 0 && (asked.FromOrdinal > 0 || asked.SnapshotAfter != ""):
		return core.Invalid("from_revision", "is required with from_ordinal and snapshot_after; send the cursor of a batch, or none of them")
	}
	who := &Subscriber{API: APIGRPC, Protocol: transport.Protocol(out.Context()), Scope: asked.Scope}
	if asked.FromRevision > 0 {
		who.Resume = &core.Cursor{Revision: asked.FromRevision, Ordinal: asked.FromOrdinal}
	}
	return s.Admit(out.Context(), who, func(ctx context.Context) error {
		if err := out.SendHeader(s.AddressesHeader()); err != nil {
			return err
		}
		s.routers.Add(1)
		defer s.routers.Add(-1)
		return WithWriteTimeout(ctx, out, s.o.WriteTimeout, func(ctx context.Context, send func([]any) error) error {
			r := &router{s: s, pattern: asked.Scope, send: send, unconfirmed: make(chan struct{}, maxUnconfirmed), confirmed: make(chan struct{}, 1),
				beat: time.NewTimer(routefeed.Heartbeat)}
			r.failed = safely.Go(func() error { return r.receive(out) })
			defer bulk.Release(ctx)
			return r.run(ctx, who.Resume, asked.SnapshotAfter)
		})
	})
}

// router is one stream of routes.
type router struct {
	s       *Server
	pattern string
	send    func([]any) error
	beat    *time.Timer
	spent   time.Time // the time since then has earned updates without a pause
	doubted bool      // at the last heartbeat

	bytes       int           // sent since the last request to confirm
	unconfirmed chan struct{} // holds one token for each missing confirmation
	confirmed   chan struct{} // holds a token when one has arrived
	failed      <-chan error  // of receive
}

func (r *router) receive(in routeStream) error {
	for {
		if _, err := in.Recv(); errors.Is(err, io.EOF) {
			return core.Invalid("confirm", "the router has closed its side of the stream; keep it open to confirm batches")
		} else if err != nil {
			return err
		}
		select {
		case <-r.unconfirmed:
		default:
			return core.Invalid("confirm", "received a request that no batch has asked for; send one for each batch with confirm")
		}
		select {
		case r.confirmed <- struct{}{}:
		default:
		}
	}
}

func (r *router) run(ctx context.Context, resume *core.Cursor, snapshotAfter string) error {
	var at core.Cursor
	if resume != nil {
		at = *resume
	}
	// The batches of an interrupted snapshot may be newer than the cursor.
	if snapshotAfter != "" || at.Compare(r.end()) > 0 {
		if err := r.catchUp(ctx); err != nil {
			return err
		}
	}
	snapshot := resume == nil || snapshotAfter != ""
	if at.Compare(r.end()) > 0 { // the cursor is from another history
		snapshot, snapshotAfter = true, ""
	}
	for ; ; snapshot, snapshotAfter = true, "" {
		if snapshot {
			read, err := r.sendSnapshot(ctx, snapshotAfter)
			if err != nil {
				return err
			}
			if snapshotAfter == "" || read.Compare(at) < 0 {
				at = read
			}
		}
		if err := r.sendUpdates(ctx, at, snapshot); err != nil {
			return err
		}
		r.s.o.Metrics.StreamResynced(APIGRPC)
	}
}

func (r *router) end() core.Cursor { return routeSource{r.s.o.Source}.End() }

// catchUp waits until this node has everything that another node can have sent.
func (r *router) catchUp(ctx context.Context) error {
	done := make(chan struct{})
	result := safely.Go(func() error { defer close(done); return r.s.node.CatchUp(ctx) })
	if err := r.await(ctx, done); err != nil {
		return err
	}
	return <-result
}

// sendSnapshot sends the leaders of the scopes after one, and returns the cursor at which they were read.
func (r *router) sendSnapshot(ctx context.Context, after string) (at core.Cursor, err error) {
	m := r.s.routes.SharedSnapshot(r.pattern)
	if m == nil {
		if m, err = r.encode(ctx, bulk.Lists, func() (*routefeed.Message, error) { return r.s.routes.Snapshot(r.pattern) }); err != nil {
			return at, err
		}
	}
	if after == "" {
		if err := r.send([]any{&controlpb.RouteBatch{Kind: controlpb.RouteBatchKind_ROUTE_BATCH_KIND_RESET}}); err != nil {
			return at, err
		}
	}
	return m.Cursor, r.sendBatches(ctx, slices.DeleteFunc(slices.Clone(m.Batches), func(b routefeed.Batch) bool { return b.Last <= after }))
}

// sendUpdates follows the registry from a cursor. It returns nil if the router needs a new snapshot.
func (r *router) sendUpdates(ctx context.Context, at core.Cursor, completesSnapshot bool) error {
	topic := r.s.o.Changes.Watch(r.pattern)
	defer topic.Close()
	for ; ; completesSnapshot = false {
		if err := r.awaitRoom(ctx); err != nil {
			return err
		}
		next, end, least := topic.Next(), r.end(), at
		if completesSnapshot {
			least = end
		}
		m, err := r.encode(ctx, bulk.Routes, func() (*routefeed.Message, error) { return r.s.routes.Updates(r.pattern, at, least) })
		if m == nil || err != nil {
			return err
		}
		if at = m.Cursor; !m.Empty || completesSnapshot {
			if err := r.sendBatches(ctx, m.Batches); err != nil {
				return err
			}
			r.pace(ctx, m)
		}
		if at.Compare(end) < 0 { // a shared update lacked the latest records
			continue
		}
		if err := r.await(ctx, next.C); err != nil {
			return err
		}
		if next.Quiet.Compare(at) > 0 {
			at = next.Quiet
		}
	}
}

func (r *router) encode(ctx context.Context, class bulk.Class, f func() (*routefeed.Message, error)) (*routefeed.Message, error) {
	if err := bulk.AcquireForStream(ctx, class, routefeed.Heartbeat, r.heartbeat); err != nil {
		return nil, err
	}
	defer bulk.Release(ctx)
	return f()
}

func (r *router) sendBatches(ctx context.Context, batches []routefeed.Batch) error {
	for _, b := range batches {
		if err := r.awaitRoom(ctx); err != nil {
			return err
		}
		messages := []any{mem.SliceBuffer(b.Data)}
		if r.bytes += max(len(b.Data), leastBatchBytes); r.bytes >= confirmBytes {
			r.unconfirmed <- struct{}{}
			r.bytes, messages = 0, append(messages, &controlpb.RouteBatch{Confirm: true})
		}
		if err := r.send(messages); err != nil {
			return err
		}
		r.postponeHeartbeat()
	}
	return nil
}

func (r *router) awaitRoom(ctx context.Context) (err error) {
	for err == nil && len(r.unconfirmed) == maxUnconfirmed {
		err = r.await(ctx, r.confirmed)
	}
	return err
}

// pace pauses a busy stream after an update. All such streams continue at the same moment, so that they share their next update.
func (r *router) pace(ctx context.Context, sent *routefeed.Message) {
	interval := min(time.Duration(r.s.routers.Load())*pacePerRouter, maxPace)
	if slices.ContainsFunc(sent.Batches, func(b routefeed.Batch) bool { return len(b.Data) > massBytes }) {
		backoff.Sleep(ctx, untilMultiple(min(massPaces*interval, routefeed.Heartbeat)))
	} else if !r.spend(2 * interval) {
		backoff.Sleep(ctx, untilMultiple(interval))
	}
}

// spend reports whether an update needs no pause. Each price that passes earns one, up to burstUpdates. A busy stream saves nothing
// up, because its extra update would add a message for every router that shares the chain.
func (r *router) spend(price time.Duration) bool {
	now := time.Now()
	left := min(now.Sub(r.spent), burstUpdates*price) - price
	r.spent = now.Add(-max(left, 0))
	return left >= 0
}

// await sends heartbeats until ready yields.
func (r *router) await(ctx context.Context, ready <-chan struct{}) error {
	for {
		select {
		case <-ready:
			return nil
		case <-r.beat.C:
			if err := r.heartbeat(); err != nil {
				return err
			}
		case err := <-r.failed:
			return err
		case <-ctx.Done():
			return Ended(ctx)
		}
	}
}

// heartbeat ends the stream if this node was in doubt at two heartbeats in a row. Routers would otherwise all leave during an
// election among the nodes.
func (r *router) heartbeat() error {
	doubt := stream.Doubt(r.s.o.Source)
	if doubt != nil && r.doubted {
		return doubt
	}
	r.doubted = doubt != nil
	r.postponeHeartbeat()
	return r.send([]any{&controlpb.RouteBatch{}})
}

// postponeHeartbeat rounds the time down, so that the node wakes once for the heartbeats of many streams.
func (r *router) postponeHeartbeat() {
	r.beat.Reset(routefeed.Heartbeat - maxPace + untilMultiple(maxPace))
}

// untilMultiple returns the time until the wall clock is at a multiple of d.
func untilMultiple(d time.Duration) time.Duration {
	return d - time.Duration(time.Now().UnixNano())%max(d, 1)
}

// routeSource is a [routefeed.Source].
type routeSource struct{ stream.Source }

func (s routeSource) End() (end core.Cursor) {
	s.View(func(g *registry.Registry, _ replica.Status) { end = g.EndCursor() })
	return end
}

func (s routeSource) Records(after core.Cursor) (records []*core.Record, end core.Cursor, ok bool) {
	s.View(func(g *registry.Registry, _ replica.Status) {
		records, ok = g.History().After(after, math.MaxInt)
		records, end = slices.Clone(records), g.EndCursor()
	})
	return records, end, ok
}
