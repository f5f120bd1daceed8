package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Event is one event of a stream of leadership.
type Event = wire.Event

// Watch settles a stream of Events.
type Watch struct {
	Scope string // only its events, or those of a pattern like billing/*; empty: all
	// From resumes behind a place; nil: from a snapshot of who leads now.
	From *core.Cursor
	// Renewals are told too; they carry no cursor.
	Renewals bool
	// Probe is how often the node is asked whether it serves, and how long it may take to say so. 0: it is
	// not asked, and a node that has vanished or is cut off from the others is left after many seconds.
	Probe time.Duration
	// OnNode is told which node serves the stream, and then why it does no more; nil: nobody is.
	OnNode func(endpoint string, ended error)
}

// Events yields what happens to leadership, in order and without a gap, until ctx or
// the client ends. Without a place to resume from it begins with a SNAPSHOT event for
// each led scope and an OBSERVED one with core.ReasonSnapshotEnd. When a node is lost
// the stream goes on from another. Where that cannot be done, since the events in
// between are no longer kept or the snapshot was not whole, an OBSERVED event with
// core.ReasonResync says so and a new snapshot follows. Kinds that only later versions know
// are passed over.
//
// An error is the last thing that is yielded: every node refused the request itself.
func (c *Client) Events(ctx context.Context, w Watch) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.ctx, cancel)()
		c.keepUp()
		f := &follower{client: c, watch: w, endpoints: c.nodes.inTurn(minCallPause, maxCallPause), yield: yield}
		for {
			address, ok := f.endpoints.next(ctx, "")
			if !ok || !f.left(ctx, address, f.follow(ctx, address)) {
				return
			}
		}
	}
}

// errEnough: whoever ranges over the events wants no more.
var errEnough = errors.New("enough")

// follower is one reader of events.
type follower struct {
	client    *Client
	watch     Watch
	endpoints *endpoints
	yield     func(Event, error) bool
	first     bool // no event of this stream was shown
	partial   bool // a snapshot was begun, and its end not seen
}

// left reports whether to go on after a stream has ended.
func (f *follower) left(ctx context.Context, address string, err error) bool {
	if errors.Is(err, errEnough) || ctx.Err() != nil {
		return false
	}
	f.client.logger.Warn("a stream of events ended", "endpoint", address, "error", err)
	f.tell(address, err)
	if useless := f.endpoints.refused(address, err); useless {
		f.yield(Event{}, fmt.Errorf("client: the stream of events was refused: %w", err))
		return false
	}
	return true
}

func (f *follower) tell(endpoint string, ended error) {
	if f.watch.OnNode != nil {
		f.watch.OnNode(endpoint, ended)
	}
}

func (f *follower) follow(ctx context.Context, address string) error {
	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)
	conn, err := f.client.conns.to(address)
	if err != nil {
		return err
	}
	if f.watch.Probe > 0 {
		go func() { leave(probe(ctx, conn, f.watch.Probe)) }()
	}
	late := time.AfterFunc(callWithin, func() { leave(nil) })
	defer late.Stop()
	req := &controlpb.LeadershipSubscribeRequest{Scope: f.watch.Scope, IncludeRenewals: f.watch.Renewals}
	if from := f.watch.From; from != nil {
		req.FromRevision, req.FromOrdinal = from.Revision, from.Ordinal
	}
	stream, err := controlpb.NewLeadershipControlServiceClient(conn).Subscribe(ctx, req)
	if err != nil {
		return err
	}
	if header, _ := stream.Header(); header == nil { // it comes at once, though there may be nothing to tell
		_, err := stream.Recv()
		return err
	}
	late.Stop()
	f.tell(address, nil)
	f.first = true
	for {
		p, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return errors.New("the node ended the stream")
		}
		if err != nil {
			return because(ctx, err)
		}
		if err := f.show(p); err != nil {
			return err
		}
	}
}

// probe returns when a node does not answer, or says that it does not serve. A refusal is a sign of life.
func probe(ctx context.Context, conn Conn, every time.Duration) error {
	for sleep(ctx, every) {
		within, cancel := context.WithTimeout(ctx, every)
		health, err := healthpb.NewHealthClient(conn).Check(within, &healthpb.HealthCheckRequest{})
		cancel()
		if unanswered(err) || health.GetStatus() == healthpb.HealthCheckResponse_NOT_SERVING {
			return errors.New("the node does not answer, or has lost touch with the others")
		}
	}
	return nil
}

// show yields one event, and a resync before it when a snapshot begins again in the
// middle of another.
func (f *follower) show(p *controlpb.LeadershipEvent) error {
	e, err := wire.EventFromProto(p)
	if err != nil {
		return fmt.Errorf("an event cannot be understood: %w", err)
	}
	f.endpoints.served()
	if e.Revision != 0 {
		f.watch.From = &core.Cursor{Revision: e.Revision, Ordinal: e.Ordinal}
	}
	if !e.Known() {
		return nil
	}
	again := f.first && f.partial
	f.first, f.partial = false, e.Kind == core.EventSnapshot.String()
	if again && !f.yield(Event{Kind: core.EventObserved.String(), Reason: core.ReasonResync}, nil) {
		return errEnough
	}
	if f.partial {
		f.watch.From = nil // there is no place within a snapshot
	}
	if !f.yield(e, nil) {
		return errEnough
	}
	return nil
}
