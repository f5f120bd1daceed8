package supervisor

// Isolation names the mechanism that finds and kills the descendants of a command.
type Isolation string

const (
	// Auto chooses Cgroup where it works, and None elsewhere. It never chooses a namespace.
	Auto Isolation = "auto"
	// PIDNamespace has the kernel kill all descendants, even if every helper process is killed. The command cannot see
	// other processes, so it takes locks that name a process id for stale. Without root it also gets a user namespace.
	PIDNamespace Isolation = "pidns"
	// Cgroup has a helper process kill all descendants at once through cgroup.kill.
	Cgroup Isolation = "cgroup"
	// None has a helper process adopt and kill descendants until none is left.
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
