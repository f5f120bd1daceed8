// Package events tells readers what happens in the registry: one loop for every stream, whatever
// carries it.
package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/telemetry"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
)

// perSend bounds what one look at the registry takes and one Send covers.
const perSend = 256

// Source is the node whose registry is told of.
type Source interface {
	// View calls f with the registry and the status of now, under a read lock; f is quick.
	View(f func(g *registry.Registry, s replica.Status))
	// Changed is closed at the next change of either.
	Changed() <-chan struct{}
	// CheckCursor starts a stream over whose cursor lies ahead of all that there is.
	CheckCursor(ctx context.Context, sub *registry.Subscription)
	// Poll takes what follows in a stream; again is how long to wait for more if nothing
	// changes before.
	Poll(sub *registry.Subscription, limit int) (items []registry.StreamItem, again time.Duration)
}

// Options settle one Feed. All fields are needed.
type Options struct {
	API     string // as metrics name it
	Source  Source
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// Max bounds the streams that are open at the same time.
	Max int
	// Heartbeat is how long a stream may be silent, and half of how long it lives on a node
	// that cannot vouch for its copy.
	Heartbeat time.Duration
	// WriteTimeout is how long a reader may take for what one Send covers.
	WriteTimeout time.Duration
}

// Feed serves the streams of one API.
type Feed struct {
	Options
	slots chan struct{}   // one for each open stream
	life  context.Context // ends with End
	end   context.CancelFunc
}

// New returns a feed.
func New(o Options) *Feed {
	f := &Feed{Options: o, slots: make(chan struct{}, o.Max)}
	f.life, f.end = context.WithCancel(context.Background())
	return f
}

// End ends every stream and refuses new ones.
func (f *Feed) End() { f.end() }

// Readers is how many streams are open.
func (f *Feed) Readers() int { return len(f.slots) }

// Event is an event with the place behind it, from which a stream can be resumed. Within a snapshot
// there is none.
type Event struct {
	wire.Event
	Cursor core.Cursor
}

// Reader is who reads a stream, and how it is reached.
type Reader struct {
	Caller   access.Caller
	Protocol string
	Scope    string       // an id or a pattern; empty: all
	Resume   *core.Cursor // nil: from the beginning, with a snapshot
	Renewals bool
	// Patient readers are admitted by a node that cannot vouch for its copy yet: they hear
	// nothing until it can.
	Patient bool

	// Begin tells the reader that it is admitted.
	Begin func() error
	// Send writes events, within WriteTimeout. Its error ends the stream.
	Send func(ctx context.Context, batch []Event) error
	// Alive is called after a silence; nil: the protocol has a sign of life of its own.
	Alive func() error
}

// Why a stream ends. A library's errors for what a context ends are among them.
var (
	ErrLeft     = fmt.Errorf("the reader left: %w", context.Canceled)
	errShutdown = &core.Error{Code: core.CodeUnavailable, Message: "this node is shutting down; connect to another"}
	errExpired  = &access.Denied{Unauthenticated: true, Want: "a credential that is still good", Have: "an expired one",
		Message: "the credential of this stream has expired; subscribe again with a new one"}
)

// Cut is the error of a Send that took too long.
func (f *Feed) Cut() error {
	f.Metrics.StreamCut(f.API)
	return fmt.Errorf("cut: the reader took nothing for %v; resume by the last one: %w", f.WriteTimeout, context.DeadlineExceeded)
}

// Serve tells a reader what it asks for, until it leaves or stops reading, its credential ends, or
// the feed does. It returns why.
func (f *Feed) Serve(ctx context.Context, r *Reader) error {
	if err := f.admit(r); err != nil {
		return err
	}
	defer func() { <-f.slots }()
	defer f.Metrics.StreamOpened(f.API, r.Protocol)()
	logger := f.Logger.With("api", f.API, "protocol", r.Protocol, "caller", r.Caller.Name, "scope", r.Scope)
	logger.Info("stream opened", "resume", r.Resume)
	ctx, stop := f.lifetime(ctx, r)
	defer stop()
	err := r.Begin()
	if err == nil {
		err = f.run(ctx, r)
	}
	logger.Info("stream closed", slog.Any("cause", err))
	return err
}

