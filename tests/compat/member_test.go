//go:build compat

package compat_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

const (
	longTTL  = time.Minute     // for members that must not lose a lease, however loaded the machine is
	shortTTL = 2 * time.Second // for members whose lease a test waits out
)

// A member is a process of testdata/member.
type member struct {
	*harness.Process
	c      *cluster
	id     string
	input  io.WriteCloser
	output string // the path of its standard output
}

// startMember starts a member that uses the SDK of s and campaigns for the shards of a namespace.
func (c *cluster) startMember(s *source, id, namespace string, ttl time.Duration) *member {
	t := c.t
	t.Helper()
	must(t, c.local.Admit(id, transport.Identity{Kind: transport.KindMember, Name: id}))
	cmd := exec.Command(s.program(t, "member"), id, namespace, ttl.String(), c.local.TLS("ca.pem"), c.local.TLS(id+".pem"), c.local.TLS(id+"-key.pem"))
	for _, n := range c.Nodes {
		cmd.Args = append(cmd.Args, n.GRPC)
	}
	create := func(name string) *os.File {
		file, err := os.Create(filepath.Join(c.dir, name))
		must(t, err)
		t.Cleanup(func() { file.Close() })
		return file
	}
	output, log := create(id+".out"), create(id+".log")
	cmd.Stdout, cmd.Stderr = output, log
	input, err := cmd.StdinPipe()
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the last lines of %s:\n%s\n%s", id, spawn.LastWords(output.Name(), 10), spawn.LastWords(log.Name(), 20))
		}
	})
	return &member{Process: harness.Start(t, cmd), c: c, id: id, input: input, output: output.Name()}
}

// history returns the fencing token of each scope that the member leads, and the lines about the scopes that it lost.
func (m *member) history() (leads map[string]uint64, lost []string) {
	m.c.t.Helper()
	leads = map[string]uint64{}
	for line := range strings.Lines(string(readFile(m.c.t, m.output))) {
		if !strings.HasSuffix(line, "\n") {
			break // The member is still writing it.
		}
		words := strings.Fields(line)
		fence, err := strconv.ParseUint(words[2], 10, 64)
		must(m.c.t, err)
		if words[0] == "gained" {
			leads[words[1]] = fence
		} else {
			delete(leads, words[1])
			lost = append(lost, strings.TrimSpace(line))
		}
	}
	return leads, lost
}

// awaitLeads waits until the member leads each scope with a fencing token above the given one.
// It returns the token of the last scope.
func (m *member) awaitLeads(above uint64, scopes ...string) (fence uint64) {
	m.c.t.Helper()
	harness.Await(m.c.t, patience, m.id+" is elected", func() error {
		if m.Ended() {
			m.c.t.Fatalf("%s exited: %v", m.id, m.State())
		}
		leads, _ := m.history()
		for _, scope := range scopes {
			if fence = leads[scope]; fence <= above {
				return fmt.Errorf("its fencing token for %s is %d, want one above %d", scope, fence, above)
			}
		}
		return nil
	})
	return fence
}

// awaitCandidacy waits until the registry knows that the member campaigns.
func (m *member) awaitCandidacy() {
	m.c.t.Helper()
	harness.Await(m.c.t, patience, m.id+" campaigns", func() error {
		var answer struct {
			Sessions []struct{ Stands []object }
		}
		must(m.c.t, json.Unmarshal(m.c.get("/control/sessions?memberId="+m.id), &answer))
		for _, s := range answer.Sessions {
			if len(s.Stands) > 0 {
				return nil
			}
		}
		return errors.New("it is not a candidate")
	})
}

// wantLost checks that the member has lost exactly the given leaderships, as testdata/member prints them.
func (m *member) wantLost(want ...string) {
	m.c.t.Helper()
	if _, lost := m.history(); strings.Join(lost, "\n") != strings.Join(want, "\n") {
		m.c.t.Fatalf("%s lost %d leaderships, starting with %q; want %q", m.id, len(lost), lost[:min(5, len(lost))], want)
	}
}

func (m *member) resign(scope string) {
	m.c.t.Helper()
	_, err := fmt.Fprintln(m.input, scope)
	must(m.c.t, err)
}

// stop makes the member close its session and exit.
func (m *member) stop() {
	m.c.t.Helper()
	must(m.c.t, m.input.Close())
	if code, err := m.AwaitExit(patience); err != nil || code != 0 {
		m.c.t.Fatalf("stopping %s: exit code %d, error %v", m.id, code, err)
	}
}
