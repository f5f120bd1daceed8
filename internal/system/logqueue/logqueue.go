// Package logqueue puts a bounded queue between a logger and its output, so that logging never waits for the reader.
package logqueue

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxBytes bounds the estimated memory of the lines in the queue.
	maxBytes = 16 << 20
	// reserveBytes are added for warnings and errors, so that a burst of routine lines cannot displace them.
	reserveBytes = 1 << 20
	// lineBytes and attrBytes estimate the memory of a line and of an attribute, without their text.
	lineBytes = 256
	attrBytes = 48
	// burstLines that wait together are written only after burstPause. They come from a mass failover, and
	// formatting them at once would take CPU time from telling the successors. One batch of elections must count as a burst.
	burstLines = 256
	burstPause = 400 * time.Millisecond
	// yieldLines take about a millisecond, after which other goroutines run. Go would let the writer delay each step of a renewal by ten.
	yieldLines = 128
)

// Handler is a [slog.Handler] that never blocks. It passes lines to another handler in order, and drops those that do
// not fit into the queue. Values are formatted later, so the caller must not modify them after logging.
type Handler struct {
	*queue
	next slog.Handler
}

// New puts a queue in front of next. If next already has one, New returns next.
func New(next slog.Handler) *Handler {
	if h, queued := next.(*Handler); queued {
		return h
	}
	return &Handler{&queue{output: next}, next}
}

// Enabled implements [slog.Handler].
func (h *Handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// WithAttrs returns a handler that shares the queue.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &Handler{h.queue, h.next.WithAttrs(attrs)}
}

// WithGroup returns a handler that shares the queue.
func (h *Handler) WithGroup(name string) slog.Handler {
	return &Handler{h.queue, h.next.WithGroup(name)}
}

// Handle queues the record or drops it. It never fails.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	r, next := r.Clone(), h.next
	h.add(r.Level, line{sizeOf(r), func() error { return next.Handle(context.WithoutCancel(ctx), r) }})
	return nil
}

// Later queues a short line whose record is built only when it is written, for callers that must spend no time on it.
func (h *Handler) Later(level slog.Level, build func() slog.Record) {
	h.add(level, line{lineBytes, func() error { return h.next.Handle(context.Background(), build()) }})
}

func sizeOf(r slog.Record) int64 {
	size := lineBytes + len(r.Message)
	for a := range r.Attrs {
		size += attrBytes
		if a.Value.Kind() == slog.KindString {
			size += len(a.Value.String())
		}
	}
	return int64(size)
}

type line struct {
	size  int64
	write func() error
}

// queue has a goroutine only while it has lines, so it needs no Close.
type queue struct {
	output   slog.Handler
	size     atomic.Int64 // of the lines that wait or are being written
	dropped  atomic.Uint64
	reported uint64 // how many of the dropped lines the log has mentioned; only the writer uses it

	mu      sync.Mutex
	waiting []line
	idle    chan struct{} // closed when the writer ends; nil without a writer
}

func (q *queue) add(level slog.Level, l line) {
	limit := int64(maxBytes)
	if level >= slog.LevelWarn {
		limit += reserveBytes
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.size.Load()+l.size > limit {
		q.dropped.Add(1)
		return
	}
	q.size.Add(l.size)
	if q.waiting = append(q.waiting, l); q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain()
	}
}

func (q *queue) drain() {
	paused := false // only once, so that a steady stream is written at full speed
	for batch := q.take(); len(batch) > 0; batch = q.take() {
		if len(batch) >= burstLines && !paused {
			paused = true
			time.Sleep(burstPause)
		}
		for i, l := range batch {
			if l.write() != nil {
				q.dropped.Add(1)
			}
			batch[i] = line{}
			if q.size.Add(-l.size); (i+1)%yieldLines == 0 {
				runtime.Gosched()
			}
		}
		q.reportDropped()
	}
}

// take returns the waiting lines. If there are none, the writer must end.
func (q *queue) take() (batch []line) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if batch, q.waiting = q.waiting, nil; len(batch) == 0 {
		close(q.idle)
		q.idle = nil
	}
	return batch
}

func (q *queue) reportDropped() {
	dropped := q.dropped.Load()
	if dropped == q.reported || !q.output.Enabled(context.Background(), slog.LevelWarn) {
		return
	}
	r := slog.NewRecord(time.Now(), slog.LevelWarn, "log lines were dropped because the log output was blocked or failed", 0)
	r.AddAttrs(slog.Uint64("lines", dropped-q.reported))
	if q.output.Handle(context.Background(), r) == nil {
		q.reported = dropped
	}
}

// Dropped returns the number of lines that did not fit into the queue or could not be written.
func (q *queue) Dropped() uint64 { return q.dropped.Load() }

// Flush waits until the queue is empty or ctx ends.
func (q *queue) Flush(ctx context.Context) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-ctx.Done():
	}
}
