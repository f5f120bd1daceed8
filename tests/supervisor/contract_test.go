//go:build setup

package supervisor_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestExitCodes: of the command, and of what keeps it from running.
func TestExitCodes(t *testing.T) {
	f := newField(t, 1)
	for name, c := range map[string]struct {
		s       settings
		command []string
		code    int
		says    string
	}{
		"its own":            {command: []string{"sh", "-c", "exit 42"}, code: 42},
		"success":            {command: []string{"true"}, code: 0},
		"killed by a signal": {command: []string{"sh", "-c", "kill -INT $$"}, code: 130},
		"its environment":    {command: []string{"sh", "-c", `test "$LEADERSHIP_SCOPE" = jobs/nightly && test "$LEADERSHIP_TERM" -gt 0 && test "$LEADERSHIP_FENCE" -gt 0`}},
		"its own /proc":      {s: settings{flags: []string{"--isolation", "pidns"}}, command: []string{"sh", "-c", `test "$(readlink /proc/self)" = "$(sh -c 'echo $PPID')" || test -d /proc/$$`}},
		"its descriptors":    {s: settings{files: numbered(t, 3, 9)}, command: []string{"sh", "-c", "for n in 3 4 5 6 7 8 9; do read -r x <&$n && test $x = $n || exit 1; done"}},
		"no such command":    {command: []string{"no-such-command"}, code: 1, says: "no-such-command"},
		"not a command":      {s: settings{flags: []string{"--isolation", "pidns"}}, command: []string{"/dev/null"}, code: 1, says: "permission denied"},
		"not granted":        {s: settings{scope: "global-control"}, command: []string{"true"}, code: 1, says: "grant"},
		"a wrong isolation":  {s: settings{flags: []string{"--isolation", "jail"}}, command: []string{"true"}, code: 1, says: "must be auto"},
		"too long a grace":   {s: settings{flags: []string{"--ttl", "1s", "--grace", "1s"}}, command: []string{"true"}, code: 1, says: "half the TTL"},
	} {
		c.s.flags = with(c.s.flags...).flags
		r := f.runCommand(c.s, "", c.command...)
		if code := r.awaitExit(patience); code != c.code {
			t.Errorf("%s: exit code %d, want %d", name, code, c.code)
		}
		if c.says != "" && !r.said(c.says) {
			t.Errorf("%s: it did not say %q", name, c.says)
		}
	}
}

// numbered returns files that hold the numbers of the descriptors they are to have.
func numbered(t *testing.T, from, to int) (files []*os.File) {
	t.Helper()
	for n := from; n <= to; n++ {
		path := filepath.Join(t.TempDir(), "number")
		must(t, os.WriteFile(path, fmt.Appendln(nil, n), 0o600))
		file, err := os.Open(path)
		must(t, err)
		t.Cleanup(func() { file.Close() })
		files = append(files, file)
	}
	return files
}

// lasting returns settings with a lease that outlasts every wait, so its expiry can neither fail a test nor pass it.
func lasting(member string, flags ...string) settings {
	return settings{member: member, flags: append([]string{"--ttl", "10m"}, flags...)}
}

// TestSuccessorsStartWhenTheCommandEnds: no lease has to run out.
func TestSuccessorsStartWhenTheCommandEnds(t *testing.T) {
	f := newField(t, 1)
	first := f.run(lasting("", "--stop-within", "100ms"), traitEnds, traitDaemons)
	reign := f.ledger.awaitReign(0, patience, actorMain, actorDaemon)
	second := f.run(lasting(""), traitPolite)
	second.awaitOutput("it since")
	must(t, os.WriteFile(f.ledger.path+endSuffix, nil, 0o600))
	if code := first.awaitExit(patience); code != 7 {
		t.Errorf("exit code %d, want the command's 7", code)
	}
	next := f.ledger.awaitReign(reign.fence, patience, actorMain)
	t.Logf("the successor acted %v after the command", f.gap(reign.fence, next.fence))

	third := f.run(lasting("", "--timeout", "10s"))
	if code := third.awaitExit(patience); code != 2 || !third.said("not elected") || !third.said("waiting to lead "+scope+": ") || !third.said("it since") {
		t.Errorf("waiting in vain: exit code %d, want 2, and to be told who leads", code)
	}
	second.signal(syscall.SIGTERM) // is the command's
	if code := second.awaitExit(patience); code != 0 {
		t.Errorf("exit code %d, want that of the command that was asked to end", code)
	}
}

