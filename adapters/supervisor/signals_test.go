//go:build unix

package supervisor

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// listenerEnv makes this program one that writes down the signals it gets; as CMD it has
// a child that does so, too.
const listenerEnv = "SUPERVISOR_LISTENER"

func init() { roles[listenerEnv] = listen }

func listen(name string) {
	heard := make(chan os.Signal, 16)
	signal.Notify(heard, Forwarded...)
	if name == "CMD" {
		child := exec.Command(os.Args[0])
		child.Env, child.Stdout = append(os.Environ(), listenerEnv+"=child"), os.Stdout
		if err := child.Start(); err != nil {
			fmt.Println(err)
			os.Exit(99)
		}
	}
	fmt.Println(name, "listens")
	for s := range heard {
		fmt.Println(name, "heard", s)
	}
}

// TestSignalsOfTheTerminalAreForTheGroup: a shell that waits takes no ^C for its own that
// what it waits for did not get. SIGTERM is for all descendants, and the others are for CMD.
func TestSignalsOfTheTerminalAreForTheGroup(t *testing.T) {
	for _, isolation := range isolations() {
		k, lines := listener(t, isolation)
		want := []string{"CMD listens", "child listens"}
		for _, s := range []unix.Signal{unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGINT, unix.SIGQUIT, unix.SIGHUP, unix.SIGWINCH} {
			awaitLines(t, lines, want...)
			k.send(order{Signal: s})
			want = []string{"CMD heard " + s.String()}
			if slices.Contains([]unix.Signal{unix.SIGTERM, unix.SIGINT, unix.SIGQUIT, unix.SIGHUP, unix.SIGWINCH}, s) {
				want = append(want, "child heard "+s.String())
			}
		}
		awaitLines(t, lines, want...)
		k.kill()
		for line := range lines { // whatever else they heard
			t.Errorf("%s: %s", isolation, line)
		}
	}
}

// listener starts one, and returns what it says.
func listener(t *testing.T, isolation Isolation) (*child, <-chan string) {
	t.Helper()
	site, err := Survey(isolation)
	if err != nil {
		t.Fatal(err)
	}
	said, mouth, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	k, err := start(Command{Args: []string{program(t)}, Env: append(os.Environ(), listenerEnv+"=CMD"), Stdin: said, Stdout: mouth, Stderr: mouth, Site: site}, in(time.Hour))
	mouth.Close()
	if err != nil {
		t.Fatal(err)
	}
	lines := make(chan string, 16)
	go func() {
		defer close(lines)
		for scanner := bufio.NewScanner(said); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()
	t.Cleanup(func() {
		k.kill()
		<-k.dead
		close(k.orders)
		said.Close()
	})
	return k, lines
}

// awaitLines wants these lines next, in any order.
func awaitLines(t *testing.T, lines <-chan string, want ...string) {
	t.Helper()
	for len(want) > 0 {
		select {
		case line := <-lines:
			i := slices.Index(want, line)
			if i < 0 {
				t.Fatalf("%q, want %q", line, want)
			}
			want = slices.Delete(want, i, i+1)
		case <-time.After(10 * time.Second):
			t.Fatalf("nothing was said; want %q", want)
		}
	}
}

// TestASignalAtTheMomentOfTheElection ends the wait, or is left for the command.
func TestASignalAtTheMomentOfTheElection(t *testing.T) {
	kept := 0
	for range 1000 {
		signals, elected := make(chan os.Signal, 1), make(chan election, 1)
		signals <- syscall.SIGTERM
		elected <- election{}
		_, err := (&Job{Signals: signals}).await(t.Context(), elected)
		var interrupted *Interrupted
		switch {
		case err != nil && len(elected) == 0:
			t.Fatal("the leadership was given up that the election had begun")
		case err == nil && len(signals) == 0:
			t.Fatal("the signal is lost")
		case err != nil && !errors.As(err, &interrupted):
			t.Fatal(err)
		case err == nil:
			kept++
		}
	}
	if kept == 0 {
		t.Error("the signal never came with the election: this test shows nothing")
	}
}

// TestResizingATerminalEndsNoWait: it does not end a process, either.
func TestResizingATerminalEndsNoWait(t *testing.T) {
	signals := make(chan os.Signal, 2)
	signals <- syscall.SIGWINCH
	signals <- syscall.SIGHUP
	_, err := (&Job{Signals: signals}).await(t.Context(), nil)
	var interrupted *Interrupted
	if !errors.As(err, &interrupted) || interrupted.Signal != syscall.SIGHUP {
		t.Errorf("the wait ended by %v", err)
	}
}
