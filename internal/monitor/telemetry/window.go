package telemetry

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
)

// vacancy is one stretch of a scope without leader.
type vacancy struct {
	scope string
	of    *past
	since time.Time // when it was first seen here
}

// vacate notes that a scope has no leader. Its window begins after delay.
func (h *history) vacate(scope string, sinceNs int64, delay time.Duration) {
	p := h.past(scope)
	p.led, p.vacantAt, p.vacantNs, p.delay, p.silent = false, time.Now(), sinceNs, delay, 0
	h.vacancies = append(h.vacancies, vacancy{scope: scope, of: p, since: p.vacantAt})
}

func (h *history) lasts(v vacancy) bool {
	return v.of.vacantAt.Equal(v.since) && h.scopes[v.scope] == v.of
}

// catchUp learns of the vacancies whose beginning or end no record told: it came with a snapshot.
func (h *history) catchUp(g *registry.Registry, s replica.Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replay.follow(g, s)
	if h.complete && h.installs == s.SnapshotInstalls {
		return
	}
	h.complete, h.installs, h.ttls = true, s.SnapshotInstalls, map[uint64]time.Duration{}
	for _, session := range slices.Concat(g.State().Sessions, g.State().EndedSessions) {
		h.ttls[session.Id] = time.Duration(session.TtlNs)
	}
	maps.DeleteFunc(h.scopes, func(id string, p *past) bool {
		now, declared := g.Scope(id)
		return !declared || now.Led != p.led
	})
	maps.DeleteFunc(h.idle, func(_ string, v vacancy) bool { return !h.lasts(v) })
	for _, id := range g.Unled() {
		if h.scopes[id] == nil {
			h.vacate(id, 0, 0)
		}
	}
}

// maxWanted bounds history.wanted, which is checked at every tick.
const maxWanted = 64

// wake starts to time the vacancies of scopes that were idle and are wanted again. No record reports that.
func (h *history) wake(g *registry.Registry) {
	wallNs := time.Now().UnixNano()
	maps.DeleteFunc(h.wanted, func(scope string, _ bool) bool {
		now, declared := g.Scope(scope)
		return !declared || now.Led || g.IdleAt(scope, wallNs)
	})
	if _, _, vacant := g.Count(); vacant == g.IdleScopes()+len(h.wanted) {
		return
	}
	for scope, v := range h.idle {
		if !g.IdleAt(scope, wallNs) {
			delete(h.idle, scope)
			if now, declared := g.Scope(scope); declared && !now.Led && h.lasts(v) {
				v.of.failed = false
				h.vacate(scope, now.VacantSinceWall, 0)
			}
		}
	}
}

// setIdleAside stops timing the vacancies of idle scopes, and forgets those that are over. It cannot wait until they are due,
// because a scope may be wanted again by then.
func (h *history) setIdleAside(g *registry.Registry) {
	if h.idle == nil {
		h.idle, h.wanted = map[string]vacancy{}, map[string]bool{}
	}
	wallNs, noneIdle := time.Now().UnixNano(), g.IdleScopes() == 0
	setAside := func(v vacancy) bool {
		switch {
		case noneIdle && v.of.fresh && v.of.vacantAt.Equal(v.since): // spares a cold start two lookups for each shard
			return false
		case !h.lasts(v):
			return true
		}
		idle := g.IdleAt(v.scope, wallNs)
		if idle {
			h.idle[v.scope] = v
		} else if len(h.wanted) < maxWanted {
			h.wanted[v.scope] = true
		}
		return idle
	}
	h.vacancies, h.delayed = slices.DeleteFunc(h.vacancies, setAside), slices.DeleteFunc(h.delayed, setAside)
}

