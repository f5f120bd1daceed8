//go:build linux

package witness

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// The test binary also plays a member. memberEnv holds its behaviour, socket and key.
const memberEnv = "WITNESS_TEST_MEMBER"

func TestMain(m *testing.M) {
	if words := strings.Fields(os.Getenv(memberEnv)); len(words) == 3 {
		if err := playMember(words[0], words[1], Key(words[2])); err != nil {
			fmt.Println(err)
		}
		return
	}
	os.Exit(m.Run())
}

// playMember prints "ready" when it has done its part, and exits when standard input ends.
func playMember(behaviour, socket string, key Key) error {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := greet(conn, key); err != nil {
		return err
	}
	if err := readAnswer(conn); err != nil {
		return err
	}
	switch behaviour {
	case "closes":
		err = conn.Close()
	case "holds":
		_, err = io.WriteString(conn, lineHold)
	case "forks":
		child := exec.CommandContext(context.Background(), "cat")
		inherited, _ := conn.File()
		child.Stdin, child.ExtraFiles = os.Stdin, []*os.File{inherited}
		err = child.Start()
	}
	if err != nil {
		return err
	}
	fmt.Println("ready")
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

type fixture struct {
	t       *testing.T
	socket  string
	reports chan Key
	stop    func()
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	dir, err := os.MkdirTemp("", "witness") //nolint:usetesting // the path of t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	f := &fixture{t: t, socket: filepath.Join(dir, "w.sock"), reports: make(chan Key, 16)}
	f.start()
	return f
}

func (f *fixture) start() {
	f.t.Helper()
	l, err := Listen(f.socket)
	must(f.t, err)
	s := &Server{Logger: slog.New(slog.DiscardHandler), Report: func(_ context.Context, key Key) ([]uint64, error) {
		f.reports <- key
		return nil, nil
	}}
	ctx, cancel := context.WithCancel(f.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(ctx, l) })
	f.stop = func() { cancel(); serving.Wait() }
	f.t.Cleanup(f.stop)
}

type member struct {
	key   Key
	cmd   *exec.Cmd
	stdin *os.File
}

func (f *fixture) member(behaviour string) *member {
	f.t.Helper()
	m := &member{key: NewKey(), cmd: exec.CommandContext(f.t.Context(), "/proc/self/exe")}
	m.cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %s %s", memberEnv, behaviour, f.socket, m.key))
	in, stdin, err := os.Pipe()
	must(f.t, err)
	defer in.Close()
	m.cmd.Stdin, m.stdin = in, stdin
	out, err := m.cmd.StdoutPipe()
	must(f.t, err)
	must(f.t, m.cmd.Start())
	f.t.Cleanup(func() { m.kill(); _ = stdin.Close() })
	if said, _ := bufio.NewReader(out).ReadString('\n'); said != "ready\n" {
		f.t.Fatalf("the member said %q", said)
	}
	return m
}

func (m *member) kill() {
	_ = m.cmd.Process.Kill()
	_ = m.cmd.Wait()
}

func (f *fixture) expectReport(want Key) {
	f.t.Helper()
	select {
	case got := <-f.reports:
		if got != want {
			f.t.Fatalf("the witness reported %s, want %s", got, want)
		}
	case <-time.After(time.Minute):
		f.t.Fatal("the witness reported nothing")
	}
}

// expectNoReport has the witness report a later exit. A wrong report would come before that one.
func (f *fixture) expectNoReport() {
	f.t.Helper()
	later := f.member("plain")
	later.kill()
	f.expectReport(later.key)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAnExitIsReported(t *testing.T) {
	f := newFixture(t)
	paused, closed := f.member("plain"), f.member("closes")
	must(t, paused.cmd.Process.Signal(syscall.SIGSTOP))
	f.expectNoReport()
	for _, m := range []*member{paused, closed} {
		must(t, m.cmd.Process.Kill()) // it is not reaped: a zombie has exited
		f.expectReport(m.key)
	}
}

func TestAForkThatInheritsTheSocketDelaysTheReport(t *testing.T) {
	f := newFixture(t)
	m := f.member("forks")
	m.kill()
	f.expectNoReport()
	must(t, m.stdin.Close()) // ends the fork
	f.expectReport(m.key)
}

func TestAHoldForbidsTheReport(t *testing.T) {
	f := newFixture(t)
	f.member("holds").kill()
	f.expectNoReport()
}

func TestBadLinesAreRefused(t *testing.T) {
	f := newFixture(t)
	greeting := fmt.Sprintf("watch %s %d\n", NewKey(), os.Getpid())
	for sent, want := range map[string]string{
		"hello\n":                             `must be "watch KEY PID"`,
		"watch short 1\n":                     "64 lower-case hexadecimal digits",
		fmt.Sprintf("watch %s x\n", NewKey()): "PID must be",
		fmt.Sprintf("watch %s %d\n", NewKey(), os.Getpid()+1):     "connect directly",
		greeting + `cluster {"Endpoints":["127.0.0.1:1"]}` + "\n": "unexpected line",
		greeting + lineRelease:                                    "unexpected line",
		greeting + strings.Repeat("x", maxLine+1):                 "at most",
	} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "unix", f.socket)
		must(t, err)
		_, err = io.WriteString(conn, sent)
		must(t, err)
		if answer, _ := io.ReadAll(conn); !strings.Contains(string(answer), "error ") || !strings.Contains(string(answer), want) {
			t.Errorf("%.90q got %q, want an error with %q", sent, answer, want)
		}
		must(t, conn.Close())
	}
}

func TestListenReplacesOnlyTheSocketOfADeadWitness(t *testing.T) {
	f := newFixture(t)
	if _, err := Listen(f.socket); err == nil || !strings.Contains(err.Error(), "another witness") {
		t.Errorf("a second witness: %v", err)
	}
	f.stop()
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: f.socket})
	must(t, err)
	stale.SetUnlinkOnClose(false)
	must(t, stale.Close())
	f.start()
	f.expectNoReport()

	file := filepath.Join(filepath.Dir(f.socket), "notes")
	must(t, os.WriteFile(file, nil, 0o600))
	if _, err := Listen(file); err == nil || !strings.Contains(err.Error(), "not a socket") {
		t.Errorf("an ordinary file: %v", err)
	}
}

func TestLinkRepeatsItsKeyAndHoldsWhenItEnds(t *testing.T) {
	f := newFixture(t)
	f.stop()
	ctx, cancel := context.WithCancel(t.Context())
	var linking sync.WaitGroup
	key := NewKey()
	linking.Go(func() { Link(ctx, f.socket, key, slog.New(slog.DiscardHandler)) })
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: f.socket})
	must(t, err)
	defer func() { _ = l.Close() }()
	var lines *bufio.Reader
	for attempt := range 2 {
		conn, err := l.Accept()
		must(t, err)
		defer func() { _ = conn.Close() }()
		lines = bufio.NewReader(conn)
		if got, _ := lines.ReadString('\n'); got != fmt.Sprintf("watch %s %d\n", key, os.Getpid()) {
			t.Fatalf("the first line is %q", got)
		}
		if attempt == 0 {
			must(t, conn.Close())
		}
	}
	cancel()
	linking.Wait()
	if rest, _ := io.ReadAll(lines); string(rest) != lineHold {
		t.Errorf("the link ended with %q, want %q", rest, lineHold)
	}
}
