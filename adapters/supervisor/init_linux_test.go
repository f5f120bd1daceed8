//go:build !portable

package supervisor

import (
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// finishingEnv makes this program an init that ends all before its own timer goes off.
const finishingEnv = "SUPERVISOR_FINISHING"

func init() { roles[finishingEnv] = finishLate }

func finishLate(string) {
	runtime.LockOSThread()
	orders := make(chan order)
	close(orders) // the fuse is gone
	h := &helper{site: Site{Isolation: None}, schedule: in(3 * time.Second), command: []string{"sleep", "10"}, orders: orders, up: os.Stdout}
	if err := initiate(h); err != nil {
		panic(err)
	}
	time.Sleep(time.Duration(h.schedule.KillAt-clock.Boottime()) + 50*time.Millisecond) // past the moment
	os.Exit(0)
}

// TestInitLivesUntilAllAreDead: the killing takes longer than to its last moment where the
// machine is busy, and whom it had not found yet would live on.
func TestInitLivesUntilAllAreDead(t *testing.T) {
	cmd := exec.Command(program(t))
	cmd.Env = append(os.Environ(), finishingEnv+"=1")
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true} // init raises the priority of its session, which must not be the caller's
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestASignalBeforeTheCommandRunsIsKept: CMD is looked up and started in some
// milliseconds after the order to start it.
func TestASignalBeforeTheCommandRunsIsKept(t *testing.T) {
	k, err := start(Command{Args: []string{"sleep", "10"}, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Site: Site{Isolation: None}}, in(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer close(k.orders)
	k.send(order{Signal: unix.SIGTERM})
	if r := <-k.reports; r.Code != 128+int(unix.SIGTERM) {
		t.Errorf("%+v: the command did not hear of it", r)
	}
	<-k.dead
}

// TestNoProcessIsLeftWhenTheCommandCountsAsDead: the scope is given up at that moment.
func TestNoProcessIsLeftWhenTheCommandCountsAsDead(t *testing.T) {
	for _, isolation := range isolations() {
		k, lines := listener(t, isolation)
		awaitLines(t, lines, "CMD listens", "child listens")
		below := localIDs(walk(strconv.Itoa(k.process.Process.Pid), listedChildren))
		if len(below) != 3 {
			t.Fatalf("%s: %v, want init, CMD and its child", isolation, below)
		}
		k.kill()
		<-k.dead
		for _, pid := range below {
			if unix.Kill(pid, 0) == nil {
				t.Errorf("%s: %d of %v is left", isolation, pid, below)
			}
		}
	}
}
