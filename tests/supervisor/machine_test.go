//go:build setup

package supervisor_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Programs such as borg remove a lock whose process is gone, and ssh refuses files that root does not own.
func TestByDefaultTheCommandSeesOtherProcessesAndOwners(t *testing.T) {
	f := newField(t, 1)
	for _, user := range []int{0, 4711} {
		script := fmt.Sprintf("test -d /proc/%d && stat -c 'owner %%u.' /etc/passwd", os.Getpid())
		f.runCommand(settings{user: user, flags: steady}, "", "/bin/sh", "-c", script).expect(0, "owner 0.")
	}
}

// The filter of `> >(sort)` is a child of mesh run, and writes only when its input has ended.
func TestTheCallersLogFilterSurvives(t *testing.T) {
	f := newField(t, 1)
	for _, isolation := range []string{"cgroup", "none", "pidns"} {
		s := with("--isolation", isolation, "--once", isolation)
		s.under = []string{"bash", "-c", `exec "$@" > >(sort | tr a-z A-Z)`, "bash"}
		r := f.runCommand(s, "", "echo", "filtered")
		r.expect(0, "leading")
		r.awaitOutput("FILTERED")
	}
}

// mesh run exits only when the command's daemons are dead, so it must find them.
func TestDaemonsAreFoundWhateverProcShows(t *testing.T) {
	f := newField(t, 1)
	for name, under := range map[string][]string{
		"hidepid":                            {"unshare", "--mount", "sh", "-c", `mount -t proc -o hidepid=2 proc /proc && exec setpriv --reuid 4711 "$@"`, "sh"},
		"the /proc of another PID namespace": {"unshare", "--pid", "--kill-child", "setpriv", "--reuid", "4711"},
	} {
		t.Log(name)
		s := with("--isolation", "none", "--stop-within", "100ms")
		s.under, s.user = under, 4711
		before := f.ledger.current().fence
		r := f.run(s, traitDaemons, traitHidden)
		f.ledger.awaitReign(before, patience, actorMain, actorDaemon)
		must(t, syscall.Kill(r.command(), syscall.SIGKILL))
		r.expect(killed, "killing them")
	}
}

// filtered as the first argument makes this program run the others under a system call filter.
const filtered = "with-system-call-filter"

// execFiltered forbids calls as SystemCallFilter=@system-service and ~@resources do: the caller is killed.
func execFiltered(args []string) error {
	runtime.LockOSThread()
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the call's number
	for _, call := range []uint32{unix.SYS_MOUNT, unix.SYS_SETPRIORITY} {
		program = append(program, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_KILL_PROCESS})
	}
	program = append(program, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&filter))); errno != 0 {
		return errno
	}
	return syscall.Exec(args[0], args, os.Environ())
}

func TestUnderASystemCallFilter(t *testing.T) {
	f := newField(t, 1)
	run := func(isolation string) *runner {
		s := with("--isolation", isolation)
		s.under = []string{"/proc/self/exe", filtered}
		return f.runCommand(s, "", "echo", "ran")
	}
	run("auto").expect(0, "ran")
	run("none").expect(0, "ran")
	refused := run("pidns")
	refused.expect(1, "SystemCallFilter=@mount")
	if refused.said("session opened") {
		t.Error("mesh run campaigned although it cannot start the command")
	}
}

// With its default KillMode, systemd sends SIGTERM to mesh run and then to every other process of the unit.
func TestAJobThatSystemdStopsIsNoSuccess(t *testing.T) {
	f := newField(t, 1)
	t.Setenv("INVOCATION_ID", "1")
	for round := 0; round < 10 && !t.Failed(); round++ { // a round skips the command if the one before has completed the key
		r := f.runCommand(with("--once", "night"), "", "sh", "-c", `trap 'exit 0' TERM; sleep 3600 & echo up; wait`)
		r.awaitOutput("up\n")
		others := r.below()
		stop(r.cmd.Process.Pid) // it gets no CPU until the command has exited
		for _, pid := range append([]int{r.cmd.Process.Pid}, others...) {
			_ = syscall.Kill(pid, syscall.SIGTERM)
		}
		r.awaitGone(others[2])
		r.signal(syscall.SIGCONT)
		r.expect(0, "does not count as a success")
	}
}

// With KillMode=mixed, systemd signals only mesh run.
func TestTheCommandGetsSIGTERMOnceOrTheUserIsTold(t *testing.T) {
	f := newField(t, 1)
	t.Setenv("INVOCATION_ID", "1")
	const script = `trap 'echo terminated' TERM; trap 'exit 0' USR1; echo up; while :; do sleep 0.05; done 2>/dev/null`
	r := f.runCommand(with(), "", "sh", "-c", script)
	r.awaitOutput("up\n")
	r.signal(syscall.SIGTERM)
	r.awaitOutput("terminated\n")
	if r.said("KillMode") {
		t.Error("mesh run warned although only it was signalled")
	}
	must(t, syscall.Kill(r.init(), syscall.SIGTERM))
	r.awaitOutput("set KillMode=mixed")
	r.signal(syscall.SIGUSR1)
	r.expect(0, "terminated")
	output, err := os.ReadFile(r.output)
	must(t, err)
	if n := strings.Count(string(output), "terminated\n"); n != 1 {
		t.Errorf("the command got SIGTERM %d times", n)
	}
}

// A command may create cgroups below its own, as a nested mesh run does.
func TestNoCgroupIsLeftBehind(t *testing.T) {
	f, note := newField(t, 1), filepath.Join(t.TempDir(), "group")
	const script = `group=$(findmnt -nf -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
		mkdir "$group/nested" && echo $$ >"$group/nested/cgroup.procs" && printf %s "$group" >"$0"`
	f.runCommand(with("--isolation", "cgroup"), "", "sh", "-c", script, note).expect(0, "leading")
	group, err := os.ReadFile(note)
	must(t, err)
	if _, err := os.Stat(string(group)); !os.IsNotExist(err) {
		t.Errorf("%s is still there (%v)", group, err)
	}
}
