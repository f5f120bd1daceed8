package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/external"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// benchStore is an external store for the bench: coretest.Store behind calls that take a
// millisecond each way.
type benchStore struct {
	model    *coretest.Store
	cells    *store.Memory // replaces model in direct mode
	identity string
	calls    []*benchCall
	// lose says whether a call is lost before it is executed, or its answer is.
	lose func(n *benchNode, c *store.Call) (call, answer bool)
	down bool
	// route returns the server for a replica's calls if there are several; nil: model and
	// identity. A nil model loses the calls.
	route func(n *benchNode) (*coretest.Store, string)
}

// server returns where the calls of a replica go.
func (s *benchStore) server(n *benchNode) (*coretest.Store, string) {
	if s.route != nil {
		return s.route(n)
	}
	return s.model, s.identity
}

type benchCall struct {
	node    *benchNode
	replica *Replica
	call    *store.Call
	at      core.Time // executed
	giveUp  core.Time
	lost    bool
}

func newBenchStore() *benchStore {
	return &benchStore{model: coretest.NewStore(), identity: "server-1"}
}

func (s *benchStore) call(n *benchNode, c *store.Call) {
	now := n.b.now
	if c.Checkpoint != nil {
		coretest.Must(0, c.Checkpoint.Encode())
	}
	s.calls = append(s.calls, &benchCall{node: n, replica: n.replica, call: c, at: now.Add(time.Millisecond), giveUp: now.Add(c.Timeout)})
}

// pending returns a call of a replica that is under way; nil: there is none.
func (s *benchStore) pending(n *benchNode, wanted func(*store.Call) bool) *store.Call {
	for _, c := range s.calls {
		if c.replica == n.replica && !c.lost && wanted(c.call) {
			return c.call
		}
	}
	return nil
}

func (s *benchStore) run(now core.Time) {
	waiting := s.calls
	s.calls = nil
	for _, c := range waiting {
		switch {
		case now >= c.giveUp:
			c.answer(&store.Reply{ID: c.call.ID, Status: store.Failed, Text: "no answer in time"})
		case c.lost || s.down || now < c.at:
			s.calls = append(s.calls, c)
		default:
			s.execute(c)
		}
	}
}

func (s *benchStore) execute(c *benchCall) {
	if s.cells != nil {
		c.answer((&store.Client{Cluster: store.DirectCluster}).Do(s.cells, c.call))
		return
	}
	model, identity := s.server(c.node)
	lostCall, lostAnswer := model == nil, false
	if s.lose != nil && !lostCall {
		lostCall, lostAnswer = s.lose(c.node, c.call)
	}
	var reply *store.Reply
	if !lostCall {
		reply = model.Do(identity, c.call)
	}
	if lostCall || lostAnswer {
		c.lost = true
		s.calls = append(s.calls, c)
		return
	}
	c.answer(reply)
}

func (c *benchCall) answer(r *store.Reply) {
	if !c.node.down && c.node.replica == c.replica {
		c.node.inbox = append(c.node.inbox, log.Input{Store: r})
	}
}

func onStore(c *log.Config) {
	c.Store = true
	c.HeartbeatInterval = 200 * time.Millisecond
	c.ElectionTimeout = 600 * time.Millisecond
}

func TestReplicasOverAStoreElectAndFailOver(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) { onStore(c); c.FormationMembers = 3; c.SnapshotEntries = 6 })
	b.run(2 * time.Second)
	if r := b.do(coretest.Declare("d1", core.GlobalControl, "shard/a/0", "shard/a/1", "shard/a/2", "shard/a/3")); r.Code != "" {
		t.Fatal(r)
	}
	var members []*benchMember
	for i := range 3 {
		m := b.join([]string{"m1", "m2", "m3"}[i], core.NodeID(i+1), time.Second)
		_ = m.member.Stand(nil, 0)
		members = append(members, m)
	}
	b.until(5*time.Second, "leaders", func() bool {
		held := 0
		for _, m := range members {
			held += len(m.member.Held(b.now))
		}
		return held == 5
	})
	reg := b.registrar()
	term := reg.replica.Status().RaftTerm
	reg.down = true
	members[reg.id-1].cut = true
	b.run(4 * time.Second)
	next := b.registrar()
	if next.replica.Status().RaftTerm <= term {
		t.Fatal("no new term")
	}
	b.until(5*time.Second, "all led", func() bool { return len(next.replica.Registry().Tokens()) == 5 })
	b.start(reg.id)
	b.run(3 * time.Second)
	if h, g := next.replica.Registry().Hash(), reg.replica.Registry().Hash(); h != g {
		t.Errorf("replicas differ at %d and %d", next.replica.Registry().Revision(), reg.replica.Registry().Revision())
	}
	if err := registry.VerifyChain(nil, b.store.model.Records); err != nil {
		t.Error(err)
	}
	if head, _ := next.replica.Registry().History().Head(); head != b.store.model.Head.Published {
		t.Errorf("%d of %d records are published", b.store.model.Head.Published, head)
	}
	if b.store.model.Snapshot == nil {
		t.Error("no snapshot was taken")
	}
}

