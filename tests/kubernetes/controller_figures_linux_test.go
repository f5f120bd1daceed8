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
	var leases time.Duration // the first row of each group
	for i, row := range []struct {
		name            string
		kills           bool
		plain, releases bool
		witness         string
	}{
		{"a kill, Kubernetes' Leases", true, true, false, sdk.NoWitness},
		{"a kill, the module with a witness", true, false, false, base.Witness},
		{"a kill, the module without a witness", true, false, false, sdk.NoWitness},
		{"SIGTERM, Kubernetes' Leases", false, true, false, sdk.NoWitness},
		{"SIGTERM, Kubernetes' Leases with ReleaseOnCancel", false, true, true, sdk.NoWitness},
		{"SIGTERM, the module without a witness", false, false, false, sdk.NoWitness},
	} {
		s.settings = base
		s.settings.ID, s.settings.Plain, s.settings.Releases, s.settings.Witness = fmt.Sprint("row-", i), row.plain, row.releases, row.witness
		took := s.failovers(row.kills)
		if row.plain && !row.releases {
			leases = took.median()
		}
		t.Logf("%s: %v; ratio %.1f", row.name, took, float64(leases)/float64(took.median()))
		s.judge().check(t)
	}
}

// failovers returns the times from the leader's signal to the first reconcile of a warm standby. No ConfigMap changes, which is the
// slow case for the module: the successor must compare its cache with a whole list.
func (s *controllerSite) failovers(kills bool) (took timings) {
	random, leader := rand.New(rand.NewPCG(1, 2)), s.start()
	for range *controllerRounds {
		s.awaitAllReconciled(0, leader)
		standby := s.start()
		s.awaitMachineTime(machineTime() + time.Second + time.Duration(random.Int64N(int64(4*time.Second)))) // any phase of the renewals
		s.touchSecret("unrelated")
		signalled := machineTime()
		if kills {
			leader.kill()
		} else {
			leader.terminate()
		}
		took = append(took, standby.await(lineBegin, 0)-signalled)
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
			if strings.HasPrefix(scope, "shard/widgets.widgets/") {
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
