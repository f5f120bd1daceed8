package core

import (
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

func smallGuard(limit int, marks map[string]uint64) *Guard {
	g := NewGuard(marks)
	g.limit = limit
	return g
}

func TestAForgetfulGuardRefusesStaleTokensAndAdmitsNewOnes(t *testing.T) {
	const limit = 12
	rapid.Check(t, func(t *rapid.T) {
		g, highest, last := smallGuard(limit, nil), map[string]uint64{}, uint64(0)
		prefixes := []string{"", "job/", "job/a/", "a/", "b/", "c/", "d/", "e/", "f/", "g/", "h/", "i/", "j/", "k/"}
		prefixes = prefixes[:rapid.IntRange(1, len(prefixes)).Draw(t, "prefixes")]
		for range 100 {
			scope := fmt.Sprint(rapid.SampledFrom(prefixes).Draw(t, "prefix"), rapid.IntRange(0, 40).Draw(t, "name"))
			fence := rapid.Uint64Range(1, 2*last+1).Draw(t, "fence")
			fence = min(fence, last+1)
			switch err := g.Admit(scope, fence); {
			case err == nil:
				highest[scope] = fence
			case fence > last:
				t.Fatalf("the new token %d of %s was refused: %v", fence, scope, err)
			}
			if last = max(last, fence); rapid.IntRange(0, 20).Draw(t, "restart") == 0 {
				g = smallGuard(limit, g.Marks())
			}
			for _, scope := range SortedKeys(highest) {
				var stale *StaleError
				if n := highest[scope] - 1; n > 0 && !errors.As(g.Check(scope, n), &stale) {
					t.Fatalf("token %d of %s is accepted after %d", n, scope, n+1)
				}
			}
			if len(g.marks) > limit {
				t.Fatalf("%d marks", len(g.marks))
			}
		}
	})
}

func TestShortLivedScopesDisturbNoOtherLeader(t *testing.T) {
	g, scopes := smallGuard(256, nil), uint64(10_000)
	if !testing.Short() {
		g, scopes = NewGuard(nil), 1_000_000
	}
	admit := func(scope string, fence uint64) {
		t.Helper()
		if err := g.Admit(scope, fence); err != nil {
			t.Fatal(err)
		}
	}
	admit("billing/quiet", 1)
	admit("job/forged", 1<<53-1)
	for n := range scopes {
		if n%32 == 0 {
			admit("job/active", 2)
		}
		admit(fmt.Sprint("job/", n), 10+n)
	}
	admit("billing/quiet", 1)
	admit("billing/first-call", 3)
	if g.Has("job/0") || g.Admit("job/0", 9) == nil || len(g.marks) > g.limit {
		t.Errorf("%d marks, and job/0 requires %d", len(g.marks), g.Mark("job/0"))
	}
}

// "shard" alone is not a valid scope id, but it is the prefix of all shards.
func TestTheFloorOfShardsSurvivesARestart(t *testing.T) {
	g := smallGuard(2, nil)
	for n := range uint64(8) {
		if err := g.Admit(fmt.Sprint("shard/orders/", n), n+2); err != nil {
			t.Fatal(err)
		}
	}
	restarted := NewGuard(g.Marks())
	for n := range uint64(8) {
		if restarted.Check(fmt.Sprint("shard/orders/", n), n+1) == nil {
			t.Errorf("a stale token of shard %d is accepted after a restart", n)
		}
	}
}

func TestFloorsAreBounded(t *testing.T) {
	g := smallGuard(4, nil)
	for n := range uint64(8 * maxFloors) {
		if err := g.Admit(fmt.Sprintf("day-%d/%d", n/4, n), n+2); err != nil {
			t.Fatal(err)
		}
	}
	if floors := len(g.Floors()); floors != maxFloors+1 {
		t.Errorf("%d floors", floors)
	}
	for n := range uint64(8 * maxFloors) {
		if g.Check(fmt.Sprintf("day-%d/%d", n/4, n), n+1) == nil {
			t.Fatalf("a stale token of scope %d is accepted", n)
		}
	}
}
