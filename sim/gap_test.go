package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
)

// causes are those of config.Config.Gaps. Each befalls the leader m of a scope, the registrar r, or
// both, for d.
var causes = map[string]func(n *nemesis, m *member, r *replica, d time.Duration){
	"member": func(n *nemesis, m *member, _ *replica, d time.Duration) {
		if n.rng.IntN(2) == 0 {
			n.silence(m, d)
		} else {
			m.die()
		}
	},
	"member-killed-fast": func(_ *nemesis, m *member, _ *replica, _ time.Duration) { m.die() },
	"member-exit-witnessed": func(n *nemesis, m *member, _ *replica, _ time.Duration) {
		m.die()
		n.w.witness(m, n.anyReplica(), 0)
	},
	"member-silent-fast": func(n *nemesis, m *member, _ *replica, d time.Duration) { n.silence(m, d) },
	"hand-over": func(_ *nemesis, m *member, _ *replica, _ time.Duration) {
		m.act(func(now core.Time) {
			for _, h := range m.core.Held(now) {
				m.app.giveUp(h.Token)
			}
		})
	},
	"registrar-killed": func(n *nemesis, _ *member, r *replica, d time.Duration) {
		r.gone = true // nothing restarts it
		r.Kill()
		n.w.After(d, func() { r.gone = false; r.boot() })
	},
	"registrar-silent": func(n *nemesis, _ *member, r *replica, d time.Duration) { n.vanish(r, d) },
	"member-and-registrar": func(n *nemesis, m *member, r *replica, d time.Duration) {
		n.vanish(r, d)
		n.silence(m, d)
	},
}

// ofShards selects the gaps that TestTheWaitOfShardsIsAsExplained measures.
func ofShards(g config.Gap) bool { return strings.HasPrefix(g.Cause, "shards-") }

// die kills a member. Its next life does not know that this one is dead.
func (m *member) die() {
	m.Kill()
	m.replaces = 0
}

func (n *nemesis) silence(m *member, d time.Duration) {
	if n.rng.IntN(2) == 0 {
		m.Pause(d)
	} else {
		n.cutLinks(n.linksOf(m), d)
	}
}

func (n *nemesis) vanish(r *replica, d time.Duration) {
	n.cutLinks(append(n.linksAmongReplicas(r), n.linksToMembers(r)...), d)
}

// drawSettings draws settings, and a world that is as config.Config.Gaps assumes: a near one, where disks
// and networks take no longer than usual, or the worst.
func drawSettings(rng *rand.Rand, log Log, near bool) (config.Config, Scenario) {
	c := config.Default()
	c.Peers = make([]config.Peer, 3+2*rng.IntN(2))
	if log == LogCAS {
		c.Registry.Store, c.Peers = config.StoreEtcd, make([]config.Peer, 2+rng.IntN(2))
	}
	c.LeaseDuration = between(500*ms, 2*sec, rng)
	c.ElectionTimeout = between(300*ms, sec, rng)
	c.HeartbeatInterval = c.ElectionTimeout * time.Duration(10+rng.IntN(20)) / 100
	c.ClockDrift = core.Epsilon(1 + rng.IntN(50))

	s := baseline("gaps", "one failure after another")
	s.Replicas, s.Members, s.Scopes, s.Subscribers = len(c.Peers), 3, 3, 0
	s.Duration, s.SafetyOnly, s.Workload, s.RebalanceInterval = Duration(24*time.Hour), true, Workload{}, -1
	s.TTLs = []Duration{Duration(c.LeaseDuration)}
	s.ViewBytes = core.MaxViewBytes // as in leaderd; each further part of a view takes a round trip
	s.ElectionTimeout, s.HeartbeatInterval = Duration(c.ElectionTimeout), Duration(c.HeartbeatInterval)
	s.Epsilon, s.Clocks = c.ClockDrift, Clocks{MaxPPM: 1000 * c.ClockDrift.Permille(), Edge: true}
	// Broken connections are noticed, and gossip itself says nothing.
	s.Gossip = GossipSetup{Every: s.Duration, SuspectAfter: s.Duration, DeadAfter: s.Duration, FastScopes: 1}
	s.Network, s.SyncMax = Quality{DelayMin: 100 * time.Microsecond, DelayMax: 500 * time.Microsecond}, Duration(ms)
	if !near {
		s.Network, s.SyncMax, s.Store.ServeMax = Quality{DelayMin: 8 * ms, DelayMax: 10 * ms}, Duration(2*ms), Duration(25*ms)
	}
	return c, s
}

