package sim

import (
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
)

// slaRun drives a world in which nothing fails or restarts by itself. It injects one fault at a time into a healthy
// cluster, and waits for the effects of the new leaders.
type slaRun struct {
	*Deployment
	w       *World
	rng     *rand.Rand
	clients []sdkClient // by member

	leaders  map[string]slaLeader     // by scope: the member that last gained it
	unproven map[string]uint64        // by scope: the fence of that member, until an effect is accepted under it
	seen     map[core.SessionID]int64 // when each session was first seen
	cold     bool                     // faults do not wait for established successors
	injected int
	deposed  int
	// changedAt is when the latest fault began, or ended by itself. Every member must renew its lease after that.
	changedAt int64

	// The state of the current fault.
	victims map[*member]bool
	waiting map[string]uint64 // scopes without a working leader, and the fence that they lost
	endedAt int64             // when the last scope left waiting
	busy    int               // parts of the fault that are still under way and end by themselves
}

type slaLeader struct {
	member *member
	fence  uint64
}

const (
	// slaForever is longer than any measurement.
	slaForever = 10 * 365 * 24 * time.Hour
	// slaClockPPM is the rate error of ordinary clocks.
	slaClockPPM = 100
	// zoneRTT is the longest round trip within one of several zones.
	zoneRTT = 500 * time.Microsecond
	// slaPoll is how often a run tests what it waits for. Gaps are timed exactly, whatever its value.
	slaPoll = 25 * ms
)

func newSLARun(d *Deployment, seed uint64, out io.Writer) *slaRun {
	w := newWorld(Options{Seed: seed, Scenario: d.scenario(), Log: d.Log})
	if out != nil {
		w.trace = &trace{out: out, leases: map[*member]tracedLease{}}
		w.traceClocks()
	}
	r := driveSLA(w, d)
	r.separateZones()
	w.begin()
	w.nemesis.over = true
	return r
}

// driveSLA replaces the driver of a world that has not begun.
func driveSLA(w *World, d *Deployment) *slaRun {
	r := &slaRun{Deployment: d, w: w, rng: w.Source("sla"), clients: make([]sdkClient, d.Members),
		leaders: map[string]slaLeader{}, unproven: map[string]uint64{}, seen: map[core.SessionID]int64{}}
	w.driver, w.checks.light = r, true
	for i, m := range w.members {
		m.standing = stands{}
		r.clients[i] = sdkClient{m: m, tcp: d.TCP, order: r.rng.Perm(d.Nodes), rng: r.rng}
	}
	return r
}

// sdkMembers returns a driver whose clientOf and memberEnded give another driver's members the timing of the SDK.
func (w *World) sdkMembers() driver {
	r := &slaRun{w: w, rng: w.Source("sdk")}
	for _, m := range w.members {
		r.clients = append(r.clients, sdkClient{m: m, tcp: true, order: r.rng.Perm(len(w.replicas)), rng: r.rng})
	}
	return r
}

func (r *slaRun) separateZones() {
	w, d := r.w, r.Deployment
	for from := range endpoint(w.network.Size) {
		for to := range endpoint(w.network.Size) {
			if a, b := r.zoneOf(from), r.zoneOf(to); a != b || a == noZone {
				w.network.SetWay(from, to, (d.RTT-d.nearRTT())/2)
			}
		}
	}
}

func (d *Deployment) nearRTT() time.Duration {
	if d.Zones == 1 {
		return d.RTT
	}
	return min(d.RTT, zoneRTT)
}

func (d *Deployment) scenario() Scenario {
	s := baseline("sla", "one fault after another")
	s.Replicas, s.Members, s.Scopes, s.Resources, s.Subscribers = d.Nodes, d.Members, d.Scopes, 1, 0
	s.Duration, s.SafetyOnly, s.Workload, s.RebalanceInterval = Duration(slaForever), true, Workload{}, -1
	s.TTL, s.Epsilon, s.Clocks = Duration(d.LeaseDuration), d.ClockDrift, Clocks{MaxPPM: slaClockPPM}
	s.Patience = Duration(slaForever) // sdkClient decides when a member changes its node
	s.ElectionTimeout, s.HeartbeatInterval = Duration(d.ElectionTimeout), Duration(d.HeartbeatInterval)
	s.MinHeartbeatInterval = Duration(d.MinHeartbeatInterval)
	s.FormationMembers, s.SnapshotEntries, s.ViewBytes, s.Gossip.FastScopes = d.Members, d.SnapshotEntries, 0, d.FastScopes
	s.Network = Quality{DelayMin: d.nearRTT() * 45 / 100, DelayMax: d.nearRTT() * 55 / 100}
	s.SyncMin, s.SyncMax = Duration(d.Sync/2), Duration(d.Sync*3/2)
	s.Store.ServeMin, s.Store.ServeMax = s.SyncMin, s.SyncMax
	return s
}

// noZone is the zone of the guarded resource and of an external store, which survive the loss of any zone.
const noZone = -1

func (r *slaRun) zoneOf(at endpoint) int {
	switch i := int(at); {
	case i < r.Nodes:
		return i % r.Zones
	case i < r.Nodes+r.Members:
		return (i - r.Nodes) % r.Zones
	}
	return noZone
}

// The study restarts processes and judges liveness itself.
func (r *slaRun) begin()                {}
func (r *slaRun) finish()               {}
func (r *slaRun) healthChanged()        {}
func (r *slaRun) replicaEnded(*replica) {}

func (r *slaRun) memberEnded(m *member) { r.clients[m.index].reset() }

func (r *slaRun) configureReplica(c *log.Config) { c.MaxElectionWindow = r.MaxElectionWindow }

