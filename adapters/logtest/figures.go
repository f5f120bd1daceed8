//go:build linux

package logtest

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// Figures measures three replicas, each with a member, over a kind of log; f nil:
// raft, on the disks of the replicas. Everything is in this process but the server,
// and no network lies between.
func Figures(b *testing.B, f *Factory) {
	b.Run("one-caller", func(b *testing.B) { commands(b, f, 1) })
	b.Run("64-callers", func(b *testing.B) { commands(b, f, 64) })
	b.Run("at-rest", func(b *testing.B) { atRest(b, f) })
}

// measured is a cluster with the settings of leaderd. calls counts those on its store.
func measured(b *testing.B, f *Factory, calls *atomic.Int64) *cluster {
	b.Helper()
	var server *storeserver.Server
	heartbeat, election := core.DefaultHeartbeatInterval, core.DefaultElectionTimeout
	if f != nil {
		server = start(b, f)
		heartbeat, election = 200*time.Millisecond, time.Second
	}
	return newCluster(b, f, server, func(id core.NodeID, o *host.Options) {
		o.Core.HeartbeatInterval, o.Core.ElectionTimeout, o.Core.FormationMembers = heartbeat, election, len(voters)
		o.Member = &lease.MemberConfig{MemberID: fmt.Sprint("member-", id)}
		o.Stands = []host.Stand{{Selector: &logpb.Selector{}}}
		o.OnStoreCall = func(*store.Call, *store.Reply, time.Duration) { calls.Add(1) }
	})
}

// commands makes b.N commands by so many callers at once, at all replicas in turn.
func commands(b *testing.B, f *Factory, callers int) {
	var next, calls atomic.Int64
	c := measured(b, f, &calls)
	var group sync.WaitGroup
	b.ResetTimer()
	for range callers {
		group.Go(func() {
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				h := c.nodes[i%3].host
				var base uint64
				h.View(func(g *registry.Registry, _ replica.Status) { base = g.Revision() })
				// One of no great effect.
				_, err := h.Do(b.Context(), &logpb.Command{RequestId: fmt.Sprint("figure/", i), Base: base,
					Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "nobody", Cordoned: i%2 == 0}}})
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	group.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "commands/s")
}

// atRest lets 1,000 scopes be led for ten seconds in which nothing happens.
func atRest(b *testing.B, f *Factory) {
	var calls atomic.Int64
	c := measured(b, f, &calls)
	d := &logpb.DeclareScopes{}
	for i := range 1000 {
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("shard/rest/%d", i)})
	}
	if _, err := c.nodes[0].host.Do(b.Context(), &logpb.Command{RequestId: "rest", Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}); err != nil {
		b.Fatal(err)
	}
	// The condition of c.await runs inside Host.View, where it must not call the host.
	for end := time.Now().Add(settled); ; time.Sleep(5 * time.Millisecond) {
		_, led := c.nodes[0].host.Snapshot()
		if len(led) == len(d.Scopes) {
			break
		}
		if time.Now().After(end) {
			b.Fatalf("only %d of %d scopes have a leader", len(led), len(d.Scopes))
		}
	}
	const rest = 10 * time.Second
	pid := -1 // raft has no server
	if c.server != nil {
		pid = c.server.PID()
	}
	var made int64
	var server, own float64
	for b.Loop() {
		madeBefore, serverBefore, ownBefore := calls.Load(), processorTime(b, pid), processorTime(b, os.Getpid())
		time.Sleep(rest) // what is measured is that nothing happens
		made += calls.Load() - madeBefore
		server += processorTime(b, pid) - serverBefore
		own += processorTime(b, os.Getpid()) - ownBefore
	}
	seconds := b.Elapsed().Seconds()
	b.ReportMetric(float64(made)/seconds, "calls/s")
	b.ReportMetric(100*server/seconds, "server-cpu-%")
	b.ReportMetric(100*own/seconds, "nodes-cpu-%")
}

// processorTime is that of a process and, if it is not this one, of its children, in seconds.
func processorTime(b *testing.B, pid int) (seconds float64) {
	all, err := procfs.AllProcs()
	if err != nil {
		b.Fatal(err)
	}
	for _, p := range all {
		stat, err := p.Stat()
		if err == nil && (stat.PID == pid || stat.PPID == pid && pid != os.Getpid()) {
			seconds += stat.CPUTime()
		}
	}
	return seconds
}
