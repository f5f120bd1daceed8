//go:build unix

package logtest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const (
	clusterID = "logtest"
	settled   = 45 * time.Second // the longest wait of a case of replicas
)

// Replicas runs replicas over the log of a kind of store and over raft's. The same commands have the
// same answers and events over both, and a replica that starts anew comes to the state of the
// others, also after the registrar has replaced lost entries. Then the server comes back with an older copy of its data: the replicas find that their
// marks are not in it, close the log and serve no more, with a reason.
func Replicas(t *testing.T, f Factory) {
	t.Helper()
	server := start(t, &f)
	raft, over := newCluster(t, nil, nil, nil), newCluster(t, &f, server, nil)
	mustEqual(t, "answers", over.play(), raft.play())
	raft.agree()
	over.agree()
	mustEqual(t, "events", over.trace(), raft.trace())
	over.nodes[1].end()
	over.nodes[1].start()
	over.agree()
	over.loseAndRepair()

	copied := filepath.Join(t.TempDir(), "copy")
	server.Stop()
	if err := errors.Join(server.Copy(copied), server.Restart(t.Context())); err != nil {
		t.Fatal(err)
	}
	over.do(over.nodes[0], "lost/declare", declareScopes(20, 24))
	over.agree()
	before := over.trace()
	over.stopping = true
	server.Kill()
	if err := errors.Join(server.RestoreFrom(copied), server.Restart(t.Context())); err != nil {
		t.Fatal(err)
	}
	over.await("every replica out of service, and what an operator can do about it", func(s replica.Status) bool {
		return !s.Ready && strings.Contains(s.NotReadyReason, "fence jump")
	})
	for _, n := range over.nodes {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		command := declareScopes(30, 31)(nil)
		command.RequestId = "after the loss"
		if result, err := n.host.Do(ctx, command); err == nil {
			t.Errorf("replica %d acknowledged on a log that lost what was acknowledged: %v", n.id, result)
		}
		cancel()
	}
	mustEqual(t, "events after the loss", over.trace(), before)
}

func mustEqual(t *testing.T, what string, got, want []string) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Fatalf("%s: - want, + got\n%s", what, d)
	}
}

// cluster is three replicas in this process over one log: raft's, among themselves, or one in a
// store.
type cluster struct {
	t        testing.TB
	dir      string
	factory  *Factory // nil: raft
	server   *storeserver.Server
	tune     func(id core.NodeID, o *host.Options)
	nodes    []*node
	stopping bool // the replicas are expected to stop with a reason

	mu      sync.Mutex // also guards the nodes' hosts
	records map[uint64]*core.Record
	wrong   error
}

// node is a replica, which may be stopped and started again on its directory.
type node struct {
	c     *cluster
	id    core.NodeID
	host  *host.Host // nil: stopped
	log   *raftlog.Log
	store LogStore
	stop  context.CancelFunc
	done  chan error
}

// newCluster starts replicas and waits until they are ready. tune may be nil.
func newCluster(t testing.TB, f *Factory, server *storeserver.Server, tune func(core.NodeID, *host.Options)) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), factory: f, server: server, tune: tune, records: map[uint64]*core.Record{}}
	for _, id := range voters {
		c.nodes = append(c.nodes, &node{c: c, id: id})
	}
	for _, n := range c.nodes {
		n.start()
		t.Cleanup(n.end)
	}
	c.await("all replicas ready", func(s replica.Status) bool { return s.Ready })
	return c
}

// start runs the replica on what its directory and the store hold.
func (n *node) start() {
	c := n.c
	c.t.Helper()
	disk := raftlog.Options{Dir: filepath.Join(c.dir, fmt.Sprint(n.id)), ClusterID: clusterID, NodeID: n.id}
	o := host.Options{Send: c.send, OnRecords: c.collect, Core: log.Config{
		CountFromOne: true, // so that the events of two clusters can be compared
		ID:           n.id, ClusterID: clusterID, Voters: voters, ElectionTimeout: 500 * time.Millisecond, HeartbeatInterval: 50 * time.Millisecond,
		MaxElectionWindow: settled, RebalanceInterval: -1, Store: c.factory != nil,
	}}
	var err error
	if c.factory != nil {
		disk.Store = string(c.factory.Server.Kind)
		ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
		defer cancel()
		if n.store, err = c.factory.Open(ctx, c.site()); err != nil {
			c.t.Fatal(err)
		}
		o.Store = n.store
	}
	if n.log, o.Boot, err = raftlog.Open(disk); err != nil {
		c.t.Fatal(err)
	}
	o.Log = n.log
	if c.tune != nil {
		c.tune(n.id, &o)
	}
	h, err := host.New(o)
	if err != nil {
		c.t.Fatal(err)
	}
	var ctx context.Context
	ctx, n.stop = context.WithCancel(context.Background())
	n.done = make(chan error, 1)
	c.mu.Lock()
	n.host = h
	c.mu.Unlock()
	go func() { n.done <- h.Run(ctx) }()
}

