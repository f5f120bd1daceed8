package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// GossipSetup says how members gossip. With the zero value they do not, and a connection that
// breaks is not reported as broken either.
type GossipSetup struct {
	// Every is the mean interval at which a member gossips; 0: never.
	Every Duration
	// Late bounds the delay of gossip while no fault adds to it.
	Late Duration
	// SuspectAfter and DeadAfter are the silences after which a replica's gossip calls a
	// member suspect, and dead.
	SuspectAfter, DeadAfter Duration
	// FastScopes is how many of the scopes fail over fast.
	FastScopes int
}

// gossip carries reports about members to the replicas, apart from all other traffic. It is
// honest, and late, unless a fault makes it lie.
type gossip struct {
	w     *World
	rng   *rand.Rand
	views [][]gossipView // by replica and member
	late  time.Duration  // added by faults
}

// gossipView is what one replica's gossip knows about one member.
type gossipView struct {
	heardAt int64
	told    core.Health
	lie     core.Health // reported in place of what is known; HealthUnknown: nothing
	bad     bool        // another lie: that the member runs an unsupported version
	badAt   int64       // since when the replica is told that; 0: it is not
}

func newGossip(w *World, rng *rand.Rand) *gossip { return &gossip{w: w, rng: rng} }

func (g *gossip) on() bool { return g.w.scenario.Gossip.Every > 0 }

func (g *gossip) begin() {
	if !g.on() {
		return
	}
	for range g.w.replicas {
		g.views = append(g.views, make([]gossipView, len(g.w.members)))
	}
	for _, m := range g.w.members {
		g.w.After(spread(g.rng, g.w.scenario.Gossip.Every.D()), func() { g.round(m) })
	}
	g.w.After(100*ms, g.detectSilent)
}

// round lets every replica hear a member.
func (g *gossip) round(m *member) {
	if m.Up && !m.Paused && m.core != nil {
		for _, r := range g.w.replicas {
			if g.reaches(m, r) {
				g.w.After(g.delay(), func() { g.heard(r, m) })
			}
		}
	}
	g.w.After(spread(g.rng, g.w.scenario.Gossip.Every.D()), func() { g.round(m) })
}

// reaches reports whether a member's gossip can reach a replica, directly or through one
// other machine.
func (g *gossip) reaches(m *member, r *replica) bool {
	through := func(at endpoint) bool { return g.w.network.Open(m.at, at) && g.w.network.Open(at, r.at) }
	return through(m.at) || slices.ContainsFunc(g.w.replicas, func(o *replica) bool { return o.Up && through(o.at) }) ||
		slices.ContainsFunc(g.w.members, func(o *member) bool { return o.Up && through(o.at) })
}

func (g *gossip) delay() time.Duration {
	d := time.Duration(g.rng.Int64N(int64(g.w.scenario.Gossip.Late) + 1))
	if g.late > 0 {
		d += time.Duration(g.rng.Int64N(int64(g.late)))
	}
	return d
}

func (g *gossip) heard(r *replica, m *member) {
	v := &g.views[r.id-1][m.index]
	v.heardAt = g.w.Now
	g.tell(r, m, core.HealthAlive)
}

// tell reports a member to a replica, or the lie in place of the truth.
func (g *gossip) tell(r *replica, m *member, health core.Health) {
	v := &g.views[r.id-1][m.index]
	v.told = health
	if v.lie != core.HealthUnknown {
		health = v.lie
	}
	if health == core.HealthSuspect || health == core.HealthDead {
		g.w.checks.causes.suspectedAt[m] = g.w.Now
	}
	switch {
	case !v.bad || !r.Up || m.twin():
		v.badAt = 0
	case v.badAt == 0:
		v.badAt = g.w.Now
	default:
		g.w.checkHeeded(r, m, v.badAt)
	}
	if r.Up && !m.twin() {
		r.receive(log.Input{Gossip: &core.GossipNews{MemberID: m.member, Health: health, Unsupported: v.bad}})
	}
}

