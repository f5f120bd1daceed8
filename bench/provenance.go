package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// commit names the commit of the checkout, and says so if more than Markdown files differ from it.
func commit() string {
	head, err := exec.Command("git", "rev-parse", "--short=8", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	name := strings.TrimSpace(string(head))
	if exec.Command("git", "diff", "--quiet", "HEAD", "--", ":/", ":(top,exclude)*.md").Run() != nil {
		name += "-dirty"
	}
	return name
}

func hardware() string {
	cpus := fmt.Sprint(runtime.NumCPU(), " CPUs")
	if model := regexp.MustCompile(`model name\s*: (.+)`).FindSubmatch(value(os.ReadFile("/proc/cpuinfo"))); model != nil {
		cpus += fmt.Sprintf(" (%s)", model[1])
	}
	var kibibytes float64
	value(fmt.Sscan(string(value(os.ReadFile("/proc/meminfo"))), new(string), &kibibytes))
	return fmt.Sprintf("%s, %.0f GiB, %s/%s", cpus, kibibytes/(1<<20), runtime.GOOS, runtime.GOARCH)
}

// flags returns the flags that change what a row measures.
func (b *bench) flags() (flags string) {
	if b.quick {
		flags = "-quick"
	} else if b.percent != 100 {
		flags = fmt.Sprint("-percent ", b.percent)
	}
	if b.samples > 0 {
		flags += fmt.Sprint(" -samples ", b.samples)
	}
	if b.crowds != nil {
		flags += " -crowd " + strings.ReplaceAll(strings.Trim(fmt.Sprint(b.crowds), "[]"), " ", ",")
	}
	return flags + b.mesh.flags()
}

// noteSettings records the settings of a cluster of the current row. Grants are left out, because every cluster needs some.
func (r *report) noteSettings(yaml string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lines := slices.DeleteFunc(strings.Split(strings.TrimSpace(yaml), "\n"), func(line string) bool { return strings.HasPrefix(line, "access:") })
	if settings := strings.Join(lines, ", "); !slices.Contains(r.Changed[r.row], settings) {
		r.Changed[r.row] = append(r.Changed[r.row], settings)
	}
}
