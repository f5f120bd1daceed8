package cluster_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestDevClusterTellsTheSameEverywhere: three processes of leaderd dev elect
// everything, evenly, and HTTP, gRPC and the CLI tell the same of it.
func TestDevClusterTellsTheSameEverywhere(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t)
	var all harness.Leaders
	harness.Await(t, 20*time.Second, "HTTP, gRPC and CLI of three nodes telling the same at one revision", func() (err error) {
		if all, err = toldAlike(t, dev); err != nil {
			return err
		}
		for _, n := range dev.Cluster.Nodes { // one that came late gets its share by and by, to within two
			if led := len(all.LedBy(n.ID)); led < harness.ScopeCount/3 || led > harness.ScopeCount/3+2 {
				return fmt.Errorf("%s leads %d of %d scopes, want a third", n.ID, led, harness.ScopeCount)
			}
		}
		return nil
	})
	t.Logf("at revision %d every node says the same by HTTP, gRPC and CLI", all.Revision)
	if token, led := all.ByScope["global-control"]; !led {
		t.Error("global-control is unled")
	} else if token.FenceToken > 1_000_000 {
		t.Errorf("global-control has the fencing token %d, but leaderd dev counts from 1", token.FenceToken)
	}
	if code := dev.Stop(); code != 0 {
		t.Errorf("leaderd dev ended with code %d:\n%s", code, dev.Output())
	}
	if left := dev.Left(); len(left) > 0 {
		t.Errorf("leaderd dev left %v behind", left)
	}
}

// toldAlike asks every node by every way for what is led.
func toldAlike(t *testing.T, dev *harness.Dev) (all harness.Leaders, err error) {
	for i, n := range dev.Cluster.Nodes {
		for j, ask := range []func() (harness.Leaders, error){
			n.Leaders,
			n.Subscribed,
			func() (harness.Leaders, error) {
				return leadersByCLI(t, "--cluster", dev.Manifest, "--url", n.URL)
			},
		} {
			here, err := ask()
			if err != nil {
				return all, fmt.Errorf("%s: %w", n.ID, err)
			}
			if i+j == 0 {
				all = here
			}
			if here.Revision != all.Revision || len(here.ByScope) != harness.ScopeCount {
				return all, fmt.Errorf("%s tells of %d scopes at revision %d, another of %d at %d", n.ID, len(here.ByScope), here.Revision, len(all.ByScope), all.Revision)
			}
			if err := here.SameTokens(all); err != nil {
				t.Fatalf("%s tells something else at revision %d: %v", n.ID, here.Revision, err)
			}
		}
	}
	return all, nil
}

// leadersByCLI runs omnirelay mesh leaders status.
func leadersByCLI(t *testing.T, args ...string) (harness.Leaders, error) {
	out, code := harness.Output(t, 15*time.Second, "omnirelay", append([]string{"mesh", "leaders", "status", "-o", "json"}, args...)...)
	if code != 0 {
		return harness.Leaders{}, fmt.Errorf("omnirelay ended with code %d: %s", code, out)
	}
	var answer harness.LeadersAnswer
	if err := json.Unmarshal([]byte(out), &answer); err != nil {
		return harness.Leaders{}, fmt.Errorf("omnirelay wrote %s: %w", out, err)
	}
	return harness.LeadersOf(&answer), nil
}

// TestKilledDevLeavesNothingBehind: even SIGKILL of leaderd dev stops its nodes.
func TestKilledDevLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t)
	if running := dev.Left(); len(running) != 3 {
		t.Fatalf("of three nodes run %v", running)
	}
	dev.Kill()
	awaitNodesGone(t, dev)
}

func awaitNodesGone(t *testing.T, dev *harness.Dev) {
	t.Helper()
	harness.Await(t, 25*time.Second, "the nodes of a killed leaderd dev to end", func() error {
		if left := dev.Left(); len(left) > 0 {
			return fmt.Errorf("still there: %v", left)
		}
		return nil
	})
}
