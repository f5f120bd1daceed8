package supervisor

// Isolation is what holds the descendants of a command together.
type Isolation string

const (
	// Auto is the strongest of the others that works here.
	Auto Isolation = "auto"
	// PIDNamespace: the kernel kills all, whatever is stopped and whatever they did.
	PIDNamespace Isolation = "pidns"
	// Cgroup: all are killed at once through cgroup.kill, by init or the fuse. Where both
	// are stopped, only CMD itself is killed.
	Cgroup Isolation = "cgroup"
	// None: the tree of processes is walked and killed until none is left. Where init and
	// the fuse are stopped, only CMD itself is killed.
	None Isolation = "none"
)

// Site is an isolation that Survey tried on this machine and that works.
type Site struct {
	Isolation Isolation
	Warning   string // what is not promised here; empty: nothing is left out
	UserNS    bool   // the PID namespace needs a user namespace around it
	Group     string // the folder of the cgroup of one run
}
