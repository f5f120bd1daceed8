package sim

// unsentJobFields are the fields of protocol 5 that the workload of jobs does not send yet.
var unsentJobFields = []string{
	"Command.announce_period", "Command.edit_job", "BeginRun.period", "BeginRun.max_attempts", "BeginRun.max_run_ns", "BeginRun.since",
}
