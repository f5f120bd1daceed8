package sim

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
)

// mixShards draws a service with named workers and more shards than a first step.
func mixShards(m *mix) {
	m.Scopes, m.Workload.ShutdownEvery = 16+m.rng.IntN(14), m.between(6*sec, 20*sec)
	m.Workload.ProcessEvery = cmp.Or(m.Workload.ProcessEvery, Duration(15*sec))
	m.ViewBytes = max(m.ViewBytes, 2_000)
	if m.chance(50) {
		m.Capacity = 1 + m.rng.IntN(m.Scopes/3)
		m.CapacityForAll = m.chance(50)
	}
	m.some(20, fault("members-restart-in-turn", sec, 0, 0))
}

func shardedService() Scenario {
	s := coordinators()
	s.Name, s.About = "sharded-service", "workers with capacities start, crash and shut down, and lose their leases in outages"
	s.Members, s.Twins, s.Scopes, s.Capacity, s.ViewBytes, s.FormationMembers = 4, 1, 40, 10, 0, 0
	s.Workload.AssignEvery, s.Workload.ProcessEvery, s.Workload.ShutdownEvery = Duration(10*sec), Duration(20*sec), Duration(20*sec)
	s.Faults = []FaultRate{fault("member-crash", 6*sec, 0, 0), fault("all-crash", 12*sec, 0, 0)}
	return s
}

func fullWorkers() Scenario {
	s := shardedService()
	s.Name, s.About = "full-workers", "every worker has a capacity, and the shards fit only while all workers run"
	s.Capacity, s.CapacityForAll = 7, true
	return s
}

func restartingWorkers() Scenario {
	s := baseline("restarting-workers", "three workers restart in turn, so that every candidate of a shard is always new")
	s.Members, s.Scopes, s.ViewBytes, s.Duration, s.Quiet = 3, 120, 0, Duration(22*sec), Duration(8*sec)
	s.Workload = Workload{EffectEvery: Duration(sec)}
	s.Faults = []FaultRate{{Fault: "members-restart-in-turn", Every: Duration(800 * ms), Steady: true}}
	return s
}

func fewWorkers() Scenario {
	s := baseline("few-workers", "two workers crash and pause so often that shards have only new or unresponsive candidates")
	s.Members, s.Scopes, s.ViewBytes, s.Duration, s.Quiet = 2, 30, 0, Duration(50*sec), Duration(10*sec)
	s.Workload = Workload{EffectEvery: Duration(sec), OpenMax: Duration(sec)}
	s.Faults = []FaultRate{fault("member-crash", 3*sec, 0, 0), fault("member-pause", 2*sec, sec, 1700*ms)}
	return s
}

func absentWorkers() Scenario {
	s := fewWorkers()
	s.Name, s.About, s.Members = "absent-workers", "the cluster has outages while workers serve the shards of others that are away", 5
	s.Faults = []FaultRate{fault("member-pause", 8*sec, 8*sec, 15*sec), fault("all-crash", 8*sec, 0, 0)}
	return s
}

func (m *member) capacity() int {
	if m.index%3 == 2 && !m.w.scenario.CapacityForAll {
		return 0
	}
	return m.w.scenario.Capacity
}

// shutDown drains the member's scopes, and closes its session a while later.
func (a *app) shutDown(core.Time) {
	m, w := a.m, a.m.w
	if w.nemesis.over {
		return
	}
	w.tracef(m.member, "%s shuts down", m.processName())
	selectors := m.standing.selectors()
	for _, sel := range selectors {
		m.core.Drain(sel)
	}
	m.closing = true
	w.healthChanged()
	a.after(2*sec, func() { a.close(0) })
}