// These stories hold over every log.
func TestTheStoriesOfAClusterHoldOverAStore(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	first := b.registrar()
	declared := b.do(coretest.Declare("d1", core.GlobalControl))
	first.inbox = append(first.inbox, log.Input{HandOver: true})
	b.until(time.Second, "another registrar", func() bool {
		for _, n := range b.nodes {
			if n != first && n.replica.Status().TermOpen {
				return true
			}
		}
		return false
	})
	b.run(time.Second)
	if s := first.replica.Status(); s.IsRegistrar || !s.Ready {
		t.Fatalf("%+v", s)
	}
	tag := first.read()
	b.until(2*time.Second, "a read", func() bool { _, done := first.reads[tag]; return done })
	if first.reads[tag] != nil || first.seen[tag] < b.registry().Revision() {
		t.Fatalf("read %v at %d of %d", first.reads[tag], first.seen[tag], b.registry().Revision())
	}
	same := b.doAt(first, coretest.Declare("d1", core.GlobalControl))
	if same.Code != "" || same.Revision != declared.Revision {
		t.Fatalf("the retry was executed again: %v", same)
	}
}

func TestAnAppendWhoseAnswerIsLostHasOneEffect(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	lost := 0
	b.store.lose = func(_ *benchNode, c *store.Call) (bool, bool) {
		if c.Append != nil && lost < 5 {
			lost++
			return lost%2 == 0, lost%2 == 1
		}
		return false, false
	}
	for i := range 10 {
		scope := string(rune('a' + i))
		if r := b.doAt(b.nodes[1], coretest.Declare("d"+scope, scope)); r.Code != "" {
			t.Fatal(r)
		}
	}
	if lost != 5 {
		t.Fatalf("%d lost", lost)
	}
	b.run(2 * time.Second)
	if n := len(b.nodes[1].replica.Registry().Scopes()); n != 10 {
		t.Fatalf("%d scopes", n)
	}
}

// restartStore restarts the store as another server that holds m; nil: what it held before.
func (b *bench) restartStore(identity string, m *coretest.Store) {
	b.store.down = true
	b.run(100 * time.Millisecond)
	b.store.identity, b.store.down = identity, false
	if m != nil {
		b.store.model = m
	}
}

func TestAStoreThatRestartedIsUsedOnceEveryoneFoundItsMark(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.nodes[3].down = true
	b.restartStore("server-2", nil)
	b.run(5 * time.Second)
	for id := core.NodeID(1); id < 3; id++ {
		if s := b.nodes[id].replica.Status(); s.Ready || s.IsRegistrar {
			t.Fatalf("node %d did not wait for node 3: %+v", id, s)
		}
	}
	b.start(3)
	b.until(2*time.Second, "a registrar", func() bool {
		for _, n := range b.nodes {
			if n.replica.Status().TermOpen {
				return true
			}
		}
		return false
	})
	if r := b.do(coretest.Declare("d2", "shard/a/1")); r.Code != "" {
		t.Fatal(r)
	}
}

func TestAStoreThatForgotStopsTheService(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.run(time.Second)
	old := b.store.model.Clone()
	b.do(coretest.Declare("d2", "shard/a/1"))
	b.run(time.Second)
	b.restartStore("server-2", old)
	b.run(5 * time.Second)
	for _, n := range b.nodes {
		s := n.replica.Status()
		if s.Ready || s.IsRegistrar || s.NotReadyReason == "" {
			t.Fatalf("node %d goes on: %+v", n.id, s)
		}
	}
	if b.store.model.Head.Lead.Closed == "" {
		t.Fatal("the log is open")
	}
}

// jump does what the operator's command does.
func (b *bench) jump() {
	b.t.Helper()
	b.relocate(registry.Relocation{Actor: "operator", LongestTTL: 2 * time.Second})
}

// relocate replaces the log in the store by its registry after a jump.
func (b *bench) relocate(m registry.Relocation) {
	b.t.Helper()
	reader := external.NewReader(0)
	for done := false; !done; {
		var err error
		if done, err = reader.Take(b.store.model.Do(b.store.identity, &store.Call{Fetch: reader.Next()})); err != nil {
			b.t.Fatal(err)
		}
	}
	g, lead, identity := reader.Registry()
	m.JumpTo = registry.JumpTo(g.HighestGiven(), 0)
	g.Relocate(m)
	seq, _ := g.History().Head()
	replace, err := external.Replacement(g, lead, identity, seq)
	if err != nil {
		b.t.Fatal(err)
	}
	r := b.store.model.Do(identity, &store.Call{Replace: replace})
	if r.Status != store.OK {
		b.t.Fatal(r.Text)
	}
}