// until plays until a condition holds, or for limit, and returns how long that took.
func (w *World) until(limit time.Duration, holds func() bool) time.Duration {
	from := w.Now
	for !w.Over && w.Now < from+int64(limit) && !holds() {
		w.Step()
	}
	return time.Duration(w.Now - from)
}

// leaderOf returns who believes that it leads a scope, under the highest fence.
func (w *World) leaderOf(scope string) (leader *member, fence uint64) {
	for _, m := range w.members {
		if t, ok := m.believes(scope); ok && t.Fence > fence {
			leader, fence = m, t.Fence
		}
	}
	return leader, fence
}

// newestTerm returns the latest term that takes commands, and its registrar.
func (w *World) newestTerm() (registrar *replica, term uint64) {
	for _, r := range w.replicas {
		if r.Up && r.status.TermOpen && r.status.RaftTerm > term {
			registrar, term = r, r.status.RaftTerm
		}
	}
	return registrar, term
}

// timeGap returns how long a gap of the cause lasts.
func (w *World) timeGap(t *testing.T, gap *config.Gap) time.Duration {
	scope := w.scenario.scopeName(2)
	if strings.HasSuffix(gap.Cause, "-fast") {
		scope = w.scenario.scopeName(0)
	}
	leader, fence := w.leaderOf(scope)
	registrar, term := w.newestTerm()
	if leader == nil || registrar == nil {
		t.Fatalf("nobody leads %s, or the log, before %s: %v", scope, gap.Cause, w.checks.violations)
	}
	causes[gap.Cause](w.nemesis, leader, registrar, gap.Sum.Worst)
	return w.until(time.Minute, func() bool {
		if strings.HasPrefix(gap.Cause, "registrar-") {
			_, newest := w.newestTerm()
			return newest > term
		}
		_, newest := w.leaderOf(scope)
		return newest > fence
	})
}

// `leaderd config explain` is right: with any settings, no gap is longer than the worst that it
// tells, and half of the gaps are within a factor of two of the usual.
func TestGapsAreAsExplained(t *testing.T) {
	for _, log := range []Log{LogRaft, LogCAS} {
		ofUsual := map[string][]float64{} // by cause
		for seed := range uint64(8) {
			rng, near := rand.New(rand.NewPCG(seed, 13)), seed%2 == 0
			c, s := drawSettings(rng, log, near)
			w := newWorld(Options{Seed: seed, Scenario: s, Log: log})
			for _, m := range w.members {
				m.standing = stands{} // for all scopes alike
			}
			w.begin()
			w.nemesis.over = true // nothing else fails
			for _, gap := range slices.DeleteFunc(c.Gaps(), ofShards) {
				for range 4 {
					settle := 3*(c.LeaseDuration+c.ElectionTimeout) + time.Duration(rng.Int64N(int64(sec)))
					w.until(settle, func() bool { return false })
					took := w.timeGap(t, &gap)
					if took > gap.Sum.Worst {
						t.Errorf("%s, seed %d: %s took %v, explained as %+v", log, seed, gap.Cause, took, gap)
					}
					if near {
						ofUsual[gap.Cause] = append(ofUsual[gap.Cause], float64(took)/float64(gap.Sum.Usual))
					}
				}
			}
			w.stop()
			for _, v := range w.checks.violations {
				t.Errorf("%s, seed %d: %v", log, seed, v)
			}
		}
		for cause := range causes {
			all := slices.Sorted(slices.Values(ofUsual[cause]))
			if median := all[len(all)/2]; median < 0.5 || median > 2 {
				t.Errorf("%s: %s takes %.2f of what is explained as usual", log, cause, median)
			} else {
				t.Logf("%s: %s takes %.2f of what is explained as usual", log, cause, median)
			}
		}
	}
}
