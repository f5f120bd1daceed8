//go:build unix && !linux

package storeserver

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// processes lists one process, or all; 0: all.
func processes(pid int) map[int]status {
	which := "-A"
	if pid != 0 {
		which = "-p" + strconv.Itoa(pid)
	}
	lines, _ := exec.Command("ps", which, "-o", "pid=,ppid=,state=").Output() // fails when there is none
	found := map[int]status{}
	for line := range strings.Lines(string(lines)) {
		var pid, parent int
		var state string
		if _, err := fmt.Sscan(line, &pid, &parent, &state); err == nil {
			found[pid] = status{state: state[0], parent: parent}
		}
	}
	return found
}
