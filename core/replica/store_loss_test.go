package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// One fetch is answered by an old copy; the right store is untouched.
func TestAGlimpseOfAnOldCopyClosesNothing(t *testing.T) {
	for _, same := range []bool{false, true} {
		b := newBench(t, 3, onStore)
		b.run(2 * time.Second)
		b.do(coretest.Declare("d1", core.GlobalControl))
		b.run(time.Second)
		old := b.store.model.Clone()
		b.do(coretest.Declare("d2", "shard/a/1"))
		b.run(time.Second)
		right := b.store.model
		reg := b.registrar()
		// one fetch of one follower is answered by the old copy
		f := b.nodes[reg.id%3+1]
		identity := "server-0"
		if same {
			identity = b.store.identity
		}
		var fetch *store.Call
		b.until(time.Second, "fetch", func() bool {
			fetch = b.store.pending(f, func(c *store.Call) bool { return c.Fetch != nil })
			return fetch != nil
		})
		f.inbox = append(f.inbox, log.Input{Store: old.Do(identity, &store.Call{ID: fetch.ID, Fetch: &store.Fetch{After: fetch.Fetch.After, MaxBytes: 1000}})})
		b.run(3 * time.Second)
		if right.Head.Lead.Closed != "" {
			t.Errorf("same=%v: the right log was closed: %s", same, right.Head.Lead.Closed)
		}
	}
}

// A replica that lags gets a snapshot that a newer build wrote.
func TestASnapshotOfANewerBuildStopsOneReplica(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) { onStore(c); c.SnapshotEntries = 6 })
	b.run(2 * time.Second)
	reg := b.registrar()
	f := b.nodes[reg.id%3+1]
	f.down = true
	for i := range 20 {
		b.do(coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
	}
	b.run(2 * time.Second)
	s := reg.replica.Registry().Snapshot()
	s.Format++
	data := coretest.Must(registry.EncodeSnapshot(s))
	snap := proto.CloneOf(b.store.model.Snapshot)
	snap.Data = data
	b.store.model.Snapshot = snap
	f.log.boot.Mark, f.mayHalt = nil, true
	b.start(f.id)
	b.run(3 * time.Second)
	if f.halted == nil || !strings.Contains(f.halted.Error(), "this build reads format") {
		t.Errorf("the old replica halted by: %v", f.halted)
	}
	if c := b.store.model.Head.Lead.Closed; c != "" {
		t.Errorf("one old replica closed the log for all: %s", c)
	}
}

// The answer to a checkpoint is lost, and nothing is written afterwards.
func TestACheckpointWhoseAnswerWasLostIsNotRepeated(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) { onStore(c); c.SnapshotEntries = 6 })
	n, lost := 0, 0
	b.store.lose = func(_ *benchNode, c *store.Call) (bool, bool) {
		if c.Checkpoint != nil {
			n++
			if b.now > core.Time(5*time.Second) && lost == 0 {
				lost++
				return false, true
			}
		}
		return false, false
	}
	b.run(6 * time.Second)
	for i := 0; lost == 0; i++ {
		b.do(coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
		b.run(50 * time.Millisecond)
	}
	t.Log(b.store.model.Head.Lead.Last, b.store.model.Snapshot.GetIndex())
	b.run(35 * time.Second)
	had := n
	b.run(60 * time.Second)
	if n != had {
		t.Errorf("%d checkpoints in 60 idle seconds", n-had)
	}
}

// A fetch that was executed before the log was adopted is answered after that.
func TestALateFetchDoesNotTroubleARegistrar(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.store.down = true
	b.run(100 * time.Millisecond)
	b.store.identity, b.store.down = "server-2", false
	var late *store.Reply
	var who *benchNode
	for i := 0; i < 5000 && late == nil; i++ {
		for _, n := range b.nodes { // so that a fetch is always under way
			n.inbox = append(n.inbox, log.Input{Message: &log.Message{From: n.id%3 + 1, To: n.id, Written: &log.Written{Last: 1 << 20}}})
		}
		b.run(time.Millisecond)
		for _, n := range b.nodes {
			adopts := b.store.pending(n, func(c *store.Call) bool { return c.Append != nil && c.Append.Adopt })
			fetch := b.store.pending(n, func(c *store.Call) bool { return c.Fetch != nil })
			if adopts != nil && fetch != nil {
				who = n
				id := fetch.ID
				late = b.store.model.Do(b.store.identity, &store.Call{ID: id, Fetch: &store.Fetch{After: n.replica.Status().Committed, MaxBytes: 1000}})
				if late.Lead.Identity != "server-1" {
					late = nil
					continue
				}
				for _, c := range b.store.calls {
					if c.node == n && c.call.ID == id {
						c.lost = true
					}
				}
			}
		}
	}
	if late == nil {
		t.Fatal("schedule")
	}
	b.until(time.Second, "term", func() bool { return who.replica.Status().TermOpen })
	term := who.replica.Status().RaftTerm
	who.inbox = append(who.inbox, log.Input{Store: late})
	b.run(30 * time.Second)
	s := who.replica.Status()
	if s.IsRegistrar && !s.Ready && s.RaftTerm == term {
		t.Errorf("registrar, and not ready for ever: %s", s.NotReadyReason)
	} else {
		t.Logf("%+v", s)
	}
}

