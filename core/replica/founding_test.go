package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
)

// wipe restarts a node with an empty disk.
func (b *bench) wipe(id core.NodeID) *benchNode {
	n := b.nodes[id]
	n.log, n.mayHalt = &benchLog{}, true
	b.start(id)
	return n
}

// halts runs until a node has halted because it lost its log.
func (b *bench) halts(n *benchNode) {
	b.t.Helper()
	b.until(5*time.Second, "refusal", func() bool { return n.halted != nil })
	if !errors.Is(n.halted, raft.ErrLostLog) || !strings.Contains(n.halted.Error(), "omnirelay mesh nodes replace "+n.replica.env.Config.Name) {
		b.t.Fatalf("node %d halted by %v", n.id, n.halted)
	}
}

// cold returns a cluster of which no node has been started.
func cold(t *testing.T, nodes int) *bench {
	b := newBench(t, nodes, nil)
	for _, n := range b.nodes {
		n.down, n.log, n.mayHalt = true, &benchLog{}, true
	}
	return b
}

// lostVoter makes one voter lose its disk while the registrar is down and the third voter
// lags behind what both had acknowledged. It returns the newest fence before and after that.
func lostVoter(t *testing.T) (before, after uint64) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	lead := b.registrar()
	others := b.others(lead)
	wiped, behind := others[0], others[1]
	b.do(coretest.Declare("d", "s"))
	first := willing(t, b.join("first", lead.id, time.Second))
	b.until(5*time.Second, "leader", func() bool { return b.leads(first, "s") })
	b.isolate(behind.id, true)
	second := willing(t, b.join("second", lead.id, time.Second))
	b.run(time.Second)
	token, _ := first.member.Holds("s", b.now)
	first.member.GiveUp("s", token.Fence)
	b.until(5*time.Second, "successor", func() bool { return b.leads(second, "s") })
	before = lead.replica.Registry().LastFence()

	lead.down, first.cut, second.cut = true, true, true
	b.wipe(wiped.id)
	b.isolate(behind.id, false)
	third := willing(t, b.join("third", behind.id, time.Second))
	b.run(5 * time.Second)
	if wiped.halted == nil {
		t.Error("the voter without a disk says nothing, though another has a log")
	}
	b.start(lead.id)
	third.home = lead.id
	b.until(10*time.Second, "new leader", func() bool { return b.leads(third, "s") })
	token, _ = third.member.Holds("s", b.now)
	return before, token.Fence
}

func TestAVoterThatLostItsDiskForgetsNothing(t *testing.T) {
	if before, after := lostVoter(t); after <= before {
		t.Errorf("fence %d was given, and then %d", before, after)
	}
}

// A voter with an empty disk halts if another node can tell it about the log, and waits for
// the others if none can.
func TestAVoterWithoutItsDiskWaitsForTheOthers(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	for _, n := range b.nodes {
		n.down = true
	}
	one, two := b.wipe(1), b.wipe(2)
	b.run(10 * time.Second)
	if s := one.replica.Status(); one.halted != nil || s.Ready || !strings.Contains(s.NotReadyReason, "waiting for node-3") {
		t.Fatalf("halted by %v, not ready for %q", one.halted, s.NotReadyReason)
	}
	b.start(3)
	b.halts(one)
	b.halts(two)
}

// A log is founded by all voters or not at all, even if some of them die meanwhile.
func TestALogIsFoundedByAll(t *testing.T) {
	b := cold(t, 3)
	b.start(1)
	b.start(2)
	b.run(10 * time.Second)
	if s := b.nodes[1].replica.Status(); s.Registrar != 0 || s.Ready || !strings.Contains(s.NotReadyReason, "waiting for node-3") {
		t.Fatalf("%+v", s)
	}
	b.start(3)
	b.until(time.Second, "registrar", func() bool { return b.nodes[1].replica.Status().TermOpen })

	b = cold(t, 3)
	late := b.nodes[3]
	for id := range b.nodes {
		b.start(id)
	}
	b.until(time.Second, "mark", func() bool { return late.log.boot.Founding() == log.FoundingMarked })
	late.down = true
	b.run(3 * time.Second)
	if b.nodes[1].log.boot.Founding() == log.FoundingOver {
		b.do(coretest.Declare("d", "s")) // the others go on, since the third had its mark
	}
	b.start(3)
	b.until(3*time.Second, "third voter", func() bool { return late.replica.Status().Ready })
}

