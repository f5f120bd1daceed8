package sim

import (
	"time"

	"github.com/omnirelay/leadership/core/log"
)

// Cause is a kind of fault whose failover time [Deployment.Measure] measures.
type Cause struct{ Name, About string }

// Causes lists all causes.
func Causes() []Cause {
	all := make([]Cause, len(slaCauses))
	for i, c := range slaCauses {
		all[i] = c.Cause
	}
	return all
}

type slaCause struct {
	Cause
	inject func(r *slaRun) (repair func())
}

var slaCauses = []slaCause{
	{Cause{"leader-killed", "A leader's process is killed, and no witness reports it."}, func(r *slaRun) func() { return r.killLeader(false) }},
	{Cause{"leader-exit-witnessed", "A leader's process is killed, and its witness reports it."}, func(r *slaRun) func() { return r.killLeader(true) }},
	{Cause{"leader-paused", "A leader's process is paused."}, (*slaRun).pauseLeader},
	{Cause{"leader-isolated", "A leader is cut off from the network."}, func(r *slaRun) func() { return r.cutOff(r.hitLeader().at) }},
	{Cause{"registrar-killed", "The registrar is killed as a leader resigns."}, (*slaRun).killRegistrar},
	{Cause{"registrar-silent", "The registrar's host vanishes as a leader resigns."}, func(r *slaRun) func() {
		return r.cutOff(r.w.nemesis.registrar().at)
	}},
	{Cause{"leader-and-registrar", "The hosts of a leader and of the registrar vanish together."}, func(r *slaRun) func() {
		return r.cutOff(r.hitLeader().at, r.w.nemesis.registrar().at)
	}},
	{Cause{"zone-lost", "All nodes and members in a leader's zone vanish."}, (*slaRun).loseZone},
	{Cause{"slow-disk", "The registrar's disk, or the external store, becomes slow as a leader resigns."}, (*slaRun).slowDisk},
	{Cause{"rolling-restart", "Each node in turn shuts down and restarts as a leader resigns."}, (*slaRun).restartNext},
	{Cause{"handover", "A leader resigns, and nothing fails."}, func(*slaRun) func() { return func() {} }},
	{Cause{"all-replaced", "All members are killed, and new processes start at once."}, func(r *slaRun) func() { return r.replaceAll(0) }},
	{Cause{successorsNew, "Leaders are killed and restarted in quick succession, and witnesses report it."}, func(r *slaRun) func() {
		return r.killLeader(true)
	}},
	{Cause{"split-leader", "A partition leaves a leader with a minority of the nodes."}, func(r *slaRun) func() {
		return r.cutOff(append(r.minority(false), r.hitLeader().at)...)
	}},
	{Cause{"split-leader-and-registrar", "A partition leaves a leader with a minority of the nodes that includes the registrar."}, func(r *slaRun) func() {
		return r.cutOff(append(r.minority(true), r.hitLeader().at)...)
	}},
	{Cause{"split-nodes", "A partition leaves the registrar in a minority as a leader resigns. Members reach both sides."}, (*slaRun).splitNodes},
}

// successorsNew is the cause whose faults do not wait for the cold start of the members that earlier faults have restarted.
const successorsNew = "successors-new"

const (
	// slowSync is the mean time of a write to a slow disk, unless ten ordinary writes take longer.
	slowSync = 500 * ms
	// slowFor is how long a disk stays slow, unless a lease is longer.
	slowFor = 2 * sec
	// restartTakes is how long a node is down during a rolling restart.
	restartTakes = sec
	// shutdownWithin is how long leaderd waits for another registrar when it shuts down.
	shutdownWithin = 10 * sec
)

// hitLeader picks the leader of a random scope as a victim.
func (r *slaRun) hitLeader() *member {
	m := r.leaders[r.anyScope()].member
	r.victims[m] = true
	return m
}

func (r *slaRun) killLeader(witnessed bool) func() {
	m := r.hitLeader()
	r.w.tracef(m.member, "%s is killed", m.processName())
	if m.Kill(); witnessed && !r.IgnoreExits {
		r.w.witness(m, r.w.replicas[r.rng.IntN(r.Nodes)], 0)
	}
	return m.boot
}

