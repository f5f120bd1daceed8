package raftlog

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/logpb"
)

// The schema is the version of all files, and is stored as the number of the state's frame. It is one less than
// the data format, because format 1 was a single bbolt file.
const (
	schemaFormat2 = 1
	schema        = 2
)

// termMargin is how far the term limit is kept ahead of the term, so that an election rarely has to raise it.
const termMargin = 64

// state is what makes everything else count.
type state struct {
	*logpb.DiskState
	schema uint64
}

func (s state) isFormat2() bool { return s.schema == schemaFormat2 }

// allowTerm raises the term limit, if needed, so that frames with the given term may be written.
func (s state) allowTerm(term uint64) { s.TermLimit = max(s.TermLimit, term+termMargin) }

func (s state) hardState() *raftpb.HardState {
	if s.Term == nil {
		return nil
	}
	return &raftpb.HardState{Term: new(s.GetTerm()), Vote: new(s.Vote), Commit: new(s.Commit)}
}

// setHardState takes one that is at least as new; nil: none.
func (s state) setHardState(h *raftpb.HardState) {
	if h != nil && h.GetTerm() >= s.GetTerm() {
		s.Term, s.Vote, s.Commit = new(h.GetTerm()), h.GetVote(), max(s.Commit, h.GetCommit())
	}
}

// ownedBy refuses the log of another cluster or store.
func (s state) ownedBy(o Options) error {
	folder := o.folder()
	switch {
	case s.ClusterId != o.ClusterID:
		return refuse(folder, ownerRemedy, "it belongs to cluster %q, this is %q", s.ClusterId, o.ClusterID)
	case s.Store != o.store():
		return otherStore(folder, s.Store, o.store())
	}
	return nil
}

// origin is where core starts every log: as if a snapshot of term 1 had been taken at this index, which
// names the voters and is never stored. TestReplicasOnTheirLogs fails when core starts elsewhere.
const (
	originIndex = 1
	originTerm  = 1
)

// check returns what contradicts itself in the state, its snapshot and the entries behind that. raft
// panics on most of it.
func (s state) check(snap *raftpb.Snapshot, entries []*raftpb.Entry) error {
	base, term := max(s.Snapshot, originIndex), max(snap.GetMetadata().GetTerm(), originTerm)
	last := base + uint64(len(entries))
	empty := snap == nil && len(entries) == 0
	switch {
	case s.Term == nil && (!empty || s.AuditedTo != 0):
		return errors.New("there are entries, a snapshot or an audit mark, and no hard state")
	case s.Term == nil:
	case len(entries) > 0 && entries[0].GetIndex() != base+1:
		return fmt.Errorf("a gap between the snapshot at %d and the first entry %d", base, entries[0].GetIndex())
	case s.GetTerm() < term:
		return fmt.Errorf("a snapshot of term %d above the stored term %d", term, s.GetTerm())
	case s.Damage != "": // the replica ignores the commit index until the log is refilled
	case empty && s.Commit == 0: // it waits to be let in, and knows of a term only
	case s.Commit < base || max(s.Commit, s.AuditedTo) > last:
		return fmt.Errorf("entries up to %d were committed, but the log ends at %d", max(s.Commit, s.AuditedTo), last)
	}
	return nil
}