func TestAJumpStartsTheServiceAgain(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl, "shard/a/0"))
	var members []*benchMember
	for i := range 3 {
		m := b.join([]string{"m1", "m2", "m3"}[i], core.NodeID(i+1), time.Second)
		_ = m.member.Stand(nil, 0)
		members = append(members, m)
	}
	b.run(3 * time.Second)
	old := b.store.model.Clone()
	highest := b.registrar().replica.Registry().NextFence()
	b.do(&logpb.Command{RequestId: "t1", Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: core.GlobalControl, Reason: core.AskTransfer}}})
	b.run(time.Second)
	for _, m := range members {
		for _, h := range m.member.Held(b.now) {
			highest = max(highest, h.Token.Fence)
		}
	}
	b.restartStore("server-2", old)
	b.run(5 * time.Second)
	b.jump()
	b.run(900 * time.Millisecond)
	for _, m := range members {
		if len(m.member.Held(b.now)) > 0 {
			t.Fatal("elected before members of before had to stop")
		}
	}
	b.run(4 * time.Second)
	tokens := b.registrar().replica.Registry().Tokens()
	if len(tokens) != 2 {
		t.Fatalf("%d scopes are led", len(tokens))
	}
	for _, tok := range tokens {
		if tok.Fence <= highest {
			t.Errorf("%s has fence %d; %d was given before", tok.Scope, tok.Fence, highest)
		}
	}
	if err := registry.VerifyChain(nil, b.registrar().replica.Registry().History().Records()); err != nil {
		t.Error(err)
	}
}

// Answers of a wrong server, empty or an old copy, must not close the log that the right one
// still holds.
func TestAGlimpseOfAnEmptyStoreClosesNothing(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	right := b.store.model
	b.store.model = coretest.NewStore()
	b.run(time.Second)
	for _, n := range b.nodes {
		if n.replica.Status().Ready {
			t.Fatalf("node %d believes an empty store", n.id)
		}
	}
	b.store.model = right
	b.until(3*time.Second, "a registrar", func() bool {
		for _, n := range b.nodes {
			if n.replica.Status().TermOpen {
				return true
			}
		}
		return false
	})
	if right.Head.Lead.Closed != "" {
		t.Fatal(right.Head.Lead.Closed)
	}
}

// registrarWithin waits for a term to open, except the one that the store's restart ends.
func (b *bench) registrarWithin(limit time.Duration) bool {
	b.run(core.DefaultElectionTimeout)
	for end := b.now.Add(limit); b.now < end; b.run(10 * time.Millisecond) {
		for _, n := range b.nodes {
			if n.replica.Status().TermOpen {
				return true
			}
		}
	}
	return false
}

// A replica whose disk was wiped cannot tell whether a server with another identity has
// everything that the replica had seen. A new replica that never served can.
func TestAWipedReplicaVouchesForNothing(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	for _, wiped := range []bool{true, false} {
		b.nodes[2].down = true
		if wiped {
			b.nodes[2].log = &benchLog{}
		}
		identity := map[bool]string{true: "server-2", false: "server-3"}[wiped]
		b.restartStore(identity, nil)
		b.start(2)
		if open := b.registrarWithin(4 * time.Second); open == wiped {
			t.Fatalf("wiped %v: a term opened: %v", wiped, open)
		}
		if wiped { // it gets the log on a server that it knows, and then has a mark again
			b.restartStore("server-1", nil)
			if !b.registrarWithin(4 * time.Second) {
				t.Fatal("no registrar on the server of before")
			}
			b.run(time.Second)
		}
	}
}

// A log begins in an empty store only if no replica knows of an older one.
func TestALogBeginsOnlyWhenNobodyKnowsAnOlder(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	b.do(coretest.Declare("d1", core.GlobalControl))
	b.store.model = coretest.NewStore()
	b.nodes[2].down, b.nodes[2].log = true, &benchLog{}
	b.start(2)
	b.run(5 * time.Second)
	if b.store.model.Head.Lead != nil {
		t.Fatal("a replica without a mark began a new log, while the others know an older one")
	}
}

// The registrar tells the others what it has written: they need not wait until they look again.
func TestEntriesInAStoreAreReadAtOnce(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	if r := b.do(coretest.Declare("d1", core.GlobalControl)); r.Code != "" {
		t.Fatal(r)
	}
	written := b.store.model.Position().Last
	b.until(10*time.Millisecond, "everybody has the entry", func() bool {
		for _, n := range b.nodes {
			if n.replica.Status().Applied < written {
				return false
			}
		}
		return true
	})
}

// A read at a follower takes as long as the registrar's word, and waits for nothing else.
func TestAReadOverAStoreIsAnsweredAtOnce(t *testing.T) {
	b := newBench(t, 3, onStore)
	b.run(2 * time.Second)
	registrar := b.registrar()
	follower := b.nodes[registrar.id%3]
	for i := range 10 {
		if r := b.doAt(registrar, coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i))); r.Code != "" {
			t.Fatal(r)
		}
		tag := follower.read()
		b.until(15*time.Millisecond, "read", func() bool { _, done := follower.reads[tag]; return done })
		b.run(37 * time.Millisecond)
	}
}