// replaceAll kills all members, and starts them again after a time.
func (r *slaRun) replaceAll(down time.Duration) func() {
	for _, m := range r.w.members {
		r.w.tracef(m.member, "%s is killed", m.processName())
		r.victims[m] = true
		m.Kill()
		r.w.After(down, m.boot)
	}
	return func() {}
}

func (r *slaRun) pauseLeader() func() {
	m := r.hitLeader()
	r.w.tracef(m.member, "%s is paused", m.processName())
	m.Pause(slaForever)
	return m.Continue
}

func (r *slaRun) killRegistrar() func() {
	registrar := r.w.nemesis.registrar()
	r.w.nemesis.crash(registrar)
	return registrar.boot
}

// cutOff cuts all links between some machines and the rest.
func (r *slaRun) cutOff(machines ...endpoint) (repair func()) {
	for _, at := range machines {
		r.w.tracef("", "%s is cut off", r.nameOf(at))
	}
	return r.silently(r.w.network.partition(machines, func(endpoint) bool { return true }))
}

// splitNodes cuts a minority with the registrar off from the other nodes and from the store.
func (r *slaRun) splitNodes() (repair func()) {
	side := r.minority(true)
	for _, at := range side {
		r.w.tracef("", "%s is cut off from the majority", r.nameOf(at))
	}
	return r.silently(r.w.network.partition(side, func(at endpoint) bool { return int(at) < r.Nodes || r.zoneOf(at) == noZone }))
}

// silently keeps the senders from learning of a cut that begins now.
func (r *slaRun) silently(mend func()) (repair func()) {
	began := r.w.Now
	r.w.network.silentCuts = true
	return func() {
		// The nodes would take hosts that keep returning sooner for busy ones, and wait longer for them.
		r.w.RunTo(max(r.w.Now, began+int64(r.ElectionTimeout+r.HeartbeatInterval)))
		mend()
	}
}

// minority draws as many nodes as a majority can spare, or one of two.
func (r *slaRun) minority(withRegistrar bool) (side []endpoint) {
	registrar := r.w.nemesis.registrar().at
	if withRegistrar {
		side = append(side, registrar)
	}
	for _, i := range r.rng.Perm(r.Nodes) {
		if at := endpoint(i); at != registrar && len(side) < max((r.Nodes-1)/2, 1) {
			side = append(side, at)
		}
	}
	return side
}

func (r *slaRun) nameOf(at endpoint) string {
	if int(at) < r.Nodes {
		return r.w.replicas[at].Name
	}
	return r.w.members[int(at)-r.Nodes].processName()
}

func (r *slaRun) loseZone() func() {
	zone := r.zoneOf(r.hitLeader().at)
	var machines []endpoint
	for at := range endpoint(r.Nodes + r.Members) {
		if r.zoneOf(at) == zone {
			machines = append(machines, at)
		}
	}
	for _, m := range r.w.members {
		if r.zoneOf(m.at) == zone {
			r.victims[m] = true
		}
	}
	return r.cutOff(machines...)
}

func (r *slaRun) slowDisk() func() {
	d := r.w.nemesis.registrar().disk
	setSync := func(mean time.Duration) {
		if r.w.store != nil {
			r.w.store.serveMax = mean * 3 / 2
		} else {
			d.syncMin, d.syncMax = mean/2, mean*3/2
		}
	}
	setSync(max(slowSync, 10*r.Sync))
	r.busy++
	r.w.After(max(slowFor, r.LeaseDuration), func() {
		setSync(r.Sync)
		r.partEnded()
	})
	return func() {}
}

// restartNext restarts the next node as leaderd does: a registrar hands the log over before it exits.
func (r *slaRun) restartNext() func() {
	node, deadline := r.w.replicas[r.injected%r.Nodes], r.w.Now+int64(shutdownWithin)
	node.receive(log.Input{HandOver: true})
	r.busy++
	var exit func()
	exit = func() {
		if node.status.IsRegistrar && r.Nodes > 1 && r.w.Now < deadline {
			r.w.After(ms, exit)
			return
		}
		r.w.tracef(node.Name, "shuts down")
		for _, c := range sortedConns(node.conns) {
			r.clients[c.member.index].closedByNode(c)
		}
		node.Kill()
		r.w.After(restartTakes, func() {
			node.boot()
			r.partEnded()
		})
	}
	exit()
	return func() {}
}
