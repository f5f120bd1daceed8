package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/logpb"
)

const (
	stateName = "state"
	// sector is the size of the state: what a disk writes whole or not at all.
	sector = 512
	// schema is the version of all files. A newer one is refused.
	schema = 1
)

// state is what makes everything else count.
type state struct{ *logpb.DiskState }

// readState reads the state in a folder.
func readState(folder string) (state, error) {
	s := state{&logpb.DiskState{}}
	data, err := os.ReadFile(filepath.Join(folder, stateName))
	if err != nil {
		return s, err
	}
	if found, _, err := stateFrame.header(data); err == nil && found > schema {
		return s, refuse(folder, "run the newer version of leaderd; this data cannot be downgraded",
			"written by a newer program: schema %d, this version supports up to %d", found, schema)
	}
	return s, within(stateName, stateFrame.decode(data, schema, s.DiskState))
}

// encode returns the whole file.
func (s state) encode() ([]byte, error) {
	frame, err := stateFrame.encode(schema, s.DiskState)
	if len(frame) > sector {
		return nil, fmt.Errorf("the cluster and server names are %d bytes too long", len(frame)-sector)
	}
	return append(frame, make([]byte, sector-len(frame))...), err
}

// write makes the state durable in its file.
func (s state) write(file *os.File) error {
	data, err := s.encode()
	if err != nil {
		return err
	}
	if _, err := file.WriteAt(data, 0); err != nil {
		return err
	}
	return fileutil.Fdatasync(file)
}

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
	case empty && s.Commit == 0: // it waits to be let in, and knows of a term only
	case s.Commit < base || max(s.Commit, s.AuditedTo) > last:
		return fmt.Errorf("entries up to %d were committed, but the log ends at %d", max(s.Commit, s.AuditedTo), last)
	}
	return nil
}
