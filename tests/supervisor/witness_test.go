//go:build setup

package supervisor_test

import (
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/core"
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
			first := f.run(settings{flags: c.flags})
			reign := f.ledger.awaitReign(0, patience, actorMain)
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
