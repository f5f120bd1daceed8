package heaptrim

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// memoryLimit returns how many bytes the process may use: the least of the machine's memory and the limits of its cgroup and of those
// above it. It reads Linux's files below the directory root, and returns the largest number if they name no limit.
func memoryLimit(root string) uint64 {
	read := func(name ...string) string {
		text, _ := os.ReadFile(filepath.Join(root, path.Join(name...))) // a missing file names no limit
		return string(text)
	}
	limit := uint64(math.MaxUint64)
	lower := func(number string, unit uint64) {
		if n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 64); err == nil { // it may be "max"
			limit = min(limit, n*unit)
		}
	}
	if words := strings.Fields(read("proc/meminfo")); len(words) > 1 && words[0] == "MemTotal:" {
		lower(words[1], 1<<10)
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		for _, file := range limitFiles(strings.TrimSpace(line)) {
			lower(read("sys/fs/cgroup", file), 1)
		}
	}
	return limit
}

// limitFiles returns the files that may hold a limit for a line of /proc/self/cgroup. It includes those at the top of the hierarchy,
// which is where a container sees its own.
func limitFiles(line string) (files []string) {
	_, rest, _ := strings.Cut(line, ":")
	controllers, group, _ := strings.Cut(rest, ":")
	for group = path.Clean("/" + group); ; group = path.Dir(group) {
		if controllers == "" { // cgroup v2
			files = append(files, path.Join(group, "memory.max"), path.Join(group, "memory.high"))
		} else if slices.Contains(strings.Split(controllers, ","), "memory") {
			files = append(files, path.Join(controllers, group, "memory.limit_in_bytes"))
		}
		if group == "/" {
			return files
		}
	}
}