// detectSilent makes every replica's gossip report the members that are silent.
func (g *gossip) detectSilent() {
	s := &g.w.scenario.Gossip
	for _, r := range g.w.replicas {
		for _, m := range g.w.members {
			v := &g.views[r.id-1][m.index]
			silent := time.Duration(g.w.Now - v.heardAt)
			switch {
			case v.heardAt == 0:
			case silent > s.DeadAfter.D() && v.told == core.HealthSuspect:
				g.tell(r, m, core.HealthDead)
			case silent > s.SuspectAfter.D() && v.told == core.HealthAlive:
				g.tell(r, m, core.HealthSuspect)
			}
		}
	}
	g.w.After(100*ms, g.detectSilent)
}

// left tells every replica that a member left in order.
func (g *gossip) left(m *member) {
	if !g.on() {
		return
	}
	for _, r := range g.w.replicas {
		g.w.After(g.delay(), func() {
			if !m.Up {
				g.tell(r, m, core.HealthLeft)
			}
		})
	}
}

// untouched reports whether neither a replica's gossip nor the log calls a member's version
// unsupported. Such a member is not elected until gossip says otherwise.
func (g *gossip) untouched(m *member) bool {
	told := slices.ContainsFunc(g.views, func(of []gossipView) bool { return of[m.gossiper().index].bad })
	return !told && !g.w.checks.reference.unsupported[m.member]
}

// lie makes gossip say something false about a member to some replicas, or all, for d.
func (n *nemesis) lie(d time.Duration, health core.Health, bad bool) {
	g := n.w.gossip
	m := n.anyMember()
	all := g.rng.IntN(2) == 0
	for _, r := range n.w.replicas {
		if !all && g.rng.IntN(2) == 0 {
			continue
		}
		v := &g.views[r.id-1][m.index]
		v.lie, v.bad = health, bad
		n.w.tracef(m.member, "gossip lies to %s about %s for %v: %v, unsupported %v", r.Name, m.member, d, health, bad)
		g.tell(r, m, v.told)
		n.lasting(d, func() {
			v.lie, v.bad = core.HealthUnknown, false
			g.tell(r, m, v.told)
		})
	}
}

// splitViews makes gossip tell every replica something else about every member.
func (n *nemesis) splitViews(d time.Duration) {
	g := n.w.gossip
	for _, r := range n.w.replicas {
		for _, m := range n.w.members {
			v := &g.views[r.id-1][m.index]
			v.lie = core.Health(1 + g.rng.IntN(int(core.HealthLeft)))
			n.w.tracef(m.member, "gossip tells %s for %v that %s is %v", r.Name, d, m.member, v.lie)
			g.tell(r, m, v.told)
			n.lasting(d, func() {
				v.lie = core.HealthUnknown
				g.tell(r, m, v.told)
			})
		}
	}
}

// lateGossip delays gossip, so that it also arrives out of order.
func (n *nemesis) lateGossip(d time.Duration) {
	g := n.w.gossip
	late := time.Duration(1 + g.rng.Int64N(int64(3*n.w.scenario.TTL)))
	g.late = max(g.late, late)
	n.w.tracef("", "gossip is up to %v late for %v", g.late, d)
	n.lasting(d, func() { g.late = 0 })
}

// falseClaim makes a member claim a scope that it does not lead in all its keepalives.
func (n *nemesis) falseClaim(d time.Duration) {
	m := n.anyMember()
	if m.falsely.Fence != 0 {
		return
	}
	m.falsely = core.Claim{Scope: n.w.scenario.scopeName(n.rng.IntN(n.w.scenario.Scopes + 2)), Fence: 1 + uint64(n.rng.IntN(400))}
	n.w.tracef(m.member, "%s claims %s under fence %d for %v", m.member, m.falsely.Scope, m.falsely.Fence, d)
	n.lasting(d, func() { m.falsely = core.Claim{} })
}
