package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/registry"
)

// backup returns the disk that leaderd restore would make of the registrar's log.
func (b *bench) backup() log.Boot {
	g, _, _, err := raft.Read(b.registrar().log.boot, 0)
	if err != nil {
		b.t.Fatal(err)
	}
	g.Relocate(registry.Relocation{Voters: g.Voters(), WallNs: g.History().Last().GetWallNs()})
	snapshot := coretest.Must(raft.Encode(g, g.Voters()))
	at := snapshot.GetMetadata()
	state := &raftpb.HardState{Term: at.Term, Commit: at.Index}
	return log.Boot{Snapshot: snapshot, HardState: state, AuditedTo: at.GetIndex(), LastRecord: g.History().Last()}
}

// restore starts nodes from a backup, with a jump that follows the wall clock.
func (b *bench) restore(backup log.Boot, nodes ...*benchNode) {
	for _, n := range nodes {
		n.log = &benchLog{boot: backup}
		n.askJump(0)
		jump := n.log.boot.Jump.GetJumpFence()
		jump.To = registry.JumpTo(jump.Above, n.Wall())
		b.start(n.id)
	}
}

// aged returns a cluster with a leader that has had several registrars.
func aged(t *testing.T, snapshotEntries uint64, terms int, fromOne bool) *bench {
	b := newBench(t, 3, func(c *log.Config) { c.SnapshotEntries, c.CountFromOne = snapshotEntries, fromOne })
	b.run(2 * time.Second)
	willing(t, b.join("m", 1, time.Second))
	willing(t, b.join("o", 2, time.Second))
	b.do(coretest.Declare("d", "s"))
	for range terms {
		b.registrar().replica.askHandOver(0)
		b.run(300 * time.Millisecond)
	}
	b.run(time.Second)
	return b
}

// wantRestored checks that the nodes elect above a fencing token, and that the old node has halted or agrees with them.
func (b *bench) wantRestored(old *benchNode, above uint64) {
	b.t.Helper()
	b.run(4 * time.Second)
	if token, led := b.registrar().replica.Registry().Token("s"); !led || token.Fence <= above {
		b.t.Fatalf("the token is %+v, after %d", token, above)
	}
	if old.halted == nil {
		b.same()
		if err := registry.VerifyChain(nil, old.log.records); err != nil {
			b.t.Error(err)
		}
		return
	}
	if text := old.halted.Error(); !strings.Contains(text, "restore") || strings.Contains(text, "better data") {
		b.t.Error(text)
	}
	old.staysHalted(log.ErrNeedsOperator)
}

// A restored log begins at the backup's revision. That is among the old log's indexes only if the cluster counted from 1.
func TestANodeFromBeforeARestoreHaltsNobodyElse(t *testing.T) {
	t.Run("from 1", func(t *testing.T) { restoreBesideAnOldNode(t, true) })
	t.Run("from the clock", func(t *testing.T) { restoreBesideAnOldNode(t, false) })
}

func restoreBesideAnOldNode(t *testing.T, fromOne bool) {
	for name, c := range map[string]struct {
		terms, lost     int // before the backup, and handovers after it
		snapshotEntries uint64
		late, suspended bool
		later           int // entries of the restored log before the old node starts
	}{
		"it starts late":                      {terms: 6, late: true},
		"it starts late and has more entries": {terms: 6, lost: 10, late: true},
		"it has the same terms":               {lost: 10, late: true},
		"it starts with the others":           {terms: 6, lost: 10},
		"it resumes as registrar":             {terms: 2, lost: 10, suspended: true},
		"it resumes late as registrar":        {terms: 2, lost: 10, suspended: true, late: true},
		"it is sent a snapshot":               {lost: 3, late: true, snapshotEntries: 8, later: 40},
	} {
		t.Run(name, func(t *testing.T) {
			b := aged(t, c.snapshotEntries, c.terms, fromOne)
			backup := b.backup()
			b.handOvers(c.lost)
			old := b.registrar()
			given := old.replica.Registry().HighestGiven()
			old.mayHalt, old.cut, old.still = true, true, true
			b.restore(backup, b.others(old)...)
			if c.late {
				b.run(3 * time.Second)
				b.declareMany("later", c.later)
			}
			if old.cut, old.still = false, false; !c.suspended {
				b.start(old.id)
			}
			b.wantRestored(old, given)
			if c.lost > 0 && old.halted == nil {
				t.Error("the old node runs with records that the cluster has lost")
			}
		})
	}
}