// The store is empty, and one replica has an empty disk.
func TestANewReplicaBeginsNoLogWhereOthersKnowOne(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl, "a"))
	reg := b.registrar()
	f := b.nodes[reg.id%3+1]
	f.down = true
	b.run(time.Second)
	b.restartStore("server-2", coretest.NewStore())
	f.log.boot = log.Boot{}
	b.start(f.id)
	opened := false
	two := b.join("two", f.id, 2*time.Second)
	_ = two.member.Stand(nil, 0)
	b.run(5 * time.Second)
	if f.replica.Status().TermOpen {
		b.doAt(f, coretest.Declare("dd", "a"))
	}
	for range 10000 {
		b.run(time.Millisecond)
		opened = opened || f.replica.Status().TermOpen
	}
	t.Logf("two holds %v", two.member.Held(b.now))
	for _, n := range b.nodes {
		t.Log(n.id, n.id == f.id, n.replica.Status().NotReadyReason)
	}
	if opened {
		t.Errorf("a replica without a mark opened a term on an empty store; closed now: %q", b.store.model.Head.Lead.GetClosed())
	}
}

// A publication is lost, and a member with 12,000 scopes is drained.
func TestNoAuditRecordIsLostInABacklog(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	one := b.join("one", 1, 2*time.Second)
	_ = one.member.Stand(nil, 0)
	b.run(3 * time.Second)
	for c := range 12 {
		var ids []string
		for i := range 1000 {
			ids = append(ids, fmt.Sprintf("s%d-%d", c, i))
		}
		if r := b.do(coretest.Declare(fmt.Sprint("d", c), ids...)); r.Code != "" {
			t.Fatal(r)
		}
	}
	two := b.join("two", 2, 2*time.Second)
	_ = two.member.Stand(nil, 0)
	b.run(5 * time.Second)
	lost := 0
	b.store.lose = func(_ *benchNode, c *store.Call) (bool, bool) {
		if c.Publish != nil && lost < 1 {
			lost++
			return true, false
		}
		return false, false
	}
	one.cut = true
	say := func() {
		head, _ := b.registrar().replica.Registry().History().Head()
		t.Logf("head %d published %d", head, b.store.model.Head.Published)
	}
	say()
	id, _ := b.registrar().replica.Registry().SessionOf("one")
	t.Log(b.do(&logpb.Command{RequestId: "cordon", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "one", Cordoned: true, Drain: true}}}))
	say()
	t.Log(b.do(&logpb.Command{RequestId: "close", Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id)}}}))
	say()
	b.run(10 * time.Second)
	say()
	if err := registry.VerifyChain(nil, b.store.model.Records); err != nil {
		t.Error(err)
	}
}

func TestNonsenseOfAStoreStopsTheReplica(t *testing.T) {
	for name, r := range map[string]*store.Reply{
		"nil entry":     {Status: store.OK, Identity: "s", Lead: &store.Lead{ClusterId: "bench", Term: 1, Last: 1, Identity: "s"}, Entries: []*store.Entry{nil}},
		"max term":      {Status: store.OK, Identity: "s", Lead: &store.Lead{ClusterId: "bench", Term: 1<<64 - 1, Last: 0, Identity: "s"}},
		"max round":     {Status: store.OK, Identity: "s", Lead: &store.Lead{ClusterId: "bench", Term: 1, Last: 0, Identity: "t"}, Attested: map[core.NodeID]uint64{1: 1<<64 - 1}},
		"status 0":      {Identity: "s"},
		"status 77":     {Status: 77, Identity: "s"},
		"refused fetch": {Status: store.Refused, Identity: "s"},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if p := recover(); p != nil {
					t.Errorf("panic: %v", p)
				}
			}()
			w := &scriptedStore{now: 1}
			rep, _ := New(log.Config{ID: 1, Voters: []core.NodeID{1, 2}, ClusterID: "bench", Seed: 1, Store: true}, log.Boot{}, 1)
			d := NewDrive(rep, w, w)
			appends := 0
			for range 400 {
				for _, c := range w.calls {
					x := *r
					x.ID = c.ID
					if c.Append != nil {
						appends++
						if c.Append.Lead.Term < r.Lead.GetTerm() {
							t.Fatalf("append under term %d", c.Append.Lead.Term)
						}
						x.Status = store.Failed
					}
					w.inbox = append(w.inbox, log.Input{Store: &x})
				}
				w.calls = nil
				if err := d.Turn(); err != nil {
					t.Log(err)
					return
				}
				w.now = w.now.Add(10 * time.Millisecond)
			}
			t.Logf("%+v appends %d", rep.Status(), appends)
		})
	}
}