// TestHandOver: the command is asked to end; the successor begins when all is dead.
func TestHandOver(t *testing.T) {
	f := newField(t, 1)
	for _, c := range []struct {
		traits []string
		flags  []string
	}{
		{[]string{traitPolite, traitDaemons}, []string{"--stop-within", "300ms"}},
		{stubborn, []string{"--stop-within", "300ms"}},
	} {
		before := f.ledger.current().fence
		first := f.run(lasting("", c.flags...), c.traits...)
		reign := f.ledger.awaitReign(before, patience, actorMain, actorDaemon)
		second := f.run(lasting("heir"), traitPolite)
		second.awaitStanding()
		harness.Await(t, patience, "the registry knowing what the heir stands for", func() error {
			if text, _ := harness.Output(t, patience, "omnirelay", "mesh", "peers", "status", "heir", "--cluster", f.cluster.ManifestPath()); !strings.Contains(text, scope) {
				return fmt.Errorf("it tells %s", text)
			}
			return nil
		})
		text, code := harness.Output(t, patience, "omnirelay", "mesh", "leaders", "transfer", "--cluster", f.cluster.ManifestPath(), "--scope", scope, "--to", "heir")
		if code != 0 {
			t.Fatalf("transfer: exit code %d: %s", code, text)
		}
		f.ledger.awaitReign(reign.fence, patience, actorMain)
		if code := first.awaitExit(patience); code != lost {
			t.Errorf("exit code %d, want %d", code, lost)
		}
		second.signal(syscall.SIGTERM)
		if code := second.awaitExit(patience); code != 0 {
			t.Errorf("the heir's exit code is %d, want 0", code)
		}
	}
}

// A command that was asked to stop cannot be brought back, so cancelling its handover must fail.
func TestCancellingFailsOnceTheCommandIsStopping(t *testing.T) {
	f := newField(t, 1)
	transfer := func(args ...string) (string, int) {
		return harness.Output(t, patience, "omnirelay", append([]string{"mesh", "leaders", "transfer", "--cluster", f.cluster.ManifestPath(), "--scope", scope}, args...)...)
	}
	f.run(lasting("", "--stop-within", "10m"), traitDeaf)
	f.ledger.awaitReign(0, patience, actorMain)
	f.run(lasting("heir"), traitPolite)
	harness.Await(t, patience, "the handover to be accepted", func() error {
		if text, code := transfer("--to", "heir", "--no-wait"); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, text)
		}
		return nil
	})
	if text, code := transfer("--cancel"); code != 1 || !strings.Contains(text, "already stopping") {
		t.Errorf("exit code %d, want 1 and the reason: %s", code, text)
	}
}

// TestIsolations covers the last resort, none, and checks that --verbose names each isolation's limits.
func TestIsolations(t *testing.T) {
	f := newField(t, 1)
	stopped := loss{name: "all are stopped", mend: (*runner).proceed, code: lost,
		strike: func(r *runner) { stop(r.cmd.Process.Pid, r.fuse(), r.init()) }}
	ended := loss{name: "init is killed", strike: func(r *runner) { _ = syscall.Kill(r.init(), syscall.SIGKILL) }, code: 1}
	killed := loss{name: "killed", strike: func(r *runner) { r.signal(syscall.SIGKILL) }, code: killed}
	for isolation, losses := range map[string][]loss{"cgroup": {killed}, "none": {stopped, ended}} {
		flags := []string{"--isolation", isolation}
		for _, l := range losses {
			l.flags = flags
			before := f.ledger.current().fence
			first := f.run(settings{flags: flags}, stubborn...)
			reign := f.ledger.awaitReign(before, patience, actorMain, actorDaemon)
			if !first.said("isolation " + isolation) {
				t.Errorf("%s: no word of what is not promised", isolation)
			}
			outcome, second, _ := f.lose(l, first, reign)
			t.Logf("%s, %s: nobody acted for %v", isolation, outcome.loss, outcome.gap)
			second.signal(syscall.SIGTERM)
			if code := second.awaitExit(patience); code != 128+int(syscall.SIGTERM) {
				t.Errorf("%s: exit code %d", isolation, code)
			}
		}
	}
}

// TestUsersWithoutRights have namespaces of their own where the kernel gives them any.
func TestUsersWithoutRights(t *testing.T) {
	f := newField(t, 1)
	first := f.run(settings{user: 4711, flags: []string{"--isolation", "pidns"}}, stubborn...)
	reign := f.ledger.awaitReign(0, patience, actorMain, actorDaemon)
	l := loss{name: "stopped", strike: func(r *runner) { stop(r.cmd.Process.Pid, r.fuse()) }, mend: (*runner).proceed, code: lost}
	outcome, _, _ := f.lose(l, first, reign)
	t.Logf("%s: nobody acted for %v", outcome.loss, outcome.gap)
	if data, err := os.ReadFile("/proc/sys/user/max_user_namespaces"); err != nil || string(data) == "0\n" {
		t.Errorf("no user namespaces here (%v): this test shows nothing", err)
	}
}
