//go:build setup

package kubernetes_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// These tests log the figures of bench/RESULTS.md, with default leases and 5,000 objects. They check no time.
var controllerRounds = flag.Int("controller-rounds", 1, "how often to repeat each measurement of controllers")

type timings []time.Duration

func (d timings) median() time.Duration { return slices.Sorted(slices.Values(d))[len(d)/2] }

func (d timings) String() string {
	round := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
	return fmt.Sprintf("median %v, from %v to %v in %d rounds", round(d.median()), round(slices.Min(d)), round(slices.Max(d)), len(d))
}

func TestControllerFailoverBesideKubernetesLeases(t *testing.T) {
	s := newControllerSite(t, 5000)
	base := s.settings
	var leases time.Duration
	for _, row := range []struct {
		name string
		edit func(*replicaSettings)
	}{
		{"Kubernetes Leases, with EnableWarmup", func(r *replicaSettings) { r.Name, r.Plain, r.Lease = "leases", true, true }},
		{"a single leader, with a witness", func(r *replicaSettings) { r.Name = "witnessed" }},
		{"a single leader, without a witness", func(r *replicaSettings) { r.Name, r.Witness = "unwitnessed", sdk.NoWitness }},
	} {
		s.settings = base
		row.edit(&s.settings)
		took := s.failovers()
		leases = cmp.Or(leases, took.median())
		t.Logf("%s: %v; ratio %.1f", row.name, took, float64(leases)/float64(took.median()))
		s.judge().check(t)
	}
}

// failovers returns the times from SIGKILL to the first reconcile of a warm standby. No ConfigMap changes, which is the slow case
// for the module: the successor must compare its cache with a whole list.
func (s *controllerSite) failovers() (took timings) {
	random, leader := rand.New(rand.NewPCG(1, 2)), s.start()
	for range *controllerRounds {
		s.awaitAllReconciled(0, leader)
		standby := s.start()
		s.awaitMachineTime(machineTime() + time.Second + time.Duration(random.Int64N(int64(2*time.Second)))) // any phase of the renewals
		s.touchSecret("unrelated")
		leader.kill()
		took = append(took, standby.await(lineBegin, 0)-leader.killed)
		leader = standby
	}
	return took
}

// awaitAllReconciled returns the time by which the replicas have finished a reconcile of every object, counting from a given time.
func (s *controllerSite) awaitAllReconciled(since time.Duration, replicas ...*controllerReplica) (finished time.Duration) {
	seen, next := map[string]bool{}, map[*controllerReplica]int{}
	harness.Await(s.t, 30*time.Second, "every object is reconciled", func() error {
		for _, r := range replicas {
			for _, l := range r.journal()[next[r]:] {
				if l.What == lineEnd && l.At > since && !seen[l.Object] {
					seen[l.Object], finished = true, max(finished, l.At)
				}
			}
			next[r] = len(r.lines)
		}
		if len(seen) < s.objects {
			return fmt.Errorf("%d are", len(seen))
		}
		return nil
	})
	return finished
}

// One event makes the controller reconcile every object. Each reconcile waits 20 ms, and each replica has 8 workers.
func TestControllerThroughputOfThreeReplicas(t *testing.T) {
	s := newControllerSite(t, 5000)
	s.settings.Shards, s.settings.Waits = 64, 20*time.Millisecond
	var alone time.Duration
	for _, count := range []int{1, 3} {
		for len(s.replicas) < count {
			s.start()
		}
		var took timings
		for range *controllerRounds {
			s.awaitBalancedAndIdle()
			began := machineTime()
			s.touchSecret(triggerName)
			took = append(took, s.awaitAllReconciled(began, s.replicas...)-began)
		}
		alone = cmp.Or(alone, took.median())
		t.Logf("%d replicas: %v; %.0f reconciles a second; ratio %.2f", count, took, float64(s.objects)/took.median().Seconds(), float64(alone)/float64(took.median()))
	}
	s.judge().check(t)
}

func (s *controllerSite) awaitBalancedAndIdle() {
	pace := time.NewTicker(500 * time.Millisecond)
	defer pace.Stop()
	lines := 0
	harness.Await(s.t, time.Minute, "the shards are balanced and idle", func() error {
		<-pace.C
		leaders, err := s.cluster.Nodes[0].Leaders()
		if err != nil {
			return err
		}
		shares, before := map[string]int{}, lines
		for scope, token := range leaders.ByScope {
			if strings.HasPrefix(scope, "shard/widgets/") {
				shares[token.Process]++
			}
		}
		lines = 0
		for _, r := range s.replicas {
			if lines += len(r.journal()); shares[r.name] < s.settings.Shards/len(s.replicas)-1 {
				err = fmt.Errorf("the shares are %v", shares)
			}
		}
		if lines != before {
			return errors.New("a replica is reconciling")
		}
		return err
	})
}
