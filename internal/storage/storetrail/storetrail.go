// Package storetrail searches and trims the audit trail in an external store.
//
// A store can only read records by sequence number. Each node therefore follows the trail and keeps a small index of it
// in memory, which says how large the trail is, where it has gaps, and which parts a query has to read.
package storetrail

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

const (
	// followEvery is how often new records are indexed and the retention is applied.
	followEvery = time.Second
	// oldestEvery is how often a node checks whether another node has trimmed the trail.
	oldestEvery = 10 * time.Second
	callTimeout = 10 * time.Second
	// trimRecords is about how many records one call drops, so that it does not delay elections.
	trimRecords = 2048
)

// Store makes calls on an external store.
type Store interface {
	Do(ctx context.Context, c *store.Call) *store.Reply
}

// Options configure a [Trail].
type Options struct {
	Store Store
	// MaxBytes limits the encoded size of the records. It must be positive.
	MaxBytes int64
	// MaxAge limits the age of the records, if it is positive.
	MaxAge time.Duration
	// IsRegistrar reports whether this node is the registrar. Only the registrar trims the trail.
	IsRegistrar func() bool
	// Logger may be nil.
	Logger *slog.Logger
}

// Trail is the audit trail in an external store. It implements [auditquery.Source].
type Trail struct {
	o       Options
	started chan struct{} // closed when the ends of the trail are known

	// Only Sync uses these.
	term          uint64
	oldestChecked time.Time
	caughtUp      bool

	mu    sync.Mutex
	index index
}

// New returns a trail. It answers queries once [Trail.Run] or [Trail.Sync] has reached the store.
func New(o Options) *Trail {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return &Trail{o: o, started: make(chan struct{}), index: index{maxBytes: o.MaxBytes, maxAge: o.MaxAge}}
}

// Run calls [Trail.Sync] regularly until ctx ends.
func (t *Trail) Run(ctx context.Context) {
	ticker := time.NewTicker(followEvery)
	defer ticker.Stop()
	for failing := false; ; {
		err := t.Sync(ctx, time.Now())
		if err != nil && !failing && ctx.Err() == nil {
			t.o.Logger.Warn("cannot index or trim the audit trail in the store; retrying", "error", err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// Sync indexes the new records and applies the retention. Calls must not overlap.
func (t *Trail) Sync(ctx context.Context, now time.Time) error {
	if now.Sub(t.oldestChecked) >= oldestEvery {
		if err := t.checkOldest(ctx); err != nil {
			return err
		}
		t.oldestChecked = now
	}
	for more := true; more; {
		var err error
		if more, err = t.indexNext(ctx); err != nil {
			return err
		}
		if err := t.trim(ctx, now); err != nil { // also while records arrive as fast as they are indexed
			return err
		}
	}
	return nil
}

// checkOldest finds where the trail begins.
func (t *Trail) checkOldest(ctx context.Context) error {
	reply, err := t.read(ctx, 0, 1)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.index.published = reply.Published
	if len(reply.Records) > 0 {
		t.index.beginAt(reply.Records[0].Seq, reply.Records[0].WallNs)
	}
	select {
	case <-t.started:
	default:
		close(t.started)
	}
	return nil
}

// indexNext indexes the next records, and reports whether more may follow.
func (t *Trail) indexNext(ctx context.Context) (more bool, err error) {
	reply, err := t.read(ctx, t.index.indexedTo, segmentRecords) // only Sync changes the index
	if err != nil {
		return false, err
	}
	t.term = reply.Lead.GetTerm()
	t.mu.Lock()
	defer t.mu.Unlock()
	if reply.Published < t.index.indexedTo || t.caughtUp && len(reply.Records) > 0 && t.index.contradicts(reply.Records[0]) {
		// The store lost records or was restored.
		t.index, t.caughtUp = index{maxBytes: t.o.MaxBytes, maxAge: t.o.MaxAge}, false
		return true, nil
	}
	t.index.published = reply.Published
	for _, r := range reply.Records {
		t.index.add(r)
	}
	if t.caughtUp = len(reply.Records) < segmentRecords; t.caughtUp {
		t.index.indexedTo = max(t.index.indexedTo, reply.Published)
	}
	return !t.caughtUp, nil
}

// trim drops the oldest records while the trail is too large or too old.
func (t *Trail) trim(ctx context.Context, now time.Time) error {
	for {
		n := t.index.expired(now, trimRecords)
		if n == 0 || !t.o.IsRegistrar() {
			return nil
		}
		call := &store.Call{Timeout: callTimeout, TrimTrail: &store.TrimTrail{Term: t.term, To: t.index.segments[n-1].last}}
		switch reply := t.o.Store.Do(ctx, call); reply.Status {
		case store.OK:
		case store.Refused: // a new term has begun; the next read learns it
			return nil
		default:
			return fmt.Errorf("cannot drop the audit records up to %d: %s", call.TrimTrail.To, reply.Text)
		}
		t.mu.Lock()
		t.index.beginAt(t.index.segments[n].first, t.index.segments[n].firstWallNs)
		t.mu.Unlock()
	}
}

// read returns up to limit records after a sequence number.
func (t *Trail) read(ctx context.Context, after uint64, limit int) (*store.Reply, error) {
	reply := t.o.Store.Do(ctx, &store.Call{Timeout: callTimeout, Trail: &store.Trail{After: after, Limit: limit, SkipDamaged: true}})
	if reply.Status != store.OK {
		return nil, fmt.Errorf("cannot read the audit records after %d: %s", after, reply.Text)
	}
	return reply, nil
}

// Extent is part of [auditquery.Source]. It waits for the store's first answer.
func (t *Trail) Extent(ctx context.Context) (auditquery.Extent, error) {
	if err := t.awaitStart(ctx); err != nil {
		return auditquery.Extent{}, err
	}
	extent, _ := t.Stats()
	return extent, nil
}

// Stats returns the extent of the trail and the encoded size of the records that are indexed so far. It never waits.
func (t *Trail) Stats() (extent auditquery.Extent, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.index.extent(), t.index.bytes
}

func (t *Trail) awaitStart(ctx context.Context) error {
	select {
	case <-t.started:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
