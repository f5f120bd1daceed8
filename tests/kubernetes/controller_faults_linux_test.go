//go:build setup

package kubernetes_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	sdk "github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// These give a replica on a stalling machine 2.5 s to stop, and end a pause only after its lease.
const (
	patientTTL    = 6 * time.Second
	patientMargin = 2500 * time.Millisecond
)

// troubled is a fleet of replicas whose objects keep changing.
type troubled struct {
	*controllerSite
	live    []*controllerReplica
	changes *atomic.Int64
}

// The shards and the single leader meet the same faults. Every watch lags, so a successor's cache is always behind.
func TestControllersSurviveFaults(t *testing.T) {
	s := newControllerSite(t, 5000)
	s.settings.TTL, s.settings.Margin, s.settings.Waits, s.settings.Lag = patientTTL, patientMargin, 5*time.Millisecond, 150*time.Millisecond
	for _, mode := range []struct {
		name   string
		shards int
	}{{"widgets", 32}, {"single", 0}} {
		s.settings.ID, s.settings.Shards = mode.name, mode.shards
		f := &troubled{controllerSite: s}
		f.add()
		f.add()
		var stop func()
		f.changes, stop = s.keepChanging()
		f.injectFaults()
		f.awaitChanges(int64(s.objects) - f.changes.Load())
		last := f.busiest()
		stop()
		last.kill() // no later event makes up for what this loses
		s.awaitConvergence()
		t.Logf("%d shards, %d changes:", mode.shards, f.changes.Load())
		v := s.judge()
		if v.check(t); v.moves < s.objects/2 {
			t.Errorf("objects changed replica only %d times", v.moves)
		}
	}
}

func (f *troubled) injectFaults() {
	f.inject("a replica is added", f.add)
	f.inject("a replica is killed, and its witness reports it", func() {
		f.remove(f.busiest()).kill()
		witness := f.settings.Witness
		f.settings.Witness = sdk.NoWitness
		f.add()
		f.settings.Witness = witness
	})
	unwitnessed := f.live[len(f.live)-1]
	f.inject("all other replicas are replaced, one after the other", func() {
		for _, old := range slices.Clone(f.live[:len(f.live)-1]) {
			f.remove(old).terminate()
		}
		unwitnessed.await(lineBegin, machineTime())
		f.add()
		f.add()
	})
	f.inject("a replica is killed without a witness", func() { f.remove(unwitnessed).kill(); f.add() })
	f.inject("a replica is paused beyond its lease", func() { f.pause(f.busiest()) })
	for _, n := range f.cluster.Nodes {
		f.inject("the host of "+n.ID+" vanishes", func() { f.vanish(n) })
	}
}

// inject applies a fault, and waits until the replicas work again. None may have exited.
func (f *troubled) inject(what string, fault func()) {
	f.t.Log(what)
	fault()
	f.awaitChanges(200)
	f.busiest()
	for _, r := range f.live {
		if r.Ended() {
			f.t.Fatalf("%s has exited: %v", r.name, r.State())
		}
	}
}

func (f *troubled) add() { f.live = append(f.live, f.start()) }

func (f *troubled) remove(r *controllerReplica) *controllerReplica {
	f.live = slices.DeleteFunc(f.live, func(other *controllerReplica) bool { return other == r })
	return r
}

func (f *troubled) awaitChanges(n int64) {
	want := f.changes.Load() + n
	harness.Await(f.t, time.Minute, "objects change", func() error {
		if left := want - f.changes.Load(); left > 0 {
			return fmt.Errorf("%d changes are left", left)
		}
		return nil
	})
}

// busiest returns the live replica that is the first to finish 50 more reconciles.
func (f *troubled) busiest() (found *controllerReplica) {
	before := map[*controllerReplica]int{}
	for _, r := range f.live {
		before[r] = len(r.journal())
	}
	harness.Await(f.t, 20*time.Second, "a replica reconciles", func() error {
		for _, found = range f.live {
			if len(found.journal()) >= before[found]+100 {
				return nil
			}
		}
		return fmt.Errorf("none of %d does", len(f.live))
	})
	return found
}

// pause stops a replica until others reconcile its objects. The process then finishes what it had begun.
func (f *troubled) pause(r *controllerReplica) {
	from := machineTime()
	f.remove(r).Signal(syscall.SIGSTOP)
	f.awaitMachineTime(from + patientTTL + 2*time.Second)
	f.busiest()
	r.Signal(syscall.SIGCONT)
	r.pauses = append(r.pauses, timeSpan{from, machineTime()})
	f.awaitChanges(400)
	if r.Ended() { // a leader must, and any replica may if the machine is too busy to run its cancelled reconciles
		f.t.Logf("%s has exited after its pause", r.name)
		f.add()
		return
	}
	if f.settings.Shards == 0 {
		f.t.Errorf("%s goes on after its term", r.name)
	}
	f.live = append(f.live, r)
}

// vanish silences a node for longer than a lease, without closing a connection.
func (f *troubled) vanish(n *harness.Node) {
	f.hosts[n.ID].vanish(f.t)
	n.Pause()
	f.awaitMachineTime(machineTime() + patientTTL + time.Second)
	f.busiest()
	n.Resume()
	f.hosts[n.ID].appear(f.t)
	harness.Await(f.t, 10*time.Second, n.ID+" is ready again", n.Ready)
}

func (s *controllerSite) awaitMachineTime(when time.Duration) {
	harness.Await(s.t, 10*time.Second, "time passes", func() error {
		if left := when - machineTime(); left > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
}

// This follows the recipes of docs/build/controllers.md and the changelog, in rolling updates of two replicas.
func TestControllerMovesBetweenElections(t *testing.T) {
	s := newControllerSite(t, 100)
	s.settings.TTL, s.settings.Margin, s.settings.Waits, s.settings.Releases = patientTTL, patientMargin, 10*time.Millisecond, true
	f := &troubled{controllerSite: s}
	release := func(plain, lease bool, name string) {
		s.settings.Plain, s.settings.Lease, s.settings.Name = plain, lease, name
	}
	rollOut := func(plain, lease bool, name string) {
		release(plain, lease, name)
		for _, old := range slices.Clone(f.live) {
			f.inject(fmt.Sprintf("a replica starts with the module %t, the Lease %t and the name %q", !plain, lease, name), f.add)
			f.remove(old).terminate()
			f.busiest()
		}
	}
	var stop func()
	f.changes, stop = s.keepChanging()
	release(true, true, "")
	f.add()
	f.add()
	rollOut(false, true, "")
	rollOut(false, true, "widgets")
	rollOut(false, false, "widgets")
	rollOut(false, true, "widgets")
	rollOut(false, true, "")
	rollOut(true, true, "")
	stop()
	s.awaitConvergence()
	v := s.judge()
	v.stale = nil // Kubernetes' election does not wait for the cache
	v.check(t)

	t.Log("a release has neither the Lease nor the scope of its predecessor")
	f.live = nil
	release(false, false, "widgets")
	f.add()
	s.settings.ID = "another-lease" // the killed holder has not released the first one
	release(true, true, "")
	f.add()
	f.changes, stop = s.keepChanging()
	for _, r := range f.live {
		r.await(lineBegin, machineTime())
	}
	f.awaitChanges(400)
	if stop(); len(s.judge().overlaps) == 0 {
		t.Error("the check has not found the two leaders")
	}
}
