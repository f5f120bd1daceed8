package replica

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

const laggingTurn = 90 * time.Millisecond

func TestAFollowerThatLagsAloneVotesInTime(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	first := b.registrar()
	slow := b.nodes[first.id%3+1]
	b.lag(3*time.Second, laggingTurn, slow)
	first.still = true
	b.run(core.DefaultElectionTimeout)
	if s := slow.replica.Status(); !s.Lagging || s.Registrar == 0 || s.Registrar == first.id {
		t.Errorf("lagging: %v, and the registrar went from %d to %d", s.Lagging, first.id, s.Registrar)
	}
}

func TestAllNodesLearnWhetherTheRegistrarLagsAlone(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	registrar := b.registrar()
	for _, slow := range [][]*benchNode{{registrar}, {registrar, b.nodes[registrar.id%3+1]}, {registrar}} {
		for range 90 {
			b.lag(100*time.Millisecond, laggingTurn, slow...)
			b.nodes[registrar.id%3+1].drive.Lagged(0)
		}
		for id := core.NodeID(1); id <= 3; id++ {
			if s := b.nodes[id].replica.Status(); !s.Overloaded || s.RegistrarLagsAlone != (len(slow) == 1) {
				t.Errorf("%d nodes lag, and node %d says overloaded: %v, alone: %v", len(slow), id, s.Overloaded, s.RegistrarLagsAlone)
			}
		}
	}
}

func TestLagIsAnOverloadIfNoOtherNodeIsKnownToBeQuicker(t *testing.T) {
	down := func(_, other core.NodeID) log.Input { return log.Input{Unreachable: other} }
	old := func(own, other core.NodeID) log.Input {
		return log.Input{Message: &log.Message{From: other, To: own, Suspicion: 1}}
	}
	for name, c := range map[string]struct {
		nodes        int
		store, alone bool
		news         func(own, other core.NodeID) log.Input
	}{
		"a single node":            {nodes: 1},
		"a single node on a store": {nodes: 1, store: true},
		"an older release":         {nodes: 3, news: old},
		"the last node on a store": {nodes: 2, store: true, news: down},
		"two left on a store":      {nodes: 3, store: true, news: down, alone: true},
	} {
		b := newBench(t, c.nodes, func(config *log.Config) { config.Store = c.store })
		b.run(3 * time.Second)
		n := b.registrar()
		if c.news != nil {
			n.replica.Step(n.replica.env.Now, []log.Input{c.news(n.id, n.id%core.NodeID(c.nodes)+1)})
		}
		b.lag(time.Second, laggingTurn, n)
		if s := n.replica.Status(); !s.Overloaded || s.RegistrarLagsAlone != c.alone {
			t.Errorf("%s: overloaded: %v, alone: %v", name, s.Overloaded, s.RegistrarLagsAlone)
		}
	}
}