func TestANodeFromAnEarlierRestoreHaltsNobodyElse(t *testing.T) {
	b := aged(t, 0, 2, false)
	backup := b.backup()
	b.restore(backup, b.nodes[1], b.nodes[2], b.nodes[3])
	b.run(4 * time.Second)
	b.handOvers(10)
	old := b.registrar()
	old.mayHalt, old.down = true, true
	b.restore(backup, b.others(old)...)
	b.run(3 * time.Second)
	given := old.replica.Registry().HighestGiven()
	b.start(old.id)
	b.wantRestored(old, given)
}

func TestANodeFromBeforeAFenceJumpHaltsNobodyElse(t *testing.T) {
	b := aged(t, 0, 0, false)
	copies := b.copyDisks()
	for range 4 {
		b.handOvers(3)
		b.registrar().replica.askHandOver(0)
		b.run(300 * time.Millisecond)
	}
	old := b.registrar()
	given := old.replica.Registry().HighestGiven()
	old.mayHalt, old.down = true, true
	delete(copies, old.id)
	b.setBack(copies)
	for _, id := range core.SortedKeys(copies) {
		b.nodes[id].askJump(0)
		b.start(id)
	}
	b.run(3 * time.Second)
	b.start(old.id)
	b.wantRestored(old, given)
}

// The jump excuses only what happened before it.
func TestARollbackAfterARestoreIsCaught(t *testing.T) {
	b := aged(t, 0, 0, false)
	b.restore(b.backup(), b.nodes[1], b.nodes[2], b.nodes[3])
	b.run(3 * time.Second)
	n := b.registrar()
	older := n.log.boot
	b.declareMany("t", 3)
	n.down = true
	b.run(3 * time.Second)
	b.restoreCopy(n, older)
	b.halts(n)
	n.staysHalted(raft.ErrLostLog)
}

// An operator tries to repair one node of a running cluster with leaderd restore.
func TestOneRestoredNodeDisturbsNobody(t *testing.T) {
	b := aged(t, 0, 1, false)
	lead := b.registrar()
	n, before := b.others(lead)[0], lead.replica.Status()
	b.restore(b.backup(), n)
	b.run(4 * time.Second)
	if s := lead.replica.Status(); !s.IsRegistrar || s.RaftTerm != before.RaftTerm {
		t.Errorf("the registrar was %+v, and is %+v", before, s)
	}
	if s := n.replica.Status(); s.Ready || !strings.Contains(s.NotReadyReason, fmt.Sprintf("node-%d leads the log from before the restore", lead.id)) {
		t.Errorf("%+v", s)
	}
	lead.down = true
	b.wantNoRegistrar() // the restored node has forgotten what it acknowledged
}

// The restore has brought back a node that the old node knows as removed.
func TestAnOldNodeCannotRemoveARestoredNode(t *testing.T) {
	b := aged(t, 0, 0, false)
	b.nodes[3].down = true
	b.run(2 * time.Second)
	n := b.nodes[1]
	b.restore(b.backup(), n, b.nodes[2])
	tell := func(d time.Duration) {
		for end := b.now.Add(d); b.now < end && n.halted == nil; b.run(100 * time.Millisecond) {
			n.inbox = append(n.inbox, log.Input{Removed: true})
		}
	}
	tell(2 * core.DefaultMaxElectionWindow)
	n.mayHalt, n.cut = true, true // as if it had been removed again
	tell(2 * core.DefaultMaxElectionWindow)
	if !errors.Is(n.halted, ErrRemoved) || n.log.boot.Verdict != nil {
		t.Errorf("halted by %v with the verdict %+v", n.halted, n.log.boot.Verdict)
	}
}
