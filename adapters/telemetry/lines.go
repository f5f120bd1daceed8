package telemetry

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/omnirelay/leadership/core"
)

// maxLines bounds the lines that wait for a log that does not take them: as many as
// the history keeps.
const maxLines = core.MaxHistory

// line is what one log line tells: a record, or what is wrong with it.
type line struct {
	level   slog.Level
	message string
	record  *core.Record
	more    []slog.Attr
}

// lines are log lines on their way. Records come from the loop that keeps the leases,
// and a log may block: its reader may have stopped. So a goroutine, there while lines
// are, writes them.
type lines struct {
	logger  *slog.Logger
	mu      sync.Mutex
	waiting []line
	writing []line        // the writer's own
	idle    chan struct{} // closed when the writer has ended; nil: there is none
	dropped prometheus.Counter
}

// add never blocks. What is beyond maxLines is counted and lost to the log; the audit
// trail has it.
func (l *lines) add(level slog.Level, message string, r *core.Record, more ...slog.Attr) {
	if !l.logger.Enabled(context.Background(), level) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == maxLines {
		l.dropped.Inc()
		return
	}
	if l.waiting = append(l.waiting, line{level, message, r, more}); l.idle == nil {
		l.idle = make(chan struct{})
		go l.drain()
	}
}

func (l *lines) drain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.waiting) > 0 {
		l.writing, l.waiting = l.waiting, l.writing[:0]
		l.mu.Unlock()
		for _, one := range l.writing {
			_ = l.logger.Handler().Handle(context.Background(), one.entry()) // there is nobody to tell
		}
		clear(l.writing)
		l.mu.Lock()
	}
	close(l.idle)
	l.idle = nil
}

func (l line) entry() slog.Record {
	r, attrs := l.record, make([]slog.Attr, 0, 16)
	if core.EventKind(r.Kind) > core.EventSplitBrain { // of a member or a node
		attrs = append(attrs, slog.String("member", r.MemberId), slog.String("subject", r.Subject))
	} else {
		attrs = append(attrs, slog.String("scope", r.Scope), slog.String("scopeKind", r.ScopeKind), slog.String("leader", r.MemberId),
			slog.Uint64("term", r.Term), slog.Uint64("fence", r.Fence))
	}
	attrs = append(attrs, slog.String("reason", r.Reason), slog.String("cursor", core.CursorOf(r).String()), slog.Uint64("seq", r.Seq),
		slog.String("correlationId", r.CorrelationId), slog.String("actor", r.Actor))
	if r.Why != "" {
		attrs = append(attrs, slog.String("why", r.Why))
	}
	if r.SilentNs > 0 {
		attrs = append(attrs, slog.Duration("silent", time.Duration(r.SilentNs)))
	}
	entry := slog.NewRecord(time.Now(), l.level, l.message, 0)
	entry.AddAttrs(append(attrs, l.more...)...)
	return entry
}

// Flush waits until the line of every record observed before is written, or ctx ends.
func (m *Metrics) Flush(ctx context.Context) {
	m.lines.mu.Lock()
	idle := m.lines.idle
	m.lines.mu.Unlock()
	if idle != nil {
		await(ctx, idle)
	}
}
