//go:build setup

package supervisor_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/stderrtest"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// printIgnored prints the mask of the ignored signals up to 16. The test may inherit others, which the C library reserves.
const printIgnored = `sed -n 's/^SigIgn:.*\(....\)$/ignored \1/p' /proc/self/status`

// through starts mesh run from a script, which gets its command line as "$@". Unlike a test that was started in the
// background, the script begins with no ignored signal.
func (s settings) through(script string) settings {
	s.under = []string{"env", "--default-signal", "sh", "-c", script, "sh"}
	return s
}

func TestAMessageThatCannotBeWrittenChangesNothing(t *testing.T) {
	f := newField(t, 1)
	for name, pipe := range stderrtest.Unread(t) {
		unread := func(flags ...string) settings {
			s := with(flags...).through(`exec "$@" 2>&3 3>&-`)
			s.files, s.scope = []*os.File{pipe}, "jobs/"+name
			return s
		}
		f.runCommand(unread("--once", "k"), "", "sh", "-c", printIgnored).expect(0, "ignored 0000")
		again := unread("--once", "k")
		again.under = nil
		f.runCommand(again, "", "false").expect(0, "has already succeeded")

		service := unread()
		service.scope += "-service"
		r := f.runCommand(service, "", "sh", "-c", `trap 'echo stopped; exit 0' TERM; sleep 3600 & echo up; wait`)
		r.awaitOutput("up\n")
		f.cli("mesh", "leaders", "resign", "--scope", service.scope, "--no-wait")
		r.expect(lost, "stopped\n")
	}
}

func TestAJobThatAHangupStopsIsNoSuccess(t *testing.T) {
	f := newField(t, 1)
	job := with("--once", "k", "--stop-within", "1h").through(`exec "$@"`)
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGHUP} { // each run shows that the key is still open
		r := f.runCommand(job, "", "sh", "-c", `ulimit -c 0; trap 'exit 0' HUP QUIT; echo up; while :; do sleep 0.05; done`)
		r.awaitOutput("up\n")
		r.signal(s)
		r.expect(0, "does not count as a success")
	}
}

func TestIgnoredSignalsStayIgnored(t *testing.T) {
	f := newField(t, 1)
	for _, isolation := range []string{"auto", "pidns"} {
		job := with("--once", isolation, "--isolation", isolation).through(`trap '' HUP INT; exec "$@"`)
		r := f.runCommand(job, "", "sh", "-c", `trap 'exit 0' USR1; `+printIgnored+`; while :; do sleep 0.05; done`)
		r.awaitOutput("ignored 0003")
		for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGUSR1} {
			r.signal(s)
		}
		r.expect(0, "leading")
		f.runCommand(job, "", "false").expect(0, "has already succeeded")
	}
}

func TestAStoppedServiceLosesItsScopeAndAStoppedLockDoesNot(t *testing.T) {
	f := newField(t, 1)
	const stops = `trap 'echo resumed' TERM; echo up; kill -STOP $$; echo resumed`
	start := func(scope, script string, flags ...string) *runner {
		r := f.runCommand(settings{scope: scope, flags: append(flags, "--ttl", "5s")}, "", "sh", "-c", script)
		r.awaitOutput("up\n")
		return r
	}
	brief := start("jobs/brief", `trap 'exit 7' USR1; (sleep 0.1; until grep -q stopped /proc/$$/status; do :; done; kill -CONT $$) &
		kill -STOP $$; echo up; while :; do sleep 0.05; done`)
	lock, service := start("jobs/lock", stops, "--lock"), start(scope, stops)
	service.expect(lost, "a signal had stopped it for the TTL of 5s")
	if service.said("resumed") {
		t.Error("the service ran again")
	}
	harness.Await(t, patience, "an outage of the service", func() error {
		if text, code := harness.Output(t, patience, "omnirelay", "status", "--cluster", f.cluster.ManifestPath()); code == 0 || !strings.Contains(text, scope) {
			return fmt.Errorf("exit code %d: %s", code, text)
		}
		return nil
	})
	lock.awaitOutput("still holds jobs/lock")
	lock.proceed()
	lock.expect(0, "resumed")
	brief.signal(syscall.SIGUSR1) // its short stop was more than a TTL ago
	brief.expect(7, "up")
}
