//go:build setup && !race && !portable

package supervisor

import (
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestTheKernelKillsAtTheDeadline, without a process of ours that runs.
func TestTheKernelKillsAtTheDeadline(t *testing.T) {
	t.Parallel()
	for _, isolation := range []Isolation{PIDNamespace, Cgroup, None} {
		t.Run(string(isolation), func(t *testing.T) { killedAtTheDeadline(t, isolation) })
	}
}

func killedAtTheDeadline(t *testing.T, isolation Isolation) {
	s := in(4 * time.Second) // the command starts before, on a busy machine too
	k, path := begun(t, isolation, s)
	if err := unix.Kill(-k.process.Process.Pid, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	<-k.dead
	if late := time.Duration(lastEffect(t, path) - s.KillAt); late > margin {
		t.Errorf("it acted until %v after the deadline", late)
	} else {
		t.Logf("the last effect came %v after the deadline", late)
	}
}

// TestTheDeadlineHoldsWhileOthersWantEveryCore: they are four for each.
func TestTheDeadlineHoldsWhileOthersWantEveryCore(t *testing.T) {
	for _, isolation := range []Isolation{PIDNamespace, Auto} {
		t.Run(string(isolation), func(t *testing.T) { killedOnABusyMachine(t, isolation) })
	}
}

func killedOnABusyMachine(t *testing.T, isolation Isolation) {
	s := in(3 * time.Second)
	k, path := begun(t, isolation, s)
	for range 4 * runtime.NumCPU() {
		hog := exec.Command("sh", "-c", "while :; do :; done")
		if err := hog.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = hog.Process.Kill()
			_ = hog.Wait() // it was killed
		})
	}
	if err := unix.Kill(-k.process.Process.Pid, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	<-k.dead
	late := time.Duration(lastEffect(t, path) - s.KillAt)
	t.Logf("the last effect came %v after the deadline", late)
	if late > margin {
		t.Errorf("that is more than %v", margin)
	}
}