// The registrar's publications never succeed; nothing else is wrong.
func TestARegistrarThatCannotPublishGivesWay(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	one := b.join("one", 1, 2*time.Second)
	_ = one.member.Stand(nil, 0)
	b.run(3 * time.Second)
	reg := b.registrar()
	b.store.lose = func(n *benchNode, c *store.Call) (bool, bool) { return c.Publish != nil && n == reg, false }
	for c := range 9 {
		var ids []string
		for i := range 1000 {
			ids = append(ids, fmt.Sprintf("s%d-%d", c, i))
		}
		b.do(coretest.Declare(fmt.Sprint("d", c), ids...))
	}
	two := b.join("two", 2, 2*time.Second)
	_ = two
	one.cut = true // it dies
	b.run(60 * time.Second)
	s := reg.replica.Status()
	led := len(reg.replica.Registry().Tokens())
	if s.IsRegistrar && s.Ready && led > 0 {
		t.Errorf("60 s after its member died %d scopes are still led by it; the registrar says it is ready: %+v", led, s)
	}
}

// The store restarts during the installation, before the last replica has started.
func TestAStoreMayRestartBeforeTheFirstEntry(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.nodes[3].down = true
	b.run(3 * time.Second)
	b.restartStore("server-2", nil)
	b.run(time.Second)
	b.start(3)
	b.run(30 * time.Second)
	open := false
	for _, n := range b.nodes {
		open = open || n.replica.Status().TermOpen
		t.Log(n.id, n.replica.Status().NotReadyReason)
	}
	if !open {
		t.Error("no registry ever begins")
	}
}

// A replica finds a loss, but its first call to close the log gets lost.
func TestAFoundLossIsNotForgotten(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.run(time.Second)
	old := b.store.model.Clone()
	reg := b.registrar()
	for _, n := range b.nodes {
		n.down = n != reg
	}
	for i := range 3 {
		b.do(coretest.Declare(fmt.Sprint("x", i), fmt.Sprint("lost", i)))
	}
	reg.down = true
	floor := proto.CloneOf(reg.log.boot.Mark)
	b.store.model, b.store.calls = old, nil
	for _, n := range b.nodes {
		if n != reg {
			b.start(n.id)
		}
	}
	b.run(4 * time.Second)
	for i := range 10 {
		b.do(coretest.Declare(fmt.Sprint("y", i), fmt.Sprint("new", i)))
	}
	b.run(time.Second)
	lost := 0
	b.store.lose = func(_ *benchNode, c *store.Call) (bool, bool) {
		if c.Close != nil && lost < 1 {
			lost++
			return true, false
		}
		return false, false
	}
	b.start(reg.id)
	b.run(10 * time.Second)
	s := reg.replica.Status()
	if b.store.model.Head.Lead.Closed == "" {
		t.Errorf("closes tried %d; open; ready %v at %d %q; mark was at %d, is at %d", lost, s.Ready, s.Applied, s.NotReadyReason, floor.Index, reg.log.boot.Mark.Index)
	}
}

