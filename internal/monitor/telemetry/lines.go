package telemetry

import (
	"context"
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/logqueue"
)

// line is what one log line tells: a record, or what is wrong with it.
type line struct {
	level   slog.Level
	message string
	at      time.Time
	record  *core.Record
	more    []slog.Attr
}

// lines logs records. They come from the loop that keeps the leases, so they are formatted outside it.
type lines struct{ queue *logqueue.Handler }

func newLines(logger *slog.Logger) lines {
	if logger == nil {
		return lines{logqueue.New(slog.DiscardHandler)}
	}
	return lines{logqueue.New(logger.Handler())}
}

// add never blocks. If the line is dropped, the audit trail still has the record.
func (l lines) add(level slog.Level, message string, r *core.Record, more ...slog.Attr) {
	if l.queue.Enabled(context.Background(), level) {
		l.queue.Later(level, line{level, message, time.Now(), r, more}.entry)
	}
}

func (l line) entry() slog.Record {
	r, attrs := l.record, make([]slog.Attr, 0, 16)
	d := core.DetailsOf(r)
	switch kind := core.EventKind(r.Kind); {
	case kind == core.EventAssigned:
		attrs = append(attrs, slog.String("scope", r.Scope), slog.String("member", r.MemberId))
	case kind == core.EventScopeCordoned, kind == core.EventScopeUncordoned:
		attrs = append(attrs, slog.String("scope", r.Scope))
	case kind > core.EventSplitBrain: // of a member or a node
		attrs = append(attrs, slog.String("member", r.MemberId), slog.String("subject", r.Subject))
	default:
		attrs = append(attrs, slog.String("scope", r.Scope), slog.String("scopeKind", r.ScopeKind), slog.String("leader", r.MemberId),
			slog.Uint64("term", r.Term), slog.Uint64("fence", r.Fence))
	}
	attrs = append(attrs, slog.String("reason", r.Reason), slog.String("cursor", core.CursorOf(r).String()), slog.Uint64("seq", r.Seq),
		slog.String("correlationId", r.CorrelationId), slog.String("actor", r.Actor))
	if d.Process != "" {
		attrs = append(attrs, slog.String("process", d.Process))
	}
	if run := d.Run; run.Result != "" {
		attrs = append(attrs, slog.String("key", run.Key), slog.String("result", run.Result), slog.String("error", run.Error))
	}
	if d.CoordinatorScope != "" {
		attrs = append(attrs, slog.String("coordinatorScope", d.CoordinatorScope), slog.Uint64("coordinatorFence", d.CoordinatorFence))
	}
	if r.Why != "" {
		attrs = append(attrs, slog.String("why", r.Why))
	}
	if r.SilentNs > 0 {
		attrs = append(attrs, slog.Duration("silent", time.Duration(r.SilentNs)))
	}
	entry := slog.NewRecord(l.at, l.level, l.message, 0)
	entry.AddAttrs(append(attrs, l.more...)...)
	return entry
}

// Flush waits until the line of every record observed before is written, or ctx ends.
func (m *Metrics) Flush(ctx context.Context) { m.lines.queue.Flush(ctx) }
