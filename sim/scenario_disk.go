package sim

func crashes() Scenario {
	s := baseline("crashes", "processes die at any port call, amid writes, and come back from what their disk kept")
	s.SnapshotEntries = 40
	s.SyncMax = Duration(20 * ms)
	s.Faults = []FaultRate{
		fault("replica-crash", 3*sec, 50*ms, 2*sec),
		fault("replica-crash-at-port", 2*sec, 50*ms, 2*sec),
		fault("replica-reboot", 15*sec, 0, 0),
		fault("all-crash", 15*sec, 50*ms, 1*sec),
		fault("disk-error", 12*sec, 0, 0),
		fault("isolate-replica", 5*sec, 200*ms, 3*sec),
		fault("isolate-registrar", 6*sec, 200*ms, 2*sec),
		fault("member-crash", 6*sec, 0, 0),
		fault("resource-restart", 4*sec, 100*ms, 1*sec),
	}
	return s
}

func slowDisk() Scenario {
	s := baseline("slow-disk", "disks that take up to seconds to sync, the registrar's too")
	s.Faults = []FaultRate{
		fault("slow-disk", 3*sec, 1*sec, 6*sec),
		fault("slow-registrar-disk", 5*sec, 1*sec, 5*sec),
		fault("member-pause", 6*sec, 500*ms, 4*sec),
		fault("isolate-member", 6*sec, 500*ms, 4*sec),
	}
	return s
}

func snapshots() Scenario {
	s := baseline("snapshots", "snapshots every few entries, replicas that fall behind and receive them, registrars that restart from them")
	s.SnapshotEntries = 6
	s.Faults = []FaultRate{
		fault("isolate-replica", 4*sec, 1*sec, 6*sec),
		fault("replica-crash", 5*sec, 100*ms, 3*sec),
		fault("isolate-registrar", 6*sec, 500*ms, 3*sec),
		fault("all-crash", 20*sec, 100*ms, 1*sec),
		fault("member-crash", 10*sec, 0, 0),
	}
	return s
}