// admit takes a slot. A scope that was retired is still good for a resume: the reader is owed its
// last events.
func (f *Feed) admit(r *Reader) (err error) {
	f.Source.View(func(g *registry.Registry, st replica.Status) {
		_, known := g.Scope(r.Scope)
		switch {
		case !st.Ready && !r.Patient:
			err = &core.Error{Code: core.CodeUnavailable, Message: st.NotReadyReason}
		case st.Ready && (registry.Filter{Scope: r.Scope}).Single() && r.Resume == nil && !known:
			err = &core.Error{Code: core.CodeNotFound, Field: "scope", Message: "no scope " + r.Scope + " is declared"}
		}
	})
	switch {
	case err != nil:
		return err
	case f.life.Err() != nil:
		return errShutdown
	}
	select {
	case f.slots <- struct{}{}:
		return nil
	default:
		f.Metrics.StreamRefused(f.API)
		return &core.Error{Code: core.CodeOverloaded, Message: fmt.Sprintf("%d streams are open here already; connect to another node, or retry", f.Max)}
	}
}

// lifetime ends with the reader's connection, its credential, which a stream must not outlast, or
// the feed. Its cause tells which.
func (f *Feed) lifetime(ctx context.Context, r *Reader) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(f.life, func() { cancel(errShutdown) })
	stop := func() { forget(); cancel(nil) }
	if r.Caller.Expires.IsZero() {
		return ctx, stop
	}
	ctx, expire := context.WithDeadlineCause(ctx, r.Caller.Expires, errExpired)
	return ctx, func() { expire(); stop() }
}

// Ended says why a stream's context is over.
func Ended(ctx context.Context) error {
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return ErrLeft
}

// run sends what is there and then waits for more.
func (f *Feed) run(ctx context.Context, r *Reader) error {
	sub := registry.NewSubscription(registry.Filter{Scope: r.Scope}, r.Resume)
	if r.Renewals {
		sub.WithRenewals()
	}
	within, done := context.WithTimeout(ctx, f.WriteTimeout)
	f.Source.CheckCursor(within, sub)
	done()
	heartbeat, renewal := time.NewTicker(f.Heartbeat), time.NewTimer(0)
	defer heartbeat.Stop()
	defer renewal.Stop()
	begun, silent := false, 0 // heartbeats in a row at which the node could not vouch for its copy
	for ctx.Err() == nil {
		// Before the look: what changes after it closes this very channel.
		changed := f.Source.Changed()
		var batch []Event
		again := f.Heartbeat
		if begun = begun || f.status().Ready; begun {
			batch, again = f.poll(sub)
		}
		if len(batch) > 0 {
			batch[0].Transport, r.Protocol = r.Protocol, "" // the first event tells it
			if err := r.Send(ctx, batch); err != nil {
				return err
			}
			continue
		}
		renewal.Reset(again)
		select {
		case <-changed:
		case <-renewal.C:
		case <-ctx.Done():
		case <-heartbeat.C:
			// Its reader would go on believing what may long have changed, and another node knows.
			if now := f.status(); now.Ready {
				silent = 0
			} else if silent++; silent == 2 {
				return &core.Error{Code: core.CodeUnavailable, Message: now.NotReadyReason}
			}
			if r.Alive != nil {
				if err := r.Alive(); err != nil {
					return err
				}
			}
		}
	}
	return Ended(ctx)
}

func (f *Feed) status() (now replica.Status) {
	f.Source.View(func(_ *registry.Registry, s replica.Status) { now = s })
	return now
}

// poll takes the next events. again is when to look for renewals, if nothing changes before.
func (f *Feed) poll(sub *registry.Subscription) (batch []Event, again time.Duration) {
	items, again := f.Source.Poll(sub, perSend)
	batch = make([]Event, len(items))
	for i, item := range items {
		batch[i] = Event{wire.EventOf(item, time.Now()), item.Cursor}
		if item.Kind == core.EventObserved && item.Reason == core.ReasonResync {
			f.Metrics.StreamResynced(f.API)
		}
	}
	return batch, again
}