// An answer from before a voter lost its disk says nothing about the time after.
func TestAnAnswerToAnEarlierLifeCountsForNothing(t *testing.T) {
	b := cold(t, 3)
	var old []log.Message
	b.hook = func(m log.Message) bool {
		if m.To == 1 && m.Founding != nil {
			old = append(old, m)
		}
		return false
	}
	for id := range b.nodes {
		b.start(id)
	}
	b.run(2 * time.Second)
	b.hook = nil
	if len(old) == 0 {
		t.Fatal("nothing was said")
	}
	b.isolate(1, true)
	n := b.wipe(1)
	for range 3 {
		for i := range old {
			n.inbox = append(n.inbox, log.Input{Message: &old[i]})
		}
		b.run(time.Second)
	}
	if n.log.boot.Founding() != log.FoundingNew {
		t.Fatal("it marked its disk upon what an earlier life was told")
	}
	b.isolate(1, false)
	b.halts(n)
}

// A cluster of one has grown since the first node's configuration was written. That node
// knows of no others to ask, but the others send it messages.
func TestTheFirstOfAGrownClusterLosesItsDisk(t *testing.T) {
	s := newNodeStory(t, 1, 10_000)
	s.run(3 * time.Second)
	for _, line := range []string{"boot n2", "add n2", "settle", "boot n3", "add n3", "settle"} {
		s.play(coretest.Parse(t, line))
	}
	s.halts(s.wipe(1))
}

// A node that joined keeps join: true in its configuration. After it lost its disk it must
// not join again under the same name: it would vote.
func TestAVoterThatJoinedLosesItsDisk(t *testing.T) {
	for name, disturb := range map[string]func(*nodeStory){
		"the registrar knows what it had": func(*nodeStory) {},
		"a new registrar knows nothing of it": func(s *nodeStory) {
			lead := s.registrar()
			lead.down = true
			s.until(5*time.Second, "registrar", func() bool { return s.newest() != nil })
			s.start(lead.id)
		},
		"there is no registrar": func(s *nodeStory) { s.registrar().down = true },
	} {
		t.Run(name, func(t *testing.T) {
			s := newNodeStory(t, 3, 10_000)
			s.run(3 * time.Second)
			for _, line := range []string{"boot n4", "replace n3 n4", "settle"} {
				s.nodes[3].mayHalt = true
				s.play(coretest.Parse(t, line))
			}
			disturb(s)
			s.halts(s.wipe(4))
			for id := range s.nodes {
				if id < 3 && s.nodes[id].down {
					s.start(id)
				}
			}
			s.until(5*time.Second, "registrar", func() bool { return s.newest() != nil })
			for _, line := range []string{"replace n4 n5", "boot n5"} {
				s.play(coretest.Parse(t, line))
			}
			if table := s.play(coretest.Parse(t, "settle")); !strings.Contains(table, "n5 voter") || strings.Contains(table, "n4 voter") {
				t.Error(table)
			}
		})
	}
}

// A log that holds less than its replica has acknowledged is detected; raft itself would
// panic.
func TestALogThatWasSetBackIsNoticed(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.others(b.registrar())[0]
	old := n.log.boot
	old.HardState = proto.CloneOf(old.HardState)
	for i := range 5 {
		b.do(coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
	}
	b.run(time.Second)
	n.down, n.mayHalt, n.log = true, true, &benchLog{boot: old}
	b.start(n.id)
	b.halts(n)
}

// A node that is configured for a store says nothing about a raft log, whatever it sends.
func TestWordOfAStoreIsNoProofOfALog(t *testing.T) {
	b := cold(t, 3)
	b.start(1)
	n := b.nodes[1]
	n.inbox = append(n.inbox, log.Input{Message: &log.Message{From: 2, To: 1, Written: &log.Written{Last: 1}}})
	if b.run(time.Second); n.halted != nil {
		t.Fatal(n.halted)
	}
}
