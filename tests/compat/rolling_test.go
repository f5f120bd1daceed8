//go:build compat

package compat_test

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestRollingUpgrade runs on raft, and on PostgreSQL because that store also has a schema to migrate.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	t.Run("raft", func(t *testing.T) {
		t.Parallel()
		upgradeAndRollBack(t, "")
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		upgradeAndRollBack(t, startStore(t, storeserver.Postgres))
	})
}

// upgradeAndRollBack upgrades two of three nodes, rolls them back, and then upgrades all three. A member that uses the
// release's SDK must lead under one fencing token throughout, and all nodes must agree on the audit trail. Today's clients
// run only once all nodes are upgraded.
func upgradeAndRollBack(t *testing.T, store string) {
	const kept = "shard/kept/0"
	c := newCluster(t, 3, localcluster.Settings{Leadership: frequentSnapshots + store})
	c.grantAssignments()
	c.start(released)
	c.declare(kept)
	keeper := c.startMember(released, "keeper", "kept", longTTL)
	fence := keeper.awaitLeads(0, kept)
	roll := func(to *source, nodes ...*harness.Node) {
		t.Helper()
		for _, n := range nodes {
			c.restart(n, to)
			c.awaitReady(n)
			var leaders harness.Leaders
			harness.Await(t, patience, "the leaders of "+n.ID, func() (err error) { // a slow store makes a ready node unavailable again
				leaders, err = n.Leaders()
				return err
			})
			if got := leaders.ByScope[kept]; got.LeaderID != keeper.id || got.FenceToken != fence {
				t.Fatalf("%s runs %s and reports %+v, want %s with fencing token %d", n.ID, to.name, got, keeper.id, fence)
			}
			keeper.wantLost()
		}
	}
	// On raft, each kind of node takes a turn as registrar, so that each applies entries that the other kind wrote.
	// On an external store, the next registrar is whichever node takes over first.
	moveRegistrar := func(to *harness.Node) {
		t.Helper()
		args := []string{"mesh", "nodes", "move-registrar", "--timeout", harness.Within(patience).String()}
		if store == "" {
			args = append(args, "--to", to.ID)
		}
		c.omnirelay(released, args...)
	}
	continueWork := c.startWork()
	roll(today, c.Nodes[:2]...)
	moveRegistrar(c.Nodes[0])
	continueWork("mixed", released)
	c.fillRegistry(released, longTTL).Kill()
	moveRegistrar(c.Nodes[2])
	c.changeLeaders(released, "mixed", longTTL)
	wantValidTrail(t, c.AwaitTrail(patience))
	c.awaitProtocol(c.Nodes[0], lastRelease().protocol) // The last node holds the new protocol back.

	roll(released, c.Nodes[:2]...)
	c.changeLeaders(released, "rolled-back", longTTL)
	continueWork("rolled-back", released)

	roll(today, c.Nodes...)
	c.changeLeaders(released, "upgraded", longTTL)
	c.changeLeaders(today, "new-clients", longTTL)
	wantValidTrail(t, c.AwaitTrail(patience))

	last := c.Nodes[2]
	for _, n := range c.Nodes {
		c.awaitProtocol(n, protocolOf(t, today))
	}
	continueWork("upgraded", today)
	if lastRelease().protocol == protocolOf(t, today) {
		roll(released, last)
		return
	}
	// The newer protocol is now active. The release must refuse to run, and leave the data usable.
	c.restart(last, released)
	if code := last.AwaitExit(patience); code == 0 {
		t.Errorf("release %s exited with code 0 on data of a newer protocol", released.name)
	}
	t.Logf("the release refuses the upgraded data:\n%s", last.LogTail(1))
	roll(today, last)
	wantValidTrail(t, c.AwaitTrail(patience))
}

// startWork completes jobs and takes a Lease on nodes of the last release. The result continues that work in a later stage of
// an upgrade. It renews the Lease, lets the clients of s complete more jobs, and checks that these clients and the release's
// skip every job that was completed in any stage.
func (c *cluster) startWork() (continueWork func(stage string, s *source)) {
	c.t.Helper()
	c.awaitProtocol(c.Nodes[0], lastRelease().protocol)
	old := released.callers(goSDK, meshRun)
	done := c.completeJobs("before", old)
	lease, fence := c.holdLease(c.createLease("kept"), "elector")
	c.storeSchedules("before")
	c.storePlacement("before")
	return func(stage string, s *source) {
		c.t.Helper()
		var renewed uint64
		if lease, renewed = c.holdLease(lease, "elector"); renewed != fence {
			c.t.Errorf("%s: the Lease has fencing token %d, want %d", stage, renewed, fence)
		}
		callers := s.callers(goSDK, meshRun)
		done = append(done, c.completeJobs(stage, callers)...)
		c.wantDone(done, []caller{old[0], callers[1]})
		c.wantSchedulesContinue(s, "before")
		c.wantPlacementContinues(s, "before")
	}
}

// restart stops a node with SIGTERM if it runs, and starts the leaderd of s on its data.
func (c *cluster) restart(n *harness.Node, s *source) {
	c.t.Helper()
	c.stop(n)
	must(c.t, n.Node.Start(s.program(c.t, "leaderd")))
}

func (c *cluster) stop(n *harness.Node) {
	c.t.Helper()
	if n.Running() {
		n.Terminate()
		if code := n.AwaitExit(patience); code != 0 {
			c.t.Fatalf("%s exited with code %d after SIGTERM", n.ID, code)
		}
	}
}

// awaitProtocol waits until a node reports a protocol version as active.
func (c *cluster) awaitProtocol(n *harness.Node, version int) {
	c.t.Helper()
	active := regexp.MustCompile(`(?m)^mesh_leadership_protocol_version (\d+)$`)
	harness.Await(c.t, patience, fmt.Sprint("protocol ", version, " is active"), func() error {
		answer, err := n.Get("/metrics")
		if err != nil {
			return err
		}
		if match := active.FindSubmatch(answer.Body); match == nil || string(match[1]) != strconv.Itoa(version) {
			return fmt.Errorf("%s reports %q", n.ID, match)
		}
		return nil
	})
}