// end stops the replica at once, as a kill does, with its log closed.
func (n *node) end() {
	if n.host == nil {
		return
	}
	n.c.mu.Lock()
	n.host = nil
	n.c.mu.Unlock()
	n.stop()
	err := <-n.done
	if n.c.stopping {
		err = nil
	}
	if n.store != nil {
		err = errors.Join(err, n.store.Close())
	}
	if err := errors.Join(err, n.log.Close()); err != nil {
		n.c.t.Errorf("replica %d: %v", n.id, err)
	}
}

// send is the network among the replicas.
func (c *cluster) send(messages []log.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range messages {
		if to := c.nodes[m.To-1]; to.host != nil {
			to.host.Deliver(m)
		}
	}
}

// collect holds the events of all replicas against one another.
func (c *cluster) collect(records []*core.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range records {
		if known := c.records[r.Seq]; known == nil {
			c.records[r.Seq] = r
		} else if !proto.Equal(known, r) && c.wrong == nil {
			c.wrong = fmt.Errorf("two replicas tell of record %d:\n%v\n%v", r.Seq, known, r)
		}
	}
}

// trace is what was told, in order, as it must be on every log.
func (c *cluster) trace() (trace []string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for seq := uint64(1); c.records[seq] != nil; seq++ {
		trace = append(trace, tell(c.records[seq]))
	}
	if c.wrong != nil || len(trace) != len(c.records) {
		c.t.Fatalf("%d of %d records were told without a gap; %v", len(trace), len(c.records), c.wrong)
	}
	return trace
}

// await waits until it is so at every replica.
func (c *cluster) await(what string, is func(replica.Status) bool) {
	c.t.Helper()
	isNot := func(n *node) (not bool) {
		n.host.View(func(_ *registry.Registry, s replica.Status) { not = !is(s) })
		return not
	}
	for end := time.Now().Add(settled); slices.ContainsFunc(c.nodes, isNot); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			for _, n := range c.nodes {
				n.host.View(func(_ *registry.Registry, s replica.Status) { c.t.Logf("replica %d: %+v", n.id, s) })
			}
			c.t.Fatalf("never seen: %s", what)
		}
	}
}

// agree waits until all replicas stand at the same place, and their hashes are equal there.
func (c *cluster) agree() {
	c.t.Helper()
	for end := time.Now().Add(settled); ; time.Sleep(5 * time.Millisecond) {
		hashes := map[uint64][32]byte{} // by revision
		for _, n := range c.nodes {
			n.host.View(func(g *registry.Registry, _ replica.Status) {
				if h, known := hashes[g.Revision()]; known && h != g.Hash() {
					c.t.Fatalf("at revision %d, replica %d has another state hash than others", g.Revision(), n.id)
				}
				hashes[g.Revision()] = g.Hash()
			})
		}
		if len(hashes) == 1 {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("the replicas never stood at the same place")
		}
	}
}

// do makes a command at a replica that has seen what is led now, and says what came of it.
func (c *cluster) do(n *node, id string, s step) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), settled)
	defer cancel()
	if err := n.host.ReadBarrier(ctx); err != nil {
		c.t.Fatalf("%s: reading what is led: %v", id, err)
	}
	command := s(func(scope string) core.Token {
		t, _ := n.host.Token(scope)
		return t
	})
	command.RequestId, command.CorrelationId, command.Actor = id, "cause/"+id, "logtest"
	result, err := n.host.Do(ctx, command)
	if err != nil && !errors.As(err, new(*core.Error)) {
		c.t.Fatalf("%s: %v", id, err)
	}
	return fmt.Sprintf("%s: code %q field %q session %d fence %d", id, result.GetCode(), result.GetField(), result.GetSession(), result.GetFence())
}

// play makes all commands of the script, at one replica after another, some twice,
// and returns the answers.
func (c *cluster) play() (answers []string) {
	c.t.Helper()
	for i, s := range script() {
		id := fmt.Sprintf("script/%d", i)
		answers = append(answers, c.do(c.nodes[i%len(c.nodes)], id, s))
		if i%4 == 1 {
			answers = append(answers, c.do(c.nodes[(i+1)%len(c.nodes)], id, s))
		}
	}
	return answers
}