// overdue takes the vacancies that last for longer than allowed and were not told yet, except for those of
// idle scopes. pending: others may become so.
func (h *history) overdue(g *registry.Registry, allowed time.Duration) (found []breach, pending bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.followWait(g)
	if h.waiting || h.replay.active() {
		return nil, true
	}
	h.wake(g)
	for len(h.starting) > 0 && (!h.lasts(h.starting[0]) || time.Since(h.starting[0].since) > allowed+startGrace) {
		h.delayed, h.starting = append(h.delayed, h.starting[0]), h.starting[1:]
	}
	h.setIdleAside(g)
	due := h.delayed
	h.delayed = nil
	for len(h.vacancies) > 0 && time.Since(h.vacancies[0].since) > allowed {
		due, h.vacancies = append(due, h.vacancies[0]), h.vacancies[1:]
	}
	for _, v := range due {
		late := time.Since(v.since) - allowed - v.of.excused()
		level := v.of.level(late)
		switch {
		case !h.lasts(v):
			continue
		case late > 0 && level < slog.LevelError:
			h.starting = append(h.starting, v)
		case late <= 0:
			h.delayed = append(h.delayed, v)
		}
		// The registry may be ahead of the records. A scope that it has removed or given a leader may have
		// been idle, and the record of an election says whether it was late.
		if now, declared := g.Scope(v.scope); late > 0 && declared && !now.Led && now.Spec.Kind != backupjob.Kind {
			found = append(found, h.breach(v, level, now.Spec.Kind))
		}
	}
	return found, len(h.vacancies)+len(h.delayed)+len(h.starting) > 0
}

// lingers is how long a leader may take to hand a scope over before the log tells of it.
const lingers = 10 * time.Second

// lingerer is a leadership that has been logged at a level.
type lingerer struct {
	fence uint64
	level slog.Level
}

// tellLingering logs the leaders that are slow to hand over: once as a warning, because a drain waits for loads and for work to
// stop, and later once as an error. It returns what the next call needs as told.
func (m *Metrics) tellLingering(ctx context.Context, asked []registry.ScopeStatus, told map[lingerer]bool) (now map[lingerer]bool) {
	now = map[lingerer]bool{}
	for _, s := range asked {
		since := time.Since(time.Unix(0, s.Ask.Since))
		if since < lingers || s.Ask.Preparing {
			continue
		}
		l := lingerer{s.Leader.Fence, slog.LevelWarn}
		if since > lingers+startGrace {
			l.level = slog.LevelError
		}
		if now[l] = true; !told[l] {
			m.o.Logger.Log(ctx, l.level, "leader has not released a scope that it was asked to hand over", "scope", s.Spec.Id, "leader", s.Leader.LeaderID, "fence", s.Leader.Fence, "asked", since,
				"command", "omnirelay mesh leaders evict --scope "+s.Spec.Id)
		}
	}
	return now
}

// WatchWindow counts and logs every vacancy that outlasts its election window while it
// lasts, until ctx ends; one that is over by then is told with the election that ended it.
// It counts on this process's clock from when the vacancy was first seen here, so neither
// wall clocks nor a restart make up a breach. It also logs leaders that do not let go.
//
// It looks once in an interval while either is under way, and else sleeps until the channel that
// changed returned is closed, as the next change of the registry does.
func (m *Metrics) WatchWindow(ctx context.Context, interval time.Duration, changed func() <-chan struct{}) {
	var lingering map[lingerer]bool
	for tick := time.Tick(interval); ctx.Err() == nil; {
		next := changed()
		var asked []registry.ScopeStatus
		var found []breach
		var pending bool
		m.o.View(func(g *registry.Registry, s replica.Status) {
			asked = g.HandOvers(mostNamed)
			m.history.catchUp(g, s)
			found, pending = m.history.overdue(g, m.o.MaxElectionWindow)
		})
		lingering = m.tellLingering(ctx, asked, lingering)
		m.reportBreaches(ctx, found)
		if !pending && len(asked) == 0 {
			await(ctx, next)
		}
		await(ctx, tick)
	}
}

func await[T any](ctx context.Context, c <-chan T) {
	select {
	case <-c:
	case <-ctx.Done():
	}
}
