//go:build setup

package supervisor_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestAKilledSupervisorIsReplacedOnceItsCommandIsDead uses a lease that outlasts the test. The ledger fails the test if
// anything of the first command writes after the second has begun.
func TestAKilledSupervisorIsReplacedOnceItsCommandIsDead(t *testing.T) {
	for _, isolation := range []string{"pidns", "cgroup", "none"} {
		t.Run(isolation, func(t *testing.T) {
			f := newField(t, 1)
			flags := []string{"--isolation", isolation, "--ttl", "30m"}
			first := f.run(settings{flags: flags}, stubborn...)
			reign := f.ledger.awaitReign(0, patience, actorMain, actorDaemon)
			f.lose(loss{name: "killed", flags: flags, strike: func(r *runner) { r.signal(syscall.SIGKILL) }, code: killed}, first, reign)
			f.expectEnd(core.ReasonExited)
		})
	}
}

// startSharedWitness gives the test's processes a witness like that of a pod.
func (f *field) startSharedWitness() (awaitMember func(r *runner)) {
	socket := filepath.Join(f.public, "witness.sock")
	f.t.Setenv("OMNIRELAY_WITNESS", socket)
	witness := harness.Start(f.t, harness.Omnirelay("witness", "--cluster", f.cluster.ManifestPath()))
	return func(r *runner) {
		watched := fmt.Sprintf("\nPid:\t%d\n", r.supervisor())
		harness.Await(f.t, patience, "the shared witness to hold a pidfd of mesh run", func() error {
			files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", witness.PID())) // the pattern is valid
			for _, file := range files {
				if info, _ := os.ReadFile(file); strings.Contains(string(info), watched) {
					return nil
				}
			}
			return errors.New("it has none")
		})
	}
}

// A container's end kills mesh run's own witness. The lease outlasts the test.
func TestThePodsWitnessReportsTheEndOfAContainer(t *testing.T) {
	container := []string{"unshare", "--pid", "--mount-proc", "--kill-child"}
	for name, under := range map[string][]string{"as process 1": container, "under tini": slices.Concat(container, []string{"tini", "--"})} {
		t.Run(name, func(t *testing.T) {
			f := newField(t, 1)
			awaitMember := f.startSharedWitness()
			flags := []string{"--isolation", "none", "--ttl", "30m"}
			first := f.run(settings{flags: flags, under: under}, stubborn...)
			reign := f.ledger.awaitReign(0, patience, actorMain, actorDaemon)
			awaitMember(first)
			f.run(settings{flags: flags}).awaitStanding()
			supervisor := first.supervisor()
			stop(children(supervisor)...) // its own witness must not win the race
			must(t, syscall.Kill(supervisor, syscall.SIGKILL))
			f.ledger.awaitReign(reign.fence, patience, actorMain)
			f.ledger.awaitLines(100)
			f.expectEnd(core.ReasonExited)
		})
	}
}

func TestTheLeaseAppliesWithoutProof(t *testing.T) {
	for name, c := range map[string]struct {
		flags  []string
		strike func(r *runner)
	}{
		"the witness is turned off": {[]string{"--no-witness"}, func(r *runner) { r.signal(syscall.SIGKILL) }},
		"nothing is left to kill the descendants": {[]string{"--isolation", "none"}, func(r *runner) {
			fuse, init := r.fuse(), r.init()
			stop(r.cmd.Process.Pid, fuse, init)
			_ = syscall.Kill(-fuse, syscall.SIGKILL)
			r.signal(syscall.SIGKILL)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newField(t, 1)
			awaitMember := f.startSharedWitness() // it has no proof either while process 1 lives
			first := f.run(settings{flags: c.flags})
			reign := f.ledger.awaitReign(0, patience, actorMain)
			if !slices.Contains(c.flags, "--no-witness") {
				awaitMember(first)
			}
			f.lose(loss{name: name, strike: c.strike, code: killed}, first, reign)
			f.expectEnd(core.ReasonExpired)
		})
	}
}

// expectEnd checks the reason for which the first leadership of the scope expired.
func (f *field) expectEnd(reason string) {
	f.t.Helper()
	records, err := f.cluster.Nodes[0].Audit()
	must(f.t, err)
	var ends []string
	for _, r := range records {
		if r.GetScope() == scope && r.GetKind() == core.EventExpired.String() {
			ends = append(ends, r.GetReason())
		}
	}
	if len(ends) == 0 || ends[0] != reason {
		f.t.Errorf("leaderships expired for the reasons %v, want %s first", ends, reason)
	}
}
