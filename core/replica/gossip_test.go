package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// advised returns a cluster with members that stand for every scope, and scopes with either
// kind of failover.
func advised(t *testing.T, members int) (*bench, []*benchMember) {
	t.Helper()
	b := newBench(t, 3, func(c *log.Config) { c.RebalanceInterval = -1 })
	b.run(2 * time.Second)
	d := coretest.Declare("d", "lease")
	d.GetDeclareScopes().Scopes = append(d.GetDeclareScopes().Scopes, &logpb.ScopeSpec{Id: "fast", Failover: logpb.ScopeSpec_FAILOVER_FAST})
	if r := b.do(d); r.Code != "" {
		t.Fatal(r)
	}
	var all []*benchMember
	for i := range members {
		m := b.join(fmt.Sprintf("m%d", i), b.others(b.registrar())[0].id, core.DefaultTTL)
		if err := m.member.Stand(&logpb.Selector{}, 0); err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
		b.run(time.Second) // the first leads both
	}
	return b, all
}

// gossip gives news to one node.
func (n *benchNode) gossip(news core.GossipNews) {
	n.inbox = append(n.inbox, log.Input{Gossip: &news})
}

func (b *bench) gossipAll(news core.GossipNews) {
	for _, id := range core.SortedKeys(b.nodes) {
		b.nodes[id].gossip(news)
	}
}

func (b *bench) registry() *registry.Registry { return b.registrar().replica.Registry() }

func (b *bench) leader(scope string) string {
	token, _ := b.registry().Token(scope)
	return token.LeaderID
}

// recorded counts the records of a kind after an audit number; with a reason, only those that
// have it.
func (b *bench) recorded(since uint64, kind core.EventKind, reason string) (n int) {
	records, _ := b.registry().History().AfterSeq(since, core.MaxHistory)
	for _, r := range records {
		if core.EventKind(r.Kind) == kind && (reason == "" || r.Reason == reason) {
			n++
		}
	}
	return n
}

func (b *bench) seq() uint64 {
	seq, _ := b.registry().History().Head()
	return seq
}

// A suspicion moves a scope with failover fast at once, and never a lease. Its note in the
// log is gone with the next keepalive.
func TestASuspicionMovesOnlyWhatFailsOverFast(t *testing.T) {
	for _, health := range []core.Health{core.HealthSuspect, core.HealthDead} {
		b, members := advised(t, 2)
		before := b.registry().Tokens()
		b.gossipAll(core.GossipNews{MemberID: "m0", Health: health})
		b.until(50*time.Millisecond, "fail-over of what is fast", func() bool { return b.leader("fast") == "m1" })
		if token, _ := b.registry().Token("lease"); token.Fence != before[1].Fence {
			t.Errorf("%v: the lease moved: %+v", health, token)
		}
		id := members[0].member.Session()
		b.until(core.KeepaliveInterval(core.DefaultTTL)+100*time.Millisecond, "end of the note", func() bool {
			s, _ := b.registry().Session(id)
			return !s.Noted && s.Ineligible == ""
		})
		b.run(5 * time.Second)
		if members[0].member.Session() != id || b.leader("lease") != "m0" {
			t.Errorf("%v: a living member lost its session", health)
		}
		b.same()
	}
}

// However often gossip changes, it makes the registrar note a session at most once per
// NoteAfter.
func TestSuspicionsAreBounded(t *testing.T) {
	b, members := advised(t, 2)
	first := b.registry().Revision()
	const span = 8 * time.Second
	for range span / (20 * time.Millisecond) {
		b.gossipAll(core.GossipNews{MemberID: "m0", Health: core.HealthSuspect})
		b.run(10 * time.Millisecond)
		b.gossipAll(core.GossipNews{MemberID: "m0", Health: core.HealthAlive})
		b.run(10 * time.Millisecond)
	}
	// Each note and each cancel is an entry. The views of the session add none.
	if n := int(b.registry().Revision() - first); n < 4 || n > 2*int(span/core.NoteAfter(core.DefaultTTL))+2 {
		t.Errorf("%d entries in %v of changing suspicion", n, span)
	}
	if members[0].member.Session() == 0 || b.leader("lease") != "m0" {
		t.Error("a living member lost its session")
	}
	b.same()
}