func (r *slaRun) configureMember(c *lease.MemberConfig) {
	c.Weight, c.Manual, c.RenewalLead, c.Backoff = 1, true, r.RenewalLeadTime, r.ElectionBackoff
}

// gained makes a new leader act at once.
func (r *slaRun) gained(m *member, t core.Token) {
	if had := r.leaders[t.Scope]; t.Fence > had.fence {
		r.lost(had.member, core.Token{Scope: t.Scope, Fence: had.fence}, "") // if it has not noticed that yet
		r.leaders[t.Scope], r.unproven[t.Scope] = slaLeader{m, t.Fence}, t.Fence
	}
	m.app.send(effect{scope: t.Scope, fence: t.Fence})
}

// lost counts a leader that the current fault deposed without hitting it. Its scope becomes part of the gap.
func (r *slaRun) lost(m *member, t core.Token, _ string) {
	if _, known := r.waiting[t.Scope]; r.waiting != nil && !known && r.leaders[t.Scope] == (slaLeader{m, t.Fence}) {
		r.deposed++
		r.waiting[t.Scope] = t.Fence
	}
}

func (r *slaRun) effectAccepted(e effect) {
	if r.unproven[e.scope] == e.fence {
		delete(r.unproven, e.scope)
	}
	if lost, known := r.waiting[e.scope]; known && e.fence > lost {
		delete(r.waiting, e.scope)
		r.endedAt = r.w.Now
	}
}

// await runs the world until a condition holds, and reports whether it did in time.
func (r *slaRun) await(holds func() bool) bool {
	for end := r.w.Now + int64(r.Patience()); !r.w.Over && r.w.Now < end; {
		if holds() {
			return true
		}
		r.w.RunTo(r.w.Now + int64(slaPoll))
	}
	return false
}

// renewedSince reports whether every member that the fault did not hit has had a keepalive acknowledged that it sent
// after an instant.
func (r *slaRun) renewedSince(at int64) bool {
	return !slices.ContainsFunc(r.w.members, func(m *member) bool {
		return !r.victims[m] && (!m.Up || m.core.Until(m.now()) <= m.Clock.At(at).Add(r.ClockDrift.Shrink(m.ttl)))
	})
}

// settle waits until all nodes are ready and every scope has a working leader, and then for a random time, so that
// faults hit at any point between two keepalives and two heartbeats. Unless cold is set, it also waits for established
// successors, because the gap would otherwise depend on how quickly the study injects its faults.
func (r *slaRun) settle() bool {
	healthy := func() bool {
		return (r.cold || r.established()) && r.renewedSince(r.changedAt) && r.nodesReady() && r.allLed()
	}
	for range 10 {
		if !r.await(healthy) {
			return false
		}
		r.w.RunTo(r.w.Now + r.rng.Int64N(int64(core.KeepaliveInterval(r.LeaseDuration))) + r.rng.Int64N(int64(r.HeartbeatInterval)))
		if !r.w.Over && healthy() {
			return true
		}
	}
	return false
}

// established reports whether any leader has a successor that is past its cold start, in which it takes shards in steps.
func (r *slaRun) established() bool {
	n := 0
	for _, m := range r.w.members {
		if since, known := r.seen[m.session]; !known {
			r.seen[m.session] = r.w.Now
		} else if m.session != 0 && r.w.Now-since >= int64(core.ColdStart) {
			n++
		}
	}
	return n >= 2
}

func (r *slaRun) nodesReady() bool {
	registrar := r.w.nemesis.registrar()
	return registrar.status.TermOpen && !slices.ContainsFunc(r.w.replicas, func(o *replica) bool {
		return !o.Up || !o.status.Ready || o.status.RaftTerm != registrar.status.RaftTerm
	})
}

// allLed reports whether every scope has a leader that has had an effect accepted. Counting is enough, because
// the checks end the run if two members hold one scope.
func (r *slaRun) allLed() bool {
	held := 0
	for _, m := range r.w.members {
		if !m.believed.lapsed(m) {
			held += len(m.believed.grants)
		}
	}
	return held == r.Scopes && len(r.unproven) == 0
}

// inject injects one fault and returns its gap. The fault lasts until every scope has a working leader again and all
// other members have renewed their leases despite it. It is then repaired.
func (r *slaRun) inject(c *slaCause) (gap time.Duration, ended bool) {
	began := r.w.Now
	r.changedAt = began
	r.victims, r.waiting = map[*member]bool{}, map[string]uint64{}
	r.w.tracef("", "fault: %s", c.Name)
	repair := c.inject(r)
	r.injected++
	for scope, l := range r.leaders {
		if r.victims[l.member] {
			r.waiting[scope] = l.fence
		}
	}
	if len(r.victims) == 0 {
		r.resignOne()
	}
	if !r.await(func() bool { return len(r.waiting) == 0 && r.busy == 0 && r.renewedSince(began) }) {
		return 0, false
	}
	gap = time.Duration(r.endedAt - began)
	r.w.tracef("", "the fault is repaired; the gap was %v", gap)
	r.victims, r.waiting = nil, nil
	repair()
	return gap, true
}

// partEnded is called when a part of the fault has ended by itself.
func (r *slaRun) partEnded() { r.busy, r.changedAt = r.busy-1, r.w.Now }

func (r *slaRun) anyScope() string { return r.w.scenario.scopeName(r.rng.IntN(r.Scopes)) }

// resignOne makes one leader resign. A fault that hits no leader is timed by how long it delays that handover.
func (r *slaRun) resignOne() {
	scope := r.anyScope()
	l := r.leaders[scope]
	r.waiting[scope] = l.fence
	l.member.act(func(core.Time) { l.member.app.giveUp(core.Token{Scope: scope, Fence: l.fence}) })
}
