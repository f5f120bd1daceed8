package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/adapters/spawn"
)

// process is a server, or a member in a process of its own.
type process struct {
	name    string
	command []string
	log     string
	*spawn.Process
}

// launched are all processes, which end with this one.
var launched struct {
	sync.Mutex
	all []*spawn.Process
}

// endAll ends all that were started, and lets no other start.
func endAll() {
	launched.Lock()
	for _, p := range launched.all {
		p.Kill()
	}
}

// start starts it, for the first time or again.
func (p *process) start() {
	launched.Lock()
	defer launched.Unlock()
	p.Process = value(spawn.StartLogged(exec.Command(p.command[0], p.command[1:]...), p.log))
	launched.all = append(launched.all, p.Process)
}

func (p *process) pause() { p.Signal(syscall.SIGSTOP) }

// mustRun fails when it has ended by itself.
func (p *process) mustRun() {
	if p.Ended() {
		panic(failure{fmt.Errorf("%s has ended: %s: %s", p.name, p.State(), spawn.LastWords(p.log, 1))})
	}
}

// use is what processes have taken so far, and hold.
type use struct {
	cpu float64 // seconds
	rss float64 // MiB
	// private is the memory that no file backs, in MiB. It includes that of child processes, such as a witness.
	private float64
}

// cpuSeconds reads the CPU clock of a process. /proc counts in steps of 10 ms, which is too coarse for an idle server.
func cpuSeconds(pid int) float64 {
	var t unix.Timespec
	must(unix.ClockGettime(int32(^pid<<3|2), &t)) //nolint:gosec // the id that clock_getcpuclockid(3) returns
	return float64(t.Nano()) / 1e9
}

// cpuSeconds returns the CPU time that it has used, even after it has ended.
func (p *process) cpuSeconds() float64 {
	if p.Ended() {
		return (p.State().UserTime() + p.State().SystemTime()).Seconds()
	}
	return cpuSeconds(p.PID())
}

func useOf(servers []*process) (u use) {
	for _, p := range servers {
		stat := value(os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID())))
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		u.cpu += cpuSeconds(p.PID())
		u.rss += value(strconv.ParseFloat(fields[21], 64)) * float64(os.Getpagesize()) / (1 << 20)
		u.private += privateMemory(strconv.Itoa(p.PID()))
	}
	return u
}

func privateMemory(pid string) (mebibytes float64) {
	_, status, _ := strings.Cut(string(value(os.ReadFile("/proc/"+pid+"/status"))), "RssAnon:")
	value(fmt.Sscan(status, &mebibytes))
	mebibytes /= 1024
	for _, child := range childrenOf(pid) {
		mebibytes += privateMemory(child)
	}
	return mebibytes
}

// cpuOfTree returns the CPU seconds of a process and its living descendants.
func cpuOfTree(pid int) float64 {
	seconds := cpuSeconds(pid)
	for _, child := range childrenOf(strconv.Itoa(pid)) {
		seconds += cpuOfTree(value(strconv.Atoi(child)))
	}
	return seconds
}

func childrenOf(pid string) (pids []string) {
	for _, list := range value(filepath.Glob("/proc/" + pid + "/task/*/children")) {
		children, _ := os.ReadFile(list) // the thread may have ended
		pids = append(pids, strings.Fields(string(children))...)
	}
	return pids
}

// programOf finds a program and asks it for its version. Builds of one version differ in their hash.
func programOf(path, ask string) (absolute, version string, err error) {
	if absolute, err = filepath.Abs(path); err != nil {
		return "", "", err
	}
	out, err := exec.Command(absolute, ask).Output()
	if err != nil {
		return "", "", fmt.Errorf("%s: %w; make bench builds it", path, err)
	}
	first, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	program, err := os.ReadFile(absolute)
	return absolute, fmt.Sprintf("%s, sha256 %.4x", first, sha256.Sum256(program)), err
}
