package health

import "github.com/omnirelay/leadership/wire/controlpb"

// AcceptLossVariable names the environment variable with which a process accepts that a crash of direct mode's store repeats jobs.
const AcceptLossVariable = "LEADERSHIP_ACCEPT_DATA_LOSS"

// VolatileStore finds that a crash of the store would erase the histories of jobs. The refusal of a registry's first job has the
// same words. Only Redis can be such a store.
func VolatileStore() *controlpb.Finding {
	return StoreNotDurable.finding("", "Redis reports neither an append-only file nor a replica, so finished jobs would run again after it crashes",
		"set appendonly yes on the server or add a replica, or accept that loss with the environment variable "+AcceptLossVariable+"=1")
}
