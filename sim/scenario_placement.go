package sim

func coordinators() Scenario {
	s := baseline("coordinators", "coordinators assign shards to processes while they are paused and deposed, and workers crash")
	s.Members, s.Twins, s.Prepares, s.Duration, s.Quiet = 5, 2, true, Duration(50*sec), Duration(20*sec)
	s.Workload.AssignEvery, s.Workload.ProcessEvery = Duration(sec), Duration(5*sec)
	s.Faults = []FaultRate{
		fault("depose-coordinator", 5*sec, sec, 5*sec),
		fault("member-crash", 5*sec, 0, 0),
		fault("isolate-registrar", 12*sec, 500*ms, 3*sec),
	}
	return s
}

func assignedTasks() Scenario {
	s := baseline("assigned-tasks", "coordinators assign scopes that members create on demand, while idle scopes are removed")
	s.Members, s.Duration, s.Quiet = 5, Duration(40*sec), Duration(20*sec)
	s.Selective, s.ScopeQuota, s.CollectInterval = true, 2, Duration(sec)
	s.Workload.AssignEvery, s.Workload.DemandEvery = Duration(sec), Duration(3*sec)
	s.Faults = []FaultRate{fault("member-crash", 8*sec, 0, 0), fault("wall-leap", 5*sec, 0, 0)}
	return s
}

func parkedScopes() Scenario {
	s := coordinators()
	s.Name, s.About = "parked-scopes", "operators cordon scopes, while coordinators assign them and workers crash"
	s.Workload.ParkEvery, s.Workload.WithinMax = Duration(sec), Duration(2*sec)
	return s
}

func flappingZones() Scenario {
	s := baseline("zones", "scopes prefer zones or spread over them, while zones flap and are drained")
	s.Members, s.Zones, s.Duration, s.Quiet = 6, 3, Duration(50*sec), Duration(20*sec)
	s.Workload.ZoneEvery, s.Workload.TransferEvery, s.Workload.RetireEvery = Duration(3*sec), Duration(12*sec), 0
	s.Faults = []FaultRate{fault("zone-flaps", 6*sec, 2*sec, 10*sec), fault("isolate-registrar", 12*sec, 500*ms, 3*sec)}
	return s
}

func mixProcesses(m *mix) {
	m.Twins, m.Workload.ProcessEvery = m.rng.IntN(m.Members), m.between(500*ms, 5*sec)
	if m.chance(50) { // the registrar removes the cordons of processes that have been gone for an hour
		m.CollectInterval = m.between(500*ms, 3*sec)
		m.always(fault("wall-leap", 5*sec, 0, 0), fault("member-crash", 5*sec, 0, 0))
	}
}

func mixCoordinators(m *mix) {
	m.Workload.AssignEvery = m.between(400*ms, 4*sec)
	if m.Workload.AssignEvery < Duration(1500*ms) {
		m.Workload.ParkEvery = 3 * m.Workload.AssignEvery
	}
	m.some(60, fault("depose-coordinator", 8*sec, sec, 5*sec))
}

func mixZones(m *mix) {
	m.Zones, m.Workload.ZoneEvery = 2+m.rng.IntN(2), m.maybe(sec, 8*sec)
	m.some(60, fault("zone-flaps", 8*sec, sec, 10*sec))
}
