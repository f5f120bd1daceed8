//go:build !portable

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/adapters/client"
)

// Both ways to list children must agree, also for a name that looks like a line of the status file.
func TestChildrenWithOddNamesAreFound(t *testing.T) {
	s := startScript(t, None, nil, "sh", "-c", `printf 'a\nPPid:\t1' >/proc/$$/comm; echo $$; read -r line`)
	command := <-s.lines
	for name, children := range map[string]func(string) []string{"listed": listedChildren, "scanned": scannedChildren()} {
		if found := walk(strconv.Itoa(s.process.Process.Pid), children); len(found) != 2 || found[1] != command {
			t.Errorf("%s: found %v below the fuse, want init and %s", name, found, command)
		}
	}
}

func TestAutoLeavesTheMachineVisible(t *testing.T) {
	var want []string
	for _, kind := range []string{"pid", "user", "mnt"} {
		namespace, err := os.Readlink("/proc/self/ns/" + kind)
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, namespace)
	}
	script := fmt.Sprintf("for n in pid user mnt; do readlink /proc/self/ns/$n; done; kill -0 %d && echo alive", os.Getpid())
	awaitLines(t, startScript(t, Auto, nil, "sh", "-c", script).lines, append(want, "alive")...)
}

// A program's other children are neither killed nor reaped, whether the command exits or is killed.
func TestOtherChildrenOfTheSupervisorAreLeftAlone(t *testing.T) {
	for _, isolation := range isolations() {
		filter := exec.Command("sh", "-c", "read -r line; exit 5")
		input, err := filter.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := filter.Start(); err != nil {
			t.Fatal(err)
		}
		concurrent := startScript(t, isolation, nil, "sh", "-c", "read -r line; echo $line")
		<-startScript(t, isolation, nil, "true").dead
		killed := startScript(t, isolation, nil, "sh", "-c", "echo up; read -r line")
		awaitLines(t, killed.lines, "up")
		killed.kill()
		<-killed.dead

		fmt.Fprintln(concurrent.stdin, "alive")
		awaitLines(t, concurrent.lines, "alive")
		input.Close()
		if err := filter.Wait(); filter.ProcessState.ExitCode() != 5 {
			t.Errorf("%s: the other child ended with %v", isolation, err)
		}
	}
}

// family starts a command with one child in its process group, and optionally one in another session. The script's
// output ends when all of them are dead.
func family(t *testing.T, isolation Isolation, daemon bool) (s *script, fuse, init int) {
	t.Helper()
	second := "sh"
	if daemon {
		second = "setsid sh"
	}
	s = startScript(t, isolation, nil, "sh", "-c", `trap '' TERM HUP; sh -c "$0" & `+second+` -c "$0" & wait`, "echo up; exec sleep 3600")
	awaitLines(t, s.lines, "up", "up")
	fuse = s.process.Process.Pid
	return s, fuse, localIDs(listedChildren(strconv.Itoa(fuse)))[0]
}

func send(t *testing.T, sig unix.Signal, pids ...int) {
	t.Helper()
	for _, pid := range pids {
		if err := unix.Kill(pid, sig); err != nil {
			t.Fatal(err)
		}
		for sig == unix.SIGSTOP && !strings.HasPrefix(statusField(fmt.Sprint("/proc/", pid), "State"), "T") {
			time.Sleep(time.Millisecond)
		}
	}
}

func (s *script) awaitEndOfOutput(t *testing.T) {
	t.Helper()
	select {
	case line, more := <-s.lines:
		if more {
			t.Fatalf("unexpected output %q", line)
		}
	case <-time.After(time.Minute):
		t.Fatal("a descendant is still alive")
	}
}

func TestDescendantsDieWhateverHappensToTheHelpers(t *testing.T) {
	for _, isolation := range isolations() {
		t.Run(string(isolation)+", both are stopped when the command must be killed", func(t *testing.T) {
			s, fuse, init := family(t, isolation, true)
			send(t, unix.SIGSTOP, fuse, init)
			s.kill()
			s.awaitEndOfOutput(t)
		})
		t.Run(string(isolation)+", the fuse is killed while init is stopped", func(t *testing.T) {
			s, fuse, init := family(t, isolation, true)
			send(t, unix.SIGSTOP, init)
			send(t, unix.SIGKILL, fuse)
			s.awaitEndOfOutput(t)
		})
		t.Run(string(isolation)+", init is killed", func(t *testing.T) {
			s, _, init := family(t, isolation, true)
			send(t, unix.SIGKILL, init)
			s.awaitEndOfOutput(t)
		})
		t.Run(string(isolation)+", both are killed", func(t *testing.T) {
			s, fuse, init := family(t, isolation, isolation != None) // None covers only the process group
			send(t, unix.SIGSTOP, fuse, init)
			send(t, unix.SIGKILL, -fuse)
			s.awaitEndOfOutput(t)
		})
	}
}

// systemd sends SIGTERM to the supervisor and then to the command, which may exit with 0 at once.
func TestASignalSentBeforeTheCommandsExitIsNeverOvertaken(t *testing.T) {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGQUIT)
	defer signal.Stop(signals)
	for round, sig := range slices.Repeat([]unix.Signal{unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGQUIT}, 50) {
		l := &leading{job: &Job{Work: client.Job{Key: "k"}, Signals: signals}, child: &child{}}
		send(t, sig, os.Getpid())
		l.heed(report{Ended: true})
		if l.interrupted != sig {
			t.Fatalf("round %d: the run was interrupted by %v, want %v", round, l.interrupted, sig)
		}
	}
}
