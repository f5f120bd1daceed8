package supervisor

// Isolation names the mechanism that finds and kills the descendants of a command.
type Isolation string

const (
	// Auto chooses the strongest isolation that works on this machine.
	Auto Isolation = "auto"
	// PIDNamespace has the kernel kill all descendants, even if the helper processes are stopped.
	PIDNamespace Isolation = "pidns"
	// Cgroup has a helper process kill all descendants at once through cgroup.kill. If both helpers are stopped, only
	// the command itself is killed.
	Cgroup Isolation = "cgroup"
	// None has a helper process walk the process tree and kill descendants until none is left. If both helpers are
	// stopped, only the command itself is killed.
	None Isolation = "none"
)

// Site is an isolation that [Survey] has found to work on this machine.
type Site struct {
	// Isolation is never Auto.
	Isolation Isolation
	// Warning describes the guarantees that are missing on this machine. It is empty if none is.
	Warning string
	// UserNS reports whether the PID namespace must be created inside a user namespace.
	UserNS bool
	// Group is the cgroup directory of one run. The package sets it.
	Group string
}
