//go:build !portable

package supervisor

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// statusField returns a field of the status file in a directory of /proc, or "" if the process is gone or hidden.
func statusField(directory, name string) string {
	status, _ := os.ReadFile(directory + "/status")
	_, rest, _ := strings.Cut(string(status), "\n"+name+":") // the kernel escapes newlines in a process's name
	value, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(value)
}

// descendants returns the process ids of this process's descendants. Its children are always included, even those
// that /proc hides (hidepid, ProtectProc). The descendants of a hidden process are found once they have been adopted.
func descendants() []int {
	own, _ := os.Readlink("/proc/self") // the helpers cannot start without it
	children := listedChildren
	if _, err := os.Stat("/proc/thread-self/children"); err != nil { // a kernel without CONFIG_PROC_CHILDREN
		children = scannedChildren()
	}
	return localIDs(walk(own, children))
}

// walk returns the descendants of a process, each once.
func walk(root string, children func(id string) []string) []string {
	found, seen := []string{root}, map[string]bool{root: true}
	for i := 0; i < len(found); i++ {
		for _, child := range children(found[i]) {
			if !seen[child] {
				seen[child] = true
				found = append(found, child)
			}
		}
	}
	return found[1:]
}

// listedChildren reads the kernel's lists of a process's children. A list can miss a child while another one exits.
func listedChildren(id string) (children []string) {
	lists, _ := filepath.Glob("/proc/" + id + "/task/*/children") // the pattern is valid
	for _, path := range lists {
		list, _ := os.ReadFile(path) // empty if the thread is gone
		children = append(children, strings.Fields(string(list))...)
	}
	return children
}

// scannedChildren reads the parent of every visible process, and returns a function that looks up children.
func scannedChildren() func(id string) []string {
	children := map[string][]string{}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, directory := range processes {
		parent := statusField(directory, "PPid")
		children[parent] = append(children[parent], filepath.Base(directory))
	}
	return func(id string) []string { return children[id] }
}

// localIDs converts ids in /proc into ids for system calls. They differ if /proc belongs to an outer PID namespace, as
// after `unshare --pid` without --mount-proc.
func localIDs(ids []string) (pids []int) {
	depth := len(strings.Fields(statusField("/proc/self", "NSpid"))) - 1
	for _, id := range ids {
		if depth > 0 {
			nested := strings.Fields(statusField("/proc/"+id, "NSpid"))
			if len(nested) <= depth {
				continue
			}
			id = nested[depth]
		}
		if pid, err := strconv.Atoi(id); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
