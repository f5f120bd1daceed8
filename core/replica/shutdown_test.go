package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

const (
	shutdownBatch  = 3
	shutdownShards = 60
	shutdownTTL    = 10 * time.Second // so long that no entry about a silent member continues the shutdown
)

// A shutdown is a bench whose only worker is stopping. It releases nothing, so only the replicas' own entries can continue.
type shutdown struct {
	*bench
	first *benchNode // the registrar or steward at the start
	home  *benchNode // of the worker
}

// beginShutdown returns after the first batch. Each node has one member, and the worker is the youngest.
func beginShutdown(b *bench) shutdown {
	b.run(2 * time.Second)
	s, shards := shutdown{bench: b, first: b.registrar()}, &logpb.Selector{Kind: core.KindShard}
	var worker *benchMember
	for i := range len(b.nodes) {
		s.home = b.nodes[core.NodeID((int(s.first.id)-1+i)%len(b.nodes)+1)]
		s.home.replica.env.Config.Limits.Batch = shutdownBatch
		name := fmt.Sprint("m", i)
		worker = b.join(name, s.home.id, shutdownTTL)
		worker.member = coretest.Must(lease.NewMember(lease.MemberConfig{MemberID: name, Instance: name, TTL: shutdownTTL, Manual: true}, b.now))
		coretest.Must(0, worker.member.Stand(&logpb.Selector{Kind: "none"}, 0))
		b.until(5*time.Second, "session", func() bool { return worker.member.Session() != 0 })
	}
	coretest.Must(0, worker.member.Stand(shards, 0))
	d := coretest.Declare("d")
	for i := range shutdownShards {
		d.GetDeclareScopes().Scopes = append(d.GetDeclareScopes().Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("shard/a/", i)})
	}
	b.mustDo(d)
	b.run(15 * time.Second)
	worker.member.Drain(shards)
	b.until(time.Second, "first batch", func() bool { return s.asked() > 0 })
	return s
}

func (s shutdown) asked() int { return s.home.replica.Registry().Asked() }

// finishes checks that the shutdown is still postponed, and then asks for every shard in time, one batch in each entry.
func (s shutdown) finishes(within time.Duration) {
	s.t.Helper()
	if s.asked() > shutdownShards/2 {
		s.t.Fatalf("%d shards have already been asked for", s.asked())
	}
	s.until(within, "request for all shards", func() bool { return s.asked() == shutdownShards })
	entries := map[uint64]bool{}
	for _, r := range s.records[s.home.id] {
		if core.EventKind(r.Kind) == core.EventDrainRequested {
			entries[r.Revision] = true
		}
	}
	if len(entries) < shutdownShards/shutdownBatch {
		s.t.Errorf("only %d entries have asked for the %d shards", len(entries), shutdownShards)
	}
}

func TestTheNextRegistrarContinuesAPostponedShutdown(t *testing.T) {
	for name, edit := range map[string]func(*log.Config){"raft": nil, "store": onStore} {
		for event, change := range map[string]func(*benchNode){
			"death":    func(n *benchNode) { n.down = true },
			"handover": func(n *benchNode) { n.inbox = append(n.inbox, log.Input{HandOver: true}) },
		} {
			t.Run(name+" "+event, func(t *testing.T) {
				s := beginShutdown(newBench(t, 3, edit))
				change(s.first)
				s.until(5*time.Second, "other registrar", func() bool {
					return len(core.SortedKeysWhere(s.nodes, func(n *benchNode) bool { return n != s.first && n.replica.Status().TermOpen })) > 0
				})
				s.finishes(time.Second)
			})
		}
	}
}

// directBench has two copies. Their store sends no notifications.
func directBench(t *testing.T) *bench {
	b := newBench(t, 2, func(c *log.Config) {
		c.Voters, c.ClusterID, c.Store = []core.NodeID{c.ID}, store.DirectCluster, true
		c.DirectTTL, c.FormationWindow = core.DefaultTTL, time.Millisecond
	})
	b.store.cells = &store.Memory{Identity: b.store.identity}
	return b
}

func TestTheStewardContinuesAPostponedShutdown(t *testing.T) {
	beginShutdown(directBench(t)).finishes(2 * time.Second)
}

func TestAnotherCopyContinuesAPostponedShutdownBeforeItIsSteward(t *testing.T) {
	s := beginShutdown(directBench(t))
	s.first.down = true
	s.until(3*standbyStep, "two more batches", func() bool { return s.asked() >= 3*shutdownBatch })
	if s.home.replica.Status().TermOpen {
		t.Error("the copy is already the steward")
	}
	s.finishes(shutdownTTL / 2)
}

func TestTheNextStewardContinuesAPostponedShutdown(t *testing.T) {
	s := beginShutdown(directBench(t))
	s.members[1].member.Close()
	s.until(time.Second, "end of the steward's session", s.members[1].member.Closed)
	s.first.down = true
	s.finishes(time.Second)
}
