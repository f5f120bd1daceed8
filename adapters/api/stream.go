package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/stream"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire"
)

// Why a stream ends.
var (
	errLeft    = fmt.Errorf("the client disconnected: %w", context.Canceled)
	errCut     = errors.New("cut")
	errClosing = &core.Error{Code: core.CodeUnavailable, Message: "this node is shutting down; use another node"}
	errExpired = &access.Denied{Unauthenticated: true, Want: "a valid credential", Have: "an expired credential",
		Message: "the credential of this stream has expired; reconnect with a new one"}
)

// subscriber is who reads a stream of events.
type subscriber struct {
	api      string // as metrics name it
	protocol string
	scope    string       // an id or a pattern; empty: all
	resume   *core.Cursor // nil: from the beginning, with a snapshot
	renewals bool
	// keepalive is the heartbeat interval that a gRPC caller has asked for, or 0.
	keepalive time.Duration
	// A patient one is admitted by a node that cannot vouch for its copy yet, and hears nothing until it can.
	patient bool
	begun   bool // it was told an event
}

// subscribe gives a subscriber a place for as long as carry runs. The context of carry also ends with the
// credential, and with EndStreams.
func (s *Server) subscribe(ctx context.Context, r *subscriber, carry func(context.Context) error) error {
	if err := s.takePlace(r); err != nil {
		return err
	}
	defer func() { <-s.readers[r.api] }()
	defer s.o.Metrics.StreamOpened(r.api, r.protocol)()
	logger := s.o.Logger.With("api", r.api, "protocol", r.protocol, "caller", access.CallerFrom(ctx).Name, "scope", r.scope)
	logger.Info("stream opened", "resume", r.resume)
	ctx, cancel := whileValid(ctx, nil)
	defer cancel()
	ctx, end := context.WithCancelCause(ctx)
	defer context.AfterFunc(s.life, func() { end(errClosing) })()
	err := carry(ctx)
	if errors.Is(err, errCut) {
		s.o.Metrics.StreamCut(r.api)
		err = fmt.Errorf("stream closed: client read nothing for %v; reconnect with the last cursor: %w", s.o.WriteTimeout, context.DeadlineExceeded)
	}
	logger.Info("stream closed", slog.Any("cause", err))
	return err
}

// takePlace admits a subscriber. Its scope need not exist: the stream then begins with an empty snapshot.
func (s *Server) takePlace(r *subscriber) error {
	switch err := stream.Doubt(s.o.Source); {
	case err != nil && !r.patient:
		return err
	case s.life.Err() != nil:
		return errClosing
	}
	select {
	case s.readers[r.api] <- struct{}{}:
		return nil
	default:
		s.o.Metrics.StreamRefused(r.api)
		return later(core.CodeOverloaded, 5*time.Second, "this node already has %d open streams; connect to another node, or retry", s.o.MaxStreams)
	}
}

// tell sends a subscriber its events, and says why that ended.
func (s *Server) tell(ctx context.Context, r *subscriber, send func([]registry.StreamItem) error) error {
	sub := registry.NewSubscription(registry.Filter{Scope: r.scope}, r.resume)
	if r.renewals {
		sub.WithRenewals()
	}
	err := stream.TellWithKeepalive(ctx, s.o.Source, nil, sub, s.o.Heartbeat, r.keepalive, func(items []registry.StreamItem) error {
		if slices.ContainsFunc(items, func(i registry.StreamItem) bool { return i.Reason == core.ReasonResync }) {
			s.o.Metrics.StreamResynced(r.api)
		}
		return send(items)
	})
	if err != nil {
		return err
	}
	return ended(ctx)
}

// milliseconds formats the value of [wire.HeartbeatHeader].
func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// event converts an item. The first one says what the stream came by.
func (r *subscriber) event(item registry.StreamItem) wire.Event {
	e := wire.EventOf(item, time.Now())
	if !r.begun {
		e.Transport, r.begun = r.protocol, true
	}
	return e
}

// ended says why a stream's context is over.
func ended(ctx context.Context) error {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, context.Canceled):
		return errLeft
	case errors.Is(cause, context.DeadlineExceeded), errors.As(cause, new(*core.Error)):
		return cause
	default: // of its connection
		return fmt.Errorf("%w: %w", errLeft, cause)
	}
}