// All replicas but the last attest a server, and another server supersedes it. All attest
// that one, and the log is adopted there. The last replica has not seen that yet, and reaches
// the former server again. If its attestation counted there, the log would be adopted twice.
func TestAnAttestationBeforeMovingOnAdoptsNothing(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.run(time.Second)
	last := b.nodes[b.registrar().id%3+1]
	before, successor := b.store.model.Clone(), b.store.model.Clone()
	at := map[*benchNode]*coretest.Store{}
	names := map[*coretest.Store]string{before: "server-2", successor: "server-3"}
	b.store.route = func(n *benchNode) (*coretest.Store, string) { return at[n], names[at[n]] }
	b.store.lose = func(n *benchNode, c *store.Call) (bool, bool) { // calls that were executed are answered
		if c.Attest != nil && n == last && at[n] == successor {
			successor.Do("server-3", c)
			at[n] = before
		}
		return false, false
	}
	for _, n := range b.nodes {
		if n != last {
			at[n] = before
		}
	}
	b.until(5*time.Second, "two attestations", func() bool { return len(store.AttestedOf(before.Head, "server-2")) == 2 })
	for _, n := range b.nodes {
		at[n] = successor
	}
	b.until(5*time.Second, "the successor is adopted", func() bool { return successor.Head.Lead.Identity == "server-3" })
	b.run(5 * time.Second)
	if before.Head.Lead.Identity == "server-2" {
		t.Error("the log was adopted on both")
	}
	if last.replica.Status().Ready || at[last] != before {
		t.Errorf("the one that flapped: %+v", last.replica.Status())
	}
	b.do(coretest.Declare("d2", "shard/a/1"))
	// It now reaches the same server as the others. But it has attested the former server
	// since, so it waits until the log is adopted on a later one.
	at[last] = successor
	b.run(2 * time.Second)
	if s := last.replica.Status(); s.Ready || s.NotReadyCode != log.StoreUntrusted || !strings.Contains(s.NotReadyReason, "was superseded") {
		t.Errorf("the one that came back: %+v", s)
	}
	b.store.lose, names[successor] = nil, "server-4"
	b.run(5 * time.Second)
	b.do(coretest.Declare("d3", "shard/a/2"))
	b.run(time.Second)
	for _, n := range b.nodes {
		if s := n.replica.Status(); !s.Ready || s.Applied != successor.Head.Lead.Last {
			t.Errorf("replica %d on a later server: %+v", n.id, s)
		}
	}
	if successor.Head.Lead.Closed != "" {
		t.Errorf("closed: %s", successor.Head.Lead.Closed)
	}
}

// A registrar's append takes effect, its answer is lost, and a copy of the server is
// promoted: the lead record on the copy does not make it registrar.
func TestACopyOfTheLeadRecordGivesNoLead(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.registrar().down = true
	var who *benchNode
	b.store.lose = func(n *benchNode, c *store.Call) (bool, bool) {
		if c.Append != nil && who == nil {
			who = n
		}
		return false, c.Append != nil
	}
	b.until(5*time.Second, "a take-over whose answer is lost", func() bool { return who != nil })
	b.store.identity = "server-2"
	for end := b.now.Add(3 * time.Second); b.now < end; b.run(time.Millisecond) {
		if who.replica.Status().IsRegistrar {
			t.Fatalf("it is the registrar by a lead record on server-2 that says %v", b.store.model.Head.Lead)
		}
	}
	if mark := who.log.boot.Mark; mark.Identity != "server-2" {
		t.Errorf("it did not attest the server that is there: %v", mark)
	}
}

// A replica has seen the lead record after an entry that nobody was told of, but not the
// entry. A server without that entry is promoted: nothing is missing from it.
func TestALeadRecordOfAnotherServerIsNotWaitedFor(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.run(time.Second)
	successor := b.store.model.Clone()
	f := b.nodes[b.registrar().id%3+1]
	ahead := proto.CloneOf(successor.Head.Lead)
	ahead.Last++
	f.inbox = append(f.inbox, log.Input{Read: &log.ReadInput{Tag: 1}})
	var confirm *store.Call
	b.until(time.Second, "question where the log ends", func() bool {
		confirm = b.store.pending(f, func(c *store.Call) bool { return c.Confirm != nil })
		return confirm != nil
	})
	f.inbox = append(f.inbox, log.Input{Store: &store.Reply{ID: confirm.ID, Status: store.OK, Identity: "server-1", Lead: ahead}})
	b.run(time.Millisecond)
	if at := f.replica.Status().Committed; at != successor.Head.Lead.Last {
		t.Fatalf("schedule: at %d of %d", at, successor.Head.Lead.Last)
	}
	b.restartStore("server-2", successor)
	if !b.registrarWithin(5 * time.Second) {
		for _, n := range b.nodes {
			t.Errorf("replica %d: %s", n.id, n.replica.Status().NotReadyReason)
		}
	}
}

// After a store loses its data, the nodes' marks keep fences and session ids from being used again.
func TestTheMarkCoversFencesAndSessions(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	if err := b.join("alice", 1, 2*time.Second).member.Stand(&logpb.Selector{Id: core.GlobalControl}, 0); err != nil {
		t.Fatal(err)
	}
	b.run(3 * time.Second)
	g := b.registrar().replica.Registry()
	fence, session := g.NextFence(), uint64(g.NextSession())
	b.do(coretest.Declare("d2", "other")) // the counters in a mark are one batch of entries behind
	b.run(time.Second)
	for id, n := range b.nodes {
		if m := n.log.boot.Mark; m.GetNextFence() < fence || m.GetNextSession() < session {
			t.Errorf("node %d has the mark %v; want at least fence %d and session %d", id, m, fence, session)
		}
	}
}
