//go:build compat

package compat_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestWitnessProtocol kills a leader of each language. Its TTL is longer than the test may take, so only a witness can
// end its leadership. mesh run brings a witness of its own release.
func TestWitnessProtocol(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]struct{ witness, member *source }{
		"old member":  {today, released},
		"old witness": {released, today},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
			c.start(today)
			c.awaitProtocol(c.Nodes[0], protocolOf(t, today))
			socket, witness := c.startWitness(s.witness)
			for _, p := range s.member.callers(languages...) {
				p.env = []string{"OMNIRELAY_WITNESS=" + socket}
				leader := c.startLeader(p, p.String())
				if p.language != meshRun {
					awaitWatched(witness, leader)
				}
				leader.Signal(syscall.SIGKILL)
				if reason := c.awaitEnd(p.String()); reason != "process-exited" {
					t.Errorf("the leadership of %s ended with the reason %q", p, reason)
				}
			}
		})
	}
}

// TestReleasedMembersHandOver stops a released leader of each language with SIGTERM. It must release its scope, which
// also shows that [cluster.awaitEnd] tells a release from a witnessed exit.
func TestReleasedMembersHandOver(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
	c.start(today)
	for _, p := range released.callers(languages...) {
		leader := c.startLeader(p, p.String())
		leader.Signal(syscall.SIGTERM)
		if reason := c.awaitEnd(p.String()); reason == "process-exited" {
			t.Errorf("%s exited without releasing its scope:\n%s", p, leader.said())
		}
		c.startLeader(caller{source: today, language: goSDK}, p.String())
	}
	wantValidTrail(t, c.AwaitTrail(patience))
}

// startWitness starts the witness of s, and waits until it listens.
func (c *cluster) startWitness(s *source) (socket string, witness *call) {
	c.t.Helper()
	dir, err := os.MkdirTemp("", "witness") // The path of a test's directory can be too long for a socket.
	must(c.t, err)
	c.t.Cleanup(func() { os.RemoveAll(dir) })
	socket = filepath.Join(dir, "socket")
	witness = c.startCall(exec.Command(s.program(c.t, "omnirelay"), "witness", "--socket", socket, "--cluster", c.local.Path()))
	harness.Await(c.t, patience, "the witness listens", func() error {
		if said := witness.said(); !strings.Contains(said, "listening") {
			return fmt.Errorf("its output is %q", said)
		}
		return nil
	})
	return socket, witness
}

// startLeader starts a caller, and waits until it leads the scope under the fencing token that the node reports.
func (c *cluster) startLeader(p caller, scope string) *call {
	c.t.Helper()
	leader := c.startCall(p.command(c, "run", scope))
	fence := leader.awaitLine("leading ")
	leaders, err := c.Nodes[0].Leaders()
	must(c.t, err)
	if token := leaders.ByScope[scope]; fmt.Sprint(token.FenceToken) != fence {
		c.t.Fatalf("%s leads under fencing token %q, but the node reports %+v", p, fence, token)
	}
	return leader
}

// awaitWatched waits until the witness holds a pidfd of the member.
func awaitWatched(witness, member *call) {
	witness.t.Helper()
	harness.Await(witness.t, patience, "the witness watches the member", func() error {
		files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", witness.PID()))
		if slices.ContainsFunc(files, func(file string) bool {
			info, _ := os.ReadFile(file) // The descriptor may have been closed.
			return strings.Contains(string(info), fmt.Sprintf("\nPid:\t%d\n", member.PID()))
		}) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("the witness says %q, and the member %q", witness.said(), member.said()))
	})
}

// awaitEnd waits for the audit record that ends the first leadership of a scope, and returns its reason.
func (c *cluster) awaitEnd(scope string) (reason string) {
	c.t.Helper()
	harness.Await(c.t, patience, "the leadership of "+scope+" ends", func() error {
		var answer struct {
			Records []struct{ Kind, Reason string }
		}
		must(c.t, json.Unmarshal(c.get("/control/audit?after=0&scope="+scope), &answer))
		for _, record := range answer.Records {
			if harness.EndsLeadership(record.Kind) {
				reason = record.Reason
				return nil
			}
		}
		return fmt.Errorf("its records are %v", answer.Records)
	})
	return reason
}