// A report of death is forgotten as soon as the member is heard. Repeating the report changes
// nothing, and another registrar does not revive it.
func TestAMemberThatIsHeardIsNotDead(t *testing.T) {
	b, _ := advised(t, 2)
	since := b.seq()
	b.gossipAll(core.GossipNews{MemberID: "m1", Health: core.HealthDead})
	b.until(time.Second, "word of the death", func() bool { return b.recorded(since, core.EventMemberObserved, "dead") == 1 })
	b.until(core.KeepaliveInterval(core.DefaultTTL)+100*time.Millisecond, "its end", func() bool { return b.recorded(since, core.EventMemberObserved, "alive") == 1 })
	b.gossipAll(core.GossipNews{MemberID: "m1", Health: core.HealthDead})
	b.run(2 * time.Second)
	old := b.registrar()
	b.isolate(old.id, true)
	b.run(3 * time.Second)
	if n := b.recorded(since, core.EventMemberObserved, ""); n != 2 {
		t.Errorf("%d observations, want one of the death and one of its end", n)
	}
	b.isolate(old.id, false)
	b.run(time.Second)
	b.same()
}

// A new registrar acts on what its own gossip had said before.
func TestANewRegistrarKnowsWhatGossipSaid(t *testing.T) {
	b, _ := advised(t, 2)
	for _, n := range b.others(b.registrar()) {
		n.gossip(core.GossipNews{MemberID: "m1", Unsupported: true, Health: core.HealthAlive})
	}
	b.run(time.Second)
	if got := b.registry().Observed(); len(got) > 0 {
		t.Fatalf("a follower's gossip is in the log: %v", got)
	}
	old := b.registrar()
	b.isolate(old.id, true)
	b.run(3 * time.Second)
	if got := b.registry().Member("m1").Ineligible; got != "unsupported" {
		t.Errorf("the new registrar says %q", got)
	}
	b.gossipAll(core.GossipNews{MemberID: "m1"}) // forgotten
	b.until(time.Second, "nothing against it", func() bool { return b.registry().Member("m1").Ineligible == "" })
	b.isolate(old.id, false)
	b.run(time.Second)
	b.same()
}

// A broken connection makes its member suspected, on whichever node it was attached. A
// connection that was closed does not, nor is a member noted that is heard within the grace.
func TestABrokenConnectionIsASuspicion(t *testing.T) {
	b, members := advised(t, 2)
	m := members[0]
	home, session := b.nodes[m.home], m.member.Session()
	noted := func() bool { s, _ := b.registry().Session(session); return s.Noted }
	b.until(time.Second, "a keepalive", func() bool { return m.member.Deadline().Sub(b.now) > 350*time.Millisecond })
	home.inbox = append(home.inbox, log.Input{Broken: m.conn})
	b.until(core.SuspicionGrace(core.DefaultTTL)+20*time.Millisecond, "a note", noted)
	if b.leader("fast") != "m1" {
		t.Error("what fails over fast stayed")
	}
	b.until(time.Second, "the end of the note", func() bool { return !noted() })

	b.until(time.Second, "a keepalive", func() bool { return m.member.Deadline().Sub(b.now) > 350*time.Millisecond })
	home.inbox = append(home.inbox, log.Input{Detached: m.conn})
	b.run(core.SuspicionGrace(core.DefaultTTL) + 50*time.Millisecond)
	if noted() {
		t.Error("noted for a connection that was ended")
	}
	b.until(time.Second, "a keepalive", func() bool { return m.member.Deadline().Sub(b.now) > 350*time.Millisecond })
	home.inbox = append(home.inbox, log.Input{Broken: m.conn})
	b.run(20 * time.Millisecond)
	m.member.Attached(b.now)
	b.run(core.SuspicionGrace(core.DefaultTTL) + 50*time.Millisecond)
	if noted() {
		t.Error("noted although it reattached within the grace")
	}
}

// The member of a node that cannot be reached is suspected, unless its next keepalive comes
// in time: a single broken connection between nodes does not concern the member.
func TestTheMemberOfAnUnreachableNodeIsSuspected(t *testing.T) {
	for _, silent := range []bool{false, true} {
		b, members := advised(t, 2)
		r := b.registrar()
		other := b.others(r)[0].id
		r.replica.env.Config.VoterNames = map[core.NodeID]string{other: "m0"}
		m := members[0]
		b.until(time.Second, "a keepalive", func() bool { return m.member.Deadline().Sub(b.now) > 350*time.Millisecond })
		b.run(10 * time.Millisecond)
		m.cut = silent
		r.inbox = append(r.inbox, log.Input{Unreachable: other})
		suspected := func() bool {
			s, _ := b.registry().Session(m.member.Session())
			return s.Noted || b.leader("fast") == "m1"
		}
		if silent {
			b.until(nextKeepalive(b.registry(), "m0")+20*time.Millisecond, "a note", suspected)
			continue
		}
		for range 20 {
			if b.run(50 * time.Millisecond); suspected() {
				t.Fatal("suspected although its keepalives arrive")
			}
		}
	}
}

