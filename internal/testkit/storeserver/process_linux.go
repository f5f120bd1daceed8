package storeserver

import (
	"github.com/prometheus/procfs"
)

// processes lists one process, or all; 0: all.
func processes(pid int) map[int]status {
	found := map[int]status{}
	all, _ := procfs.AllProcs() // without /proc none is found
	for _, p := range all {
		if pid != 0 && pid != p.PID {
			continue
		}
		if stat, err := p.Stat(); err == nil { // else it has ended
			found[p.PID] = status{state: stat.State[0], parent: stat.PPID}
		}
	}
	return found
}
