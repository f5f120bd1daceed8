package replica

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// staysHalted checks that a halted node needs an operator and refuses to start again.
func (n *benchNode) staysHalted(kind error) {
	t := n.b.t
	t.Helper()
	_, restart := New(n.cfg, n.log.boot, n.b.now)
	for _, err := range []error{n.halted, restart} {
		if !errors.Is(err, log.ErrNeedsOperator) || !errors.Is(err, kind) {
			t.Fatalf("node %d: got %v, want %v", n.id, err, kind)
		}
	}
	if !strings.Contains(restart.Error(), n.halted.Error()) {
		t.Errorf("it halted with %q, and says %q after a restart", n.halted, restart)
	}
}

// wantUnstoredHalt checks that a node has halted, and that its disk does not say so.
func (n *benchNode) wantUnstoredHalt(kind error) {
	n.b.t.Helper()
	if !errors.Is(n.halted, kind) || n.log.boot.Verdict != nil {
		n.b.t.Fatalf("node %d halted by %v with the verdict %+v", n.id, n.halted, n.log.boot.Verdict)
	}
}

func TestAnUnfitStoreNeedsOnlyARestart(t *testing.T) {
	r := coretest.Must(New(log.Config{ID: 1, Voters: []core.NodeID{1}, ClusterID: "c", Store: true}, log.Boot{}, 1))
	r.HasReady() // plans the first fetch
	call := r.Ready().Calls[0]
	r.Step(2, []log.Input{{Store: &store.Reply{ID: call.ID, Status: store.Unfit, Text: "appendonly is no"}}})
	if err := r.Err(); !store.IsUnfit(err) || errors.Is(err, log.ErrNeedsOperator) || r.verdict != nil {
		t.Errorf("halted by %v with the verdict %+v", err, r.verdict)
	}
}

// Release 0.3 stored these causes, which every start checks again.
func TestVerdictsOfEarlierReleasesAreCheckedAgain(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.others(b.registrar())[0]
	n.log.boot.Verdict = &log.Verdict{Cause: log.HaltUnusable, Reason: "the store must not be used", Build: n.replica.build()}
	b.start(n.id)
	b.awaitRepair(n)
	n.log.boot.Verdict = &log.Verdict{Cause: log.HaltLostLog, Reason: "this node has lost its log: a flipped bit, and no other voter has a copy"}
	b.damage(n, n.log.boot)
	b.awaitRepair(n)
	if v := n.log.boot.Verdict; v != nil {
		t.Errorf("the disk still holds %+v", v)
	}
}

func TestARemovedNodeStaysHalted(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.nodes[2]
	n.mayHalt, n.inbox = true, append(n.inbox, log.Input{Removed: true})
	b.run(time.Millisecond)
	n.staysHalted(ErrRemoved)
}

// The error tells a new node to start with join: true, so that must work.
func TestTheVerdictOfAnEmptyNodeEndsWithJoin(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.wipe(2)
	b.halts(n)
	n.staysHalted(raft.ErrLostLog)

	n.cfg.Join, n.halted, n.cut = true, nil, true
	b.start(n.id)
	b.run(10 * time.Millisecond)
	if n.log.boot.Verdict != nil {
		t.Fatalf("the disk still holds %+v", n.log.boot.Verdict)
	}
	// This node is not new. Its second verdict stays.
	n.cut = false
	b.halts(n)
	n.staysHalted(raft.ErrLostLog)
}

func TestAnOldBuildHaltsAtEveryStartUntilItIsUpgraded(t *testing.T) {
	onEachLog(t, func(t *testing.T, store bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store = store })
		b.run(3 * time.Second)
		n := b.others(b.registrar())[0]
		n.mayHalt = true
		for range 2 {
			n.halted = nil
			b.restartWith(n.id, registry.ProtocolVersion-1)
			n.wantUnstoredHalt(log.ErrNeedsOperator)
		}
		b.restartWith(n.id, registry.ProtocolVersion)
		if s := n.replica.Status(); !s.Ready || n.log.boot.Verdict != nil {
			t.Errorf("%+v with the verdict %+v", s, n.log.boot.Verdict)
		}
	})
}

func TestAnUnknownVerdictKeepsANodeHalted(t *testing.T) {
	n := cold(t, 1).nodes[1]
	_, err := New(n.cfg, log.Boot{Verdict: &log.Verdict{Cause: "of-a-newer-build", Reason: "something new"}}, 1)
	if !errors.Is(err, log.ErrNeedsOperator) || !strings.Contains(err.Error(), "something new") {
		t.Error(err)
	}
}

// A restart is enough after a full disk, so a failed write is no verdict.
func TestAFailedWriteIsNoVerdict(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n, full := b.nodes[2], errors.New("no space left")
	n.mayHalt = true
	n.inbox = append(n.inbox, log.Input{Taken: &log.CheckpointTaken{Checkpoint: &log.Checkpoint{}, Err: full}})
	b.run(time.Millisecond)
	if !errors.Is(n.halted, full) || errors.Is(n.halted, log.ErrNeedsOperator) || n.log.boot.Verdict != nil {
		t.Errorf("halted by %v with the verdict %+v", n.halted, n.log.boot.Verdict)
	}
}

func TestAVerdictThatCannotBeRecordedIsReported(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.nodes[2]
	n.mayHalt, n.log.fail, n.inbox = true, errors.New("no space left"), append(n.inbox, log.Input{Removed: true})
	b.run(time.Millisecond)
	if !errors.Is(n.halted, log.ErrNeedsOperator) || !errors.Is(n.halted, n.log.fail) || !strings.Contains(n.halted.Error(), "Keep this node stopped") {
		t.Error(n.halted)
	}
}