// A leader that is gone according to gossip while its lease lives is reported once. One that
// left in order is not.
func TestALeaderThatIsGoneIsReported(t *testing.T) {
	b, members := advised(t, 2)
	since := b.seq()
	members[1].member.Close()
	b.run(time.Second)
	b.gossipAll(core.GossipNews{MemberID: "m1", Health: core.HealthLeft})
	b.run(time.Second)
	members[0].cut = true
	b.run(500 * time.Millisecond)
	b.gossipAll(core.GossipNews{MemberID: "m0", Health: core.HealthDead})
	b.run(4 * time.Second)
	if n := b.recorded(since, core.EventSplitBrain, registry.SplitBrainLeaderGone); n != 1 {
		t.Errorf("%d reports of a leader that is gone, want 1", n)
	}
	if n := b.recorded(since, core.EventSplitBrain, ""); n != 1 {
		t.Errorf("%d reports in all, want 1", n)
	}
}

// False news by gossip fill neither the tables nor the log.
func TestFalseGossipIsBounded(t *testing.T) {
	b, _ := advised(t, 2)
	r := b.registrar()
	for i := range 100 {
		r.gossip(core.GossipNews{MemberID: fmt.Sprintf("nobody-%d", i), Health: core.Health(i % 7), Unsupported: i%2 == 0})
		b.run(100 * time.Millisecond)
	}
	for i := range 3 * core.MaxGossipMembers {
		r.replica.receiveGossip(&core.GossipNews{MemberID: fmt.Sprintf("n-%d", i), Health: core.HealthDead})
	}
	if n := len(r.replica.gossip.members); n != core.MaxGossipMembers {
		t.Errorf("what gossip says of %d members is kept", n)
	}
	first := b.registry().Revision()
	b.run(10 * time.Second)
	if n := b.registry().Revision() - first; n > 60 {
		t.Errorf("%d entries in 10 s of a liar that is silent", n)
	}
}

// Scopes that a drain could not move are moved when another member can lead them, in the name
// of whoever requested the drain.
func TestADrainGoesOnWhenSomebodyComes(t *testing.T) {
	b, members := advised(t, 1)
	drain := &logpb.Command{RequestId: "drain", Actor: "ann", Why: "new disk", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m0", Cordoned: true, Drain: true}}}
	if r := b.do(drain); r.Code != "" {
		t.Fatal(r)
	}
	b.run(3 * time.Second)
	if st := b.registry().Member("m0"); st.Stuck != 2 || st.Leads != 2 || st.HandingOver != 0 || !st.Draining {
		t.Fatalf("%+v", st)
	}
	since := b.seq()
	other := b.join("m1", members[0].home, core.DefaultTTL)
	if err := other.member.Stand(&logpb.Selector{}, 0); err != nil {
		t.Fatal(err)
	}
	b.until(3*time.Second, "everything to have moved", func() bool { return b.leader("lease") == "m1" && b.leader("fast") == "m1" })
	records, _ := b.registry().History().AfterSeq(since, core.MaxHistory)
	for _, r := range records {
		if r.Reason == core.AskDrain && (r.Actor != "ann" || r.Why != "new disk") {
			t.Errorf("a record of the drain names %q and %q: %v", r.Actor, r.Why, r)
		}
	}
	if n := b.recorded(since, core.EventDrainRequested, core.AskDrain); n != 2 {
		t.Errorf("%d scopes were asked for", n)
	}
}

// The time of a drain also holds for scopes that the registrar asks for later.
func TestADrainKeepsItsTimeWhenItGoesOn(t *testing.T) {
	b, _ := advised(t, 1)
	drain := &logpb.Cordon{MemberId: "m0", Cordoned: true, Drain: true, WithinNs: new(int64(0))}
	if r := b.do(&logpb.Command{RequestId: "drain", Kind: &logpb.Command_Cordon{Cordon: drain}}); r.Code != "" {
		t.Fatal(r)
	}
	if err := b.join("m1", b.registrar().id, core.DefaultTTL).member.Stand(&logpb.Selector{}, 0); err != nil {
		t.Fatal(err)
	}
	b.until(3*time.Second, "end of the drain", func() bool { return b.leader("fast") == "m1" && b.leader("lease") == "m1" })
	for _, r := range b.registry().History().Records() {
		if core.EventKind(r.Kind) == core.EventDrainRequested && r.Subject != core.AtOnce {
			t.Errorf("the leader of %s was given as long as it wants", r.Scope)
		}
	}
	b.same()
}
