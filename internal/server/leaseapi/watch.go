package leaseapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/bulk"
)

const (
	// watchBatch is the most events in one write to a watcher.
	watchBatch = 64
	// maxWatchSeconds limits the timeoutSeconds parameter.
	maxWatchSeconds = 365 * 24 * 60 * 60
)

// Watches reports whether a request is for [Server.Watch].
func Watches(r *http.Request) bool {
	lists := r.Pattern == allLeases || r.Pattern == namespaceLeases
	return r.Method == http.MethodGet && (lists && isTrue(r.URL.Query(), "watch") || strings.HasPrefix(r.Pattern, watchPrefix))
}

// Watch is a stream of changes.
type Watch struct {
	server  *Server
	request *http.Request
	options listOptions

	initial   []listedState // the Leases to report as added, or nil
	bookmarks bool
	version   uint64 // of the last change that was examined
	lines     []byte // events that were not sent yet
}

// Watch checks a watch request and finds its starting point.
func (s *Server) Watch(r *http.Request) (w *Watch, err error) {
	q := r.URL.Query()
	w = &Watch{server: s, request: r, bookmarks: isTrue(q, "allowWatchBookmarks")}
	if w.options, err = parseListOptions(r); err != nil {
		return nil, err
	}
	from := w.options.version
	latest := from == "" || from == "0"
	initial := isTrue(q, "sendInitialEvents") || latest && !q.Has("sendInitialEvents")
	if !initial && !latest {
		w.version, err = parseVersion(from)
		if status, is := errors.AsType[*Status](err); is && status.Code == http.StatusGone {
			err = nil // version 0 is too old as well, and clients expect to learn that from an event
		}
		return w, err
	}
	if _, err := s.reach(r.Context(), from); err != nil {
		return nil, err
	}
	if err := bulk.Acquire(r.Context(), bulk.Lists); err != nil {
		return nil, err
	}
	defer bulk.Release(r.Context())
	if w.initial, w.version, err = s.statesAt(w.options.selector, 0, ""); !initial {
		w.initial = nil
	}
	return w, err
}

// Run sends the events as lines of JSON, until ctx ends or the watch times out. It also ends if the changes are no
// longer kept, or if the node's copy may be stale at two heartbeats in a row.
func (w *Watch) Run(ctx context.Context, heartbeat time.Duration, send func([]byte) error) error {
	if seconds := w.options.timeoutSeconds; seconds > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(min(seconds, maxWatchSeconds))*time.Second)
		defer cancel()
	}
	if err := w.sendInitial(ctx, heartbeat, send); err != nil {
		return err
	}
	beat, doubted := time.Tick(heartbeat), false
	w.recordCandidate(ctx)
	for ctx.Err() == nil {
		if err := w.acquire(ctx, heartbeat, send); err != nil || ctx.Err() != nil {
			return err
		}
		var changes []registry.LeaseChange
		kept := true
		_ = w.server.read(func(g *registry.Registry) { changes, kept = g.LeaseChanges(w.version, watchBatch) }) // the heartbeat reports it
		if !kept {
			w.add("ERROR", expired())
			return w.flush(send)
		}
		if err := w.sendChanges(changes, send); err != nil {
			return err
		}
		changed, stop := w.server.changes.When(w.skipOthers)
		select {
		case <-changed:
		case <-ctx.Done():
		case <-beat:
			stop()
			doubt := w.server.read(func(*registry.Registry) {})
			if doubt != nil && doubted {
				return doubt
			}
			doubted = doubt != nil
			w.recordCandidate(ctx)
			w.addBookmark(nil) // it also keeps proxies from closing a quiet stream
		}
		stop()
	}
	return nil
}

// skipOthers passes over the changes of Leases that the watch does not cover, and reports whether anything is left to examine.
func (w *Watch) skipOthers(g *registry.Registry, status replica.Status) bool {
	if status.Doubt() != nil {
		return false
	}
	changes, kept := g.LeaseChanges(w.version, watchBatch)
	for _, c := range changes {
		if w.options.covers(c.Scope) {
			return true
		}
		w.version = c.Version
	}
	return !kept || len(changes) == watchBatch
}

// acquire waits for a seat of the bulk queue, which flush releases. The end of ctx is not an error.
func (w *Watch) acquire(ctx context.Context, heartbeat time.Duration, send func([]byte) error) (failed error) {
	_ = bulk.AcquireForStream(ctx, bulk.Events, heartbeat, func() error {
		if w.initial == nil { // a bookmark promises that everything before it was sent
			w.addBookmark(nil)
		}
		failed = w.flush(send)
		return failed
	})
	return failed
}

// recordCandidate counts a watch of one Lease like a read of it.
func (w *Watch) recordCandidate(ctx context.Context) {
	if o := w.options; o.namespace != "" && o.name() != "" {
		w.server.recordCandidate(ctx, scopeOf(o.namespace, o.name()))
	}
}

func (w *Watch) sendInitial(ctx context.Context, heartbeat time.Duration, send func([]byte) error) error {
	for batch := range slices.Chunk(w.initial, watchBatch) {
		if err := w.acquire(ctx, heartbeat, send); err != nil || ctx.Err() != nil {
			return err
		}
		for _, item := range batch {
			if l, err := w.selected(item.scope, item.state); err != nil {
				return err
			} else if l != nil {
				w.add("ADDED", present(w.request, l))
			}
		}
		if err := w.flush(send); err != nil {
			return err
		}
	}
	if w.initial = nil; isTrue(w.request.URL.Query(), "sendInitialEvents") {
		w.addBookmark(map[string]string{"k8s.io/initial-events-end": "true"})
	}
	return w.flush(send)
}

// sendChanges reports a Lease that starts to match the selector as added, and one that stops as deleted.
func (w *Watch) sendChanges(changes []registry.LeaseChange, send func([]byte) error) error {
	for _, c := range changes {
		w.version = c.Version
		before, err := w.selected(c.Scope, c.Before)
		if err != nil {
			return err
		}
		after, err := w.selected(c.Scope, c.After)
		switch {
		case err != nil:
			return err
		case before != nil && after != nil:
			w.add("MODIFIED", present(w.request, after))
		case after != nil:
			w.add("ADDED", present(w.request, after))
		case before != nil:
			before.Metadata.ResourceVersion = formatNumber(c.Version)
			w.add("DELETED", present(w.request, before))
		}
	}
	return w.flush(send)
}

// selected returns the object for a state of a Lease, or nil if it does not exist or match the selector.
func (w *Watch) selected(scope string, state *logpb.Lease) (l *lease, err error) {
	if state != nil && w.options.covers(scope) {
		if l, err = w.server.show(scope, state); err == nil && !w.options.matches(l) {
			l = nil
		}
	}
	return l, err
}

func (w *Watch) addBookmark(annotations map[string]string) {
	if w.bookmarks {
		l := &lease{Kind: "Lease", APIVersion: apiVersion, Metadata: objectMeta{ResourceVersion: formatNumber(w.version), Annotations: annotations}}
		w.add("BOOKMARK", present(w.request, l))
	}
}

func (w *Watch) add(kind string, what any) {
	event := struct {
		Type   string `json:"type"`
		Object any    `json:"object"`
	}{kind, what}
	w.lines = append(append(w.lines, encode(event)...), '\n')
}

func (w *Watch) flush(send func([]byte) error) error {
	if bulk.Release(w.request.Context()); len(w.lines) == 0 {
		return nil
	}
	lines := w.lines
	w.lines = nil
	return send(lines)
}
