package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
)

var errCrashed = errors.New("the process has crashed")

// cellsInMemory is the driver of an external store that answers at once.
type cellsInMemory struct{ *store.Memory }

func (c *cellsInMemory) Look(_ context.Context, r store.Range) (store.Sight, error) {
	return c.Memory.Look(r)
}

func (c *cellsInMemory) Change(_ context.Context, change *store.Change) (uint64, error) {
	return c.Memory.Change(change)
}

func (*cellsInMemory) Close() error { return nil }

// mortalCluster is a network whose nodes crash at one of their durable writes, to a data directory or to the external store.
type mortalCluster struct {
	network
	store   *cellsInMemory // nil: the nodes use Raft
	steps   int            // each write has two: before and after it
	crashAt int
	crashed *world
}

// mortalNode is the disk and the world of one life of a node.
type mortalNode struct {
	*world
	*Log
	cluster *mortalCluster
	store   *stores.Log
}

// write performs a durable write, unless the node crashes first, and reports whether the node has survived.
func (n mortalNode) write(perform func()) bool {
	c := n.cluster
	step := func() bool {
		if c.steps++; c.steps == c.crashAt {
			c.crashed = n.world
		}
		return c.crashed != n.world
	}
	if !step() {
		return false
	}
	perform()
	return step()
}

func (n mortalNode) Persist(b log.Batch) (err error) {
	if !n.write(func() { err = n.Log.Persist(b) }) {
		return errCrashed
	}
	return err
}

func (n mortalNode) Emit(e replica.Emission) {
	for _, call := range e.Calls {
		perform := func() { n.inbox = append(n.inbox, log.Input{Store: n.store.Do(n.net.t.Context(), &call)}) }
		if call.Fetch != nil || call.Confirm != nil {
			perform()
		} else {
			n.write(perform)
		}
	}
	if e.Calls = nil; n.cluster.crashed != n.world {
		n.world.Emit(e)
	}
}

func (c *mortalCluster) start(w *world, version uint32) {
	o := Options{Dir: w.dir, ClusterID: "mesh.test", NodeID: w.id, Logger: slog.New(slog.DiscardHandler)}
	n := mortalNode{world: w, cluster: c}
	if c.store != nil {
		o.Store, n.store = "postgres", stores.New(c.store, o.ClusterID)
	}
	l, boot, err := Open(o)
	must(c.t, err)
	n.Log, w.log, w.inbox = l, l, nil
	w.replica, err = replica.New(log.Config{
		ID: w.id, Voters: []core.NodeID{1, 2, 3}, ClusterID: o.ClusterID, Store: c.store != nil, Seed: uint64(c.now) + uint64(w.id), MaxVersion: version,
	}, boot, c.now)
	must(c.t, err)
	w.drive = replica.NewDrive(w.replica, n, n)
}

// until runs the nodes, and restarts the one that crashes.
func (c *mortalCluster) until(what string, holds func() bool) {
	c.t.Helper()
	for end := c.now.Add(30 * time.Second); !holds(); c.now = c.now.Add(5 * time.Millisecond) {
		for _, w := range c.worlds {
			if w.drive == nil || len(w.inbox) == 0 && w.drive.Deadline() > c.now {
				continue
			}
			if err := w.drive.Turn(); c.crashed == w {
				_ = w.log.shut("crash", os.ErrClosed) // what it has not written yet is lost
				_ = w.log.Close()
				c.crashed = nil
				c.start(w, registry.ProtocolVersion)
			} else if err != nil {
				c.t.Fatalf("crash at step %d: node %d: %v", c.crashAt, w.id, err)
			}
		}
		if c.now > end {
			c.t.Fatalf("crash at step %d: no %s", c.crashAt, what)
		}
	}
}

func (c *mortalCluster) registry() *registry.Registry { return c.worlds[0].replica.Registry() }

// serves reports whether the running nodes are ready, and agree.
func (c *mortalCluster) serves() bool {
	for _, w := range c.worlds {
		if w.drive != nil && (!w.replica.Status().Ready || w.replica.Registry().Revision() != c.registry().Revision()) {
			return false
		}
	}
	return true
}

func (c *mortalCluster) do(command *logpb.Command) {
	c.tags++
	w := c.worlds[0]
	command.RequestId, command.Base = fmt.Sprint("request-", c.tags), c.registry().Revision()
	w.inbox = append(w.inbox, log.Input{Request: &log.RequestInput{Tag: c.tags, Command: command}})
	c.until("reply", func() bool { return w.done[c.tags] != nil })
	if r := w.done[c.tags]; r.Code != "" {
		c.t.Fatalf("crash at step %d: %v", c.crashAt, r)
	}
}

func (c *mortalCluster) leader() core.Token {
	c.until("leader", func() bool { token, _ := c.registry().Token("s"); return token.Fence != 0 && c.serves() })
	token, _ := c.registry().Token("s")
	return token
}

// Two of three nodes start on the data of protocol 9, and one of them crashes before or after one of its writes. All writes up to
// the raise are tried in turn. TestKilledDuringTheMigration does the same within the conversion of a directory.
func TestANodeCrashesAtEachWriteOfItsFirstStart(t *testing.T) {
	for name, external := range map[string]bool{"raft": false, "store": true} {
		t.Run(name, func(t *testing.T) {
			c := &mortalCluster{network: network{t: t, now: 1}}
			if external {
				c.store = &cellsInMemory{&store.Memory{Identity: "server"}}
			}
			for id := core.NodeID(1); id <= 3; id++ {
				w := &world{net: &c.network, id: id, dir: memoryDir(t), done: map[uint64]*core.Result{}}
				c.worlds = append(c.worlds, w)
				c.start(w, registry.OldestServed-1)
			}
			c.until("service", c.serves)
			c.do(coretest.Declare("", "s", "other"))
			for _, member := range []string{"a", "b"} {
				c.do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
					MemberId: member, TtlNs: int64(time.Hour), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "s"}}},
				}}})
			}
			had, stoppedAt := c.leader(), c.now
			seq, hash := c.registry().History().Head()
			var dirs []map[string][]byte
			for _, w := range c.worlds {
				w.stop()
				dirs = append(dirs, files(t, w.dir))
			}
			restoreStore := func() {}
			if external {
				cells := c.store.Memory
				restoreStore = func() { c.store = &cellsInMemory{cells.Clone()} }
			}

			for step, crashed := 1, true; crashed; step++ {
				restoreStore()
				c.now, c.steps, c.crashAt = stoppedAt, 0, step
				for i, w := range c.worlds[:2] {
					restore(t, w.dir, dirs[i])
					c.start(w, registry.ProtocolVersion)
				}
				c.until("service", c.serves)
				if crashed, c.steps = c.steps >= step, step; !crashed && step < 10 {
					t.Errorf("there are only %d steps", step)
				}
				g, all := c.registry(), c.registry().History().Records()
				if c.leader().Fence != had.Fence || len(g.Scopes()) != 2 || len(g.Sessions()) != 2 || g.RulesVersion() != registry.OldestServed ||
					registry.VerifyChain(nil, all) != nil || !bytes.Equal(all[seq-1].Hash, hash) {
					t.Fatalf("crash at step %d: the registry is %v", step, g.State())
				}
				c.do(&logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(had.Session)}}})
				if next := c.leader(); next.Fence <= had.Fence || c.worlds[1].replica.Registry().Hash() != c.registry().Hash() {
					t.Fatalf("crash at step %d: fence %d follows %d, or the nodes differ", step, next.Fence, had.Fence)
				}
				c.worlds[0].stop()
				c.worlds[1].stop()
			}
		})
	}
}
