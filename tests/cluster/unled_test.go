package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestTheMetricCountsTheSilenceOfKilledLeaders kills the registrar, which leads, and then
// another leader: every other node counts the time for which their scopes had nobody.
func TestTheMetricCountsTheSilenceOfKilledLeaders(t *testing.T) {
	t.Parallel()
	// A scope that moved by itself at the moment of the kill would count too, and for less.
	c := harness.New(t, harness.Options{Settings: "witnessedExits: false\nrebalanceInterval: off"})
	for _, role := range []string{"the registrar", "a follower"} {
		before := c.AwaitSettled(20 * time.Second)
		victim := c.AwaitRegistrar(10 * time.Second)
		if role == "a follower" {
			victim = leadsMost(c.Others(victim), before)
		}
		led := float64(len(before.LedBy(victim.ID)))
		if led == 0 {
			t.Fatalf("%s, %s, leads nothing", victim.ID, role)
		}
		counted := map[*harness.Node]float64{}
		for _, n := range c.Others(victim) {
			counted[n] = metricOf(t, n, "mesh_leadership_election_duration_ms_sum")
		}
		killed := time.Now()
		victim.Kill()
		harness.Await(t, failoverWithin, victim.ID+" succeeded in all its scopes", func() error {
			return succeeded(c.Others(victim), victim.ID, before)
		})
		// It had said something within a lease before its end, and nobody expires earlier
		// than a lease after the last word.
		lease := core.DefaultEpsilon.Stretch(core.DefaultTTL)
		least, most := lease, time.Since(killed)+lease
		for n, former := range counted {
			harness.Await(t, 5*time.Second, fmt.Sprintf("%s counts how long the scopes of %s had nobody", n.ID, role), func() error {
				each := time.Duration((metricOf(t, n, "mesh_leadership_election_duration_ms_sum") - former) / led * float64(time.Millisecond))
				if each < least || each > most {
					return fmt.Errorf("%v for each scope, want %v to %v", each, least, most)
				}
				t.Logf("FIGURE killed as %s: %s counts %v for each of %v scopes, seen from outside %v", role, n.ID, each.Round(time.Millisecond), led, (most - lease).Round(time.Millisecond))
				return nil
			})
		}
		victim.Start()
	}
}
