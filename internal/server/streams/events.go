package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/wire"
)

// Subscriber is who reads a stream of events.
type Subscriber struct {
	API      string // as metrics name it
	Protocol string
	Scope    string       // an id or a pattern; empty: all
	Resume   *core.Cursor // nil: from the beginning, with a snapshot
	Renewals bool
	// keepalive is the heartbeat interval that a gRPC caller has asked for, or 0.
	keepalive time.Duration
	// A patient one is admitted by a node that cannot vouch for its copy yet, and hears nothing until it can.
	Patient bool
	begun   bool // an event was sent to it
}

// Admit holds a slot for a subscriber while serve runs, or refuses the subscriber. The context of serve also ends with the
// credential, and with [Options.Life].
func (s *Server) Admit(ctx context.Context, r *Subscriber, serve func(context.Context) error) error {
	if err := s.takePlace(access.CallerFrom(ctx), r); err != nil {
		return err
	}
	defer s.readers[r.API].release(access.CallerFrom(ctx).Key)
	defer s.o.Metrics.StreamOpened(r.API, r.Protocol)()
	logger := s.o.Logger.With("api", r.API, "protocol", r.Protocol, "caller", access.CallerFrom(ctx).Name, "scope", r.Scope)
	logger.Info("stream opened", "resume", r.Resume)
	ctx, cancel := WhileValid(ctx, nil)
	defer cancel()
	ctx, end := context.WithCancelCause(ctx)
	defer context.AfterFunc(s.o.Life, func() { end(ErrClosing) })()
	err := serve(ctx)
	if errors.Is(err, ErrCut) {
		s.o.Metrics.StreamCut(r.API)
		err = fmt.Errorf("stream closed: client read nothing for %v; reconnect with the last cursor: %w", s.o.WriteTimeout, context.DeadlineExceeded)
	}
	logger.Info("stream closed", slog.Any("cause", err))
	return err
}

// SendEvents passes a subscriber's events to sendBatch, and returns why the stream ended. An empty batch is a heartbeat.
// sendBatch must call [bulk.Release] before it writes.
func (s *Server) SendEvents(ctx context.Context, r *Subscriber, sendBatch func([]registry.StreamItem) error) error {
	sub := registry.NewSubscription(registry.Filter{Scope: r.Scope}, r.Resume)
	if r.Renewals {
		sub.WithRenewals()
	}
	live, end := context.WithCancel(ctx)
	defer end()
	var failed error // of a heartbeat that was sent from the queue
	sendHeartbeat := func() error { failed = sendBatch(nil); return failed }
	acquireSeat := func() bool {
		interval := min(cmp.Or(r.keepalive, s.o.Heartbeat), s.o.Heartbeat)
		if bulk.AcquireForStream(ctx, bulk.Events, interval, sendHeartbeat) != nil {
			end()
		}
		return live.Err() == nil
	}
	source := &queuedSource{Source: s.o.Source, ctx: ctx, sub: sub, topic: s.o.Changes.Watch(r.Scope), acquire: acquireSeat}
	defer source.topic.Close()
	defer bulk.Release(ctx)
	countAndSendBatch := func(items []registry.StreamItem) error {
		if slices.ContainsFunc(items, func(i registry.StreamItem) bool { return i.Reason == core.ReasonResync }) {
			s.o.Metrics.StreamResynced(r.API)
		}
		return sendBatch(items)
	}
	err := stream.TellWithKeepalive(live, source, nil, sub, s.o.Heartbeat, r.keepalive, countAndSendBatch)
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	return Ended(ctx)
}

// Milliseconds formats the value of [wire.HeartbeatHeader].
func Milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// Event converts an item. The first one says what the stream came by.
func (r *Subscriber) Event(item registry.StreamItem) wire.Event {
	e := wire.EventOf(item, time.Now())
	if !r.begun {
		e.Transport, r.begun = r.Protocol, true
	}
	return e
}
