package telemetry

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"github.com/omnirelay/leadership/core"
)

// What the log says of breaches.
const (
	unledTooLong     = "scope has had no leader for longer than maxElectionWindow"
	moreUnledTooLong = "more scopes have had no leader for longer than maxElectionWindow"
)

// mostNamed is how many scopes the log names at once: one member may take thousands with it.
const mostNamed = 100

// breach is a vacancy that has outlasted the window. A planned vacancy is reported at a lower level first, and as an error if it lasts.
type breach struct {
	scope   string
	unled   time.Duration
	level   slog.Level
	counted bool // at an earlier level
	failed  bool // see past
	named   bool // the log names it
}

func (h *history) breach(v vacancy, level slog.Level, kind string) breach {
	b := breach{scope: v.scope, unled: time.Since(v.since), level: level, counted: v.of.breached, failed: v.of.failed, named: h.mayName(level, kind)}
	v.of.breached, v.of.named = true, v.of.named || b.named
	return b
}

func (m *Metrics) countBreach(scope string, failed bool) {
	if m.breaches.Inc(); failed {
		m.lateFailovers.Inc()
		m.health.LateFailover(scope)
	}
}

func (m *Metrics) reportBreaches(ctx context.Context, found []breach) {
	for _, b := range found { // before logging, which may block
		if !b.counted {
			m.countBreach(b.scope, b.failed)
		}
	}
	var rest unnamed
	for _, b := range found {
		if b.named {
			m.o.Logger.Log(ctx, b.level, unledTooLong, "scope", b.scope, "unled", b.unled, "maxElectionWindow", m.o.MaxElectionWindow)
		} else {
			rest.add(b.level)
		}
	}
	rest.flush(m)
}

// nameBudget separates the limits on lines, so that warnings hide no error, and shards no other scope.
type nameBudget struct {
	level slog.Level
	shard bool
}

// mayName reports whether the log may name another breach. Others are only counted, because every shard of a long queue is one.
func (h *history) mayName(level slog.Level, kind string) bool {
	if h.names == nil {
		h.names = map[nameBudget]*rate.Limiter{}
	}
	key := nameBudget{level, kind == core.KindShard}
	if h.names[key] == nil {
		h.names[key] = rate.NewLimiter(mostNamed/5, mostNamed)
	}
	return h.names[key].Allow()
}

// unnamed counts the breaches that share one line, which has the highest of their levels.
type unnamed struct {
	scopes int
	level  slog.Level
}

func (u *unnamed) add(level slog.Level) { u.scopes, u.level = u.scopes+1, max(u.level, level) }

func (u *unnamed) flush(m *Metrics) {
	if u.scopes > 0 {
		slog.New(m.lines.queue).Log(context.Background(), u.level, moreUnledTooLong, "scopes", u.scopes)
	}
	*u = unnamed{}
}
