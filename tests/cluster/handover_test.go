package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire"
)

// TestTerminatedNodesHandOver ends each node in turn by SIGTERM. Every scope it led has a
// successor at the same revision; how long it takes until others hear of that, and until
// the successor acts, is measured.
func TestTerminatedNodesHandOver(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	watch := c.WatchHeld()
	f := handOverEach(t, c, watch)
	c.AwaitSettled(20 * time.Second)
	verifyTrail(t, c, watch)
	f.report(t, harness.Raft)
}

// handovers are the times scopes were led by nobody while nodes stopped in order: arrived by
// the arrival of the events, believed by the members. elected is from the signal to the
// arrival of an election, exits from the signal to the exit.
type handovers struct{ arrived, believed, elected, exits []time.Duration }

func (f handovers) report(t *testing.T, store string) {
	t.Logf("FIGURE %s: hand-over on SIGTERM, unled by arrival of the events:    %s", store, distribution(f.arrived))
	t.Logf("FIGURE %s: hand-over on SIGTERM, believed by nobody (20 ms polls):  %s", store, distribution(f.believed))
	t.Logf("FIGURE %s: SIGTERM to the elections, seen on another node:          %s", store, distribution(f.elected))
	t.Logf("FIGURE %s: SIGTERM to exit:                                         %s", store, distribution(f.exits))
}

// handOverEach ends each node by SIGTERM, and starts it again.
func handOverEach(t *testing.T, c *harness.Cluster, watch *harness.Watch) (f handovers) {
	for _, n := range c.Nodes {
		f.add(t, c, n, watch)
		n.Start()
	}
	return f
}

// add ends one node that leads.
func (f *handovers) add(t *testing.T, c *harness.Cluster, n *harness.Node, watch *harness.Watch) {
	// A member that has just come back has no lease until its first keepalive is
	// acknowledged, and one that is under way when the registrar leaves never is: what
	// it is elected for then it believes a keepalive's interval later.
	harness.Await(t, 10*time.Second, "every member leading something", func() error { return holdSomething(c) })
	survivors := c.Others(n)
	source := c.OpenEventSource(harness.SourceOptions{Pick: harness.Always(survivors[0])})
	defer source.Close()
	harness.Await(t, 5*time.Second, "the stream's snapshot", func() error { return snapshotEnded(source) })
	// Read after the stream's snapshot: what moves to the member that came back from
	// here on is seen to end.
	var before harness.Leaders
	harness.Await(t, 20*time.Second, "every leader seen acting", func() (err error) {
		if before, err = c.Settled(); err != nil {
			return err
		}
		return watch.Saw(before)
	})
	led := before.LedBy(n.ID)
	if len(led) == 0 {
		t.Fatalf("%s leads nothing: its end would show nothing", n.ID)
	}
	registrar := n.IsRegistrar()

	start := time.Now()
	n.Terminate()
	if code := n.AwaitExit(15 * time.Second); code != 0 {
		t.Errorf("%s ended with code %d", n.ID, code)
	}
	f.exits = append(f.exits, time.Since(start))
	harness.Await(t, 5*time.Second, n.ID+" succeeded in all its scopes", func() error { return succeeded(survivors, n.ID, before) })

	var gaps []handover
	var longest time.Duration
	harness.Await(t, 5*time.Second, "every successor seen acting", func() (err error) {
		gaps, err = handoversOf(watch, source.Events(), led)
		return err
	})
	for _, g := range gaps {
		if g.elected.At.Before(start) {
			continue // moved to balance the members, not handed over
		}
		longest = max(longest, g.believed)
		f.arrived, f.believed = append(f.arrived, g.elected.At.Sub(g.ended.At)), append(f.believed, g.believed)
		f.elected = append(f.elected, g.elected.At.Sub(start))
		if from, to := g.ended.Event, g.elected.Event; from.Revision != to.Revision {
			t.Errorf("%s: given up at revision %d, a successor elected only at %d", to.Scope, from.Revision, to.Revision)
		}
	}
	t.Logf("%s handed over %d scopes, registrar: %t, believed by nobody for %v at most, and ended after %v",
		n.ID, len(gaps), registrar, longest.Round(time.Millisecond), f.exits[len(f.exits)-1].Round(time.Millisecond))
}

func holdSomething(c *harness.Cluster) error {
	for _, n := range c.Nodes {
		held, err := n.Held()
		if err == nil && len(held.Held) == 0 {
			err = fmt.Errorf("%s holds nothing", n.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func snapshotEnded(s *harness.EventSource) error {
	for _, a := range s.Events() {
		if a.Event.Kind == core.EventObserved.String() {
			return nil
		}
	}
	return fmt.Errorf("%d events and no end of the snapshot", len(s.Events()))
}

// handover is one scope's change from a node that stopped to its successor.
type handover struct {
	ended, elected harness.Arrival
	believed       time.Duration // by nobody
}

// handoversOf pairs the end of each leadership that the node had which stopped with the
// election after it.
func handoversOf(watch *harness.Watch, events []harness.Arrival, led map[string]wire.Token) (gaps []handover, err error) {
	ends := map[string]harness.Arrival{}
	for _, a := range events {
		e := a.Event
		switch end, ended := ends[e.Scope]; {
		case e.Token == nil || e.Kind == core.EventSnapshot.String():
		case harness.EndsLeadership(e.Kind) && e.Token.FenceToken == led[e.Scope].FenceToken:
			ends[e.Scope] = a
		case ended && e.Kind == core.EventElected.String():
			g := handover{ended: end, elected: a}
			if g.believed, err = watch.Handover(e.Scope, end.Event.Token.FenceToken); err != nil {
				return nil, err
			}
			gaps = append(gaps, g)
			delete(ends, e.Scope)
		}
	}
	if len(gaps) < len(led) {
		return nil, fmt.Errorf("%d hand-overs of %d scopes", len(gaps), len(led))
	}
	return gaps, nil
}
