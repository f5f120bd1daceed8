package telemetry

import (
	"log/slog"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Three kinds of time without a leader do not count towards the election window: the delays that the electors of a
// Kubernetes Lease choose, the wait after a restore or fence jump, and incidents from before this node started.

// startGrace is how much longer than the window a start or a deployment may leave a scope vacant before that is an error.
const startGrace = time.Minute

// longestFailover is the longest vacancy that is timed as a failover. The next use of a dead process's lock can come days later.
const longestFailover = time.Hour

// electionTime is how long an election may take once a lease has been waited out.
const electionTime = time.Second

// extension returns by how much a leader's TTL lengthens the election window of its scope.
func (o *Options) extension(ttl time.Duration) time.Duration {
	return max(0, o.ClockDrift.Stretch(ttl)+electionTime-o.MaxElectionWindow)
}

// excused returns how much longer than maxElectionWindow a vacancy may last from when it was first seen.
func (p *past) excused() time.Duration { return p.delay + max(0, p.extension-p.silent) }

// leaderFailed reports whether a record ends a leadership that was not given up in order.
func leaderFailed(r *core.Record) bool {
	return core.EventKind(r.Kind) == core.EventExpired || core.DetailsOf(r).WorkFailed
}

// level says how serious it is that a vacancy has exceeded its window and its delay by some time.
func (p *past) level(late time.Duration) slog.Level {
	if p.failed || p.excused()+late > startGrace {
		return slog.LevelError
	}
	if p.fresh {
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// electorDelay returns how long electors may take to notice that the leadership that r ends has expired. Each elector
// times a Lease from when it first read the last renewal, which can be up to one duration late.
func (p *past) electorDelay(r *core.Record) time.Duration {
	if core.EventKind(r.Kind) != core.EventExpired || !strings.HasPrefix(r.Scope, "lease/") || strings.Count(r.Scope, "/") != 2 {
		return 0
	}
	return p.ttl
}

// leaderTTL returns the TTL of the session that a record elects. The record holds a fixed share of it.
func leaderTTL(elected *core.Record) time.Duration {
	return time.Duration(float64(elected.LeaseNs) / core.HeardLease(time.Second).Seconds())
}

// followWait notes whether elections wait after a restore or fence jump. When the wait ends, the window of every vacancy
// begins again.
func (h *history) followWait(g *registry.Registry) {
	ended := h.waiting && g.Wait() == 0
	h.waiting = g.Wait() > 0
	if !ended {
		return
	}
	for scope, p := range h.scopes {
		if !p.led && !p.breached {
			h.vacate(scope, 0, p.delay)
			p.waited = true
		}
	}
}

// replay recognises the records that a node applies while it catches up after its start.
type replay struct {
	beforeNs int64 // when the node started; 0: no record is replayed
	// until is the revision at which the node was first ready, or 0. It keeps a wrong wall clock from hiding later records.
	until uint64
}

func (p *replay) follow(g *registry.Registry, s replica.Status) {
	if p.active() && s.Ready {
		p.until = g.Revision()
	}
}

func (p *replay) active() bool { return p.beforeNs != 0 && p.until == 0 }

func (p *replay) covers(r *core.Record) bool {
	return r.WallNs < p.beforeNs && (p.active() || r.Revision <= p.until)
}
