package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

// Buckets. Snapshots have one of their own: bbolt rewrites whole pages, and next
// to the state every transaction would rewrite megabytes.
var (
	metaBucket     = []byte("meta")
	snapshotBucket = []byte("snapshot")
	recordsBucket  = []byte("records")

	identityKey = []byte("identity")
	stateKey    = []byte("state")
)

// schema is the version of everything below. A newer one is refused.
const schema = 1

// origin is where core starts every log: as if a snapshot of term 1 had been taken
// at this index, which names the voters and is never stored. The first entry of a
// log without a snapshot is the next one. TestReplicasOnTheirLogs fails when core
// starts elsewhere.
const (
	originIndex = 1
	originTerm  = 1
)

// identity says whose log it is, and what kind of log. Written once.
type identity struct {
	node    core.NodeID
	cluster string
	store   string // where the registry is kept; storeRaft: here
}

func (i identity) encode() []byte {
	b := binary.BigEndian.AppendUint32(nil, schema)
	b = binary.BigEndian.AppendUint64(b, uint64(i.node))
	b = append(append(b, byte(len(i.store))), i.store...)
	return append(b, i.cluster...)
}

// decodeIdentity reads what encode wrote: checksum and schema have been checked.
func decodeIdentity(b []byte) identity {
	length, names := b[12], string(b[13:])
	return identity{node: core.NodeID(binary.BigEndian.Uint64(b[4:])), store: names[:length], cluster: names[length:]}
}

// state is rewritten by every transaction. It holds the small facts, and the
// extent of everything else: without it a page that lost its last records, and a
// bucket that lost all, would look like a log that never had them.
type state struct {
	hard                uint64 // 1: there is a hard state
	term, vote, commit  uint64 // of then; the write-ahead log may have a newer one
	snapIndex, snapTerm uint64 // 0: no snapshot
	installedAt         uint64 // index of the last snapshot received; 0: none
	wal                 uint64 // names the folder of the write-ahead log; 0: there is none
	firstSeg, lastSeg   uint64 // its segments
	auditedTo           uint64
	firstSeq, lastSeq   uint64 // of the audit records; 0: none
	session             uint64 // last session of a process that used the log; 0: none
	sessionLock         uint64 // the lock that this process held: see lock.name
}

func (s *state) fields() []*uint64 {
	return []*uint64{&s.hard, &s.term, &s.vote, &s.commit, &s.snapIndex, &s.snapTerm, &s.installedAt,
		&s.wal, &s.firstSeg, &s.lastSeg, &s.auditedTo, &s.firstSeq, &s.lastSeq, &s.session, &s.sessionLock}
}

func (s *state) encode() []byte {
	var b []byte
	for _, f := range s.fields() {
		b = binary.BigEndian.AppendUint64(b, *f)
	}
	return b
}

func decodeState(b []byte) (state, error) {
	var s state
	fields := s.fields()
	if len(b) != 8*len(fields) {
		return s, fmt.Errorf("%d bytes, want %d", len(b), 8*len(fields))
	}
	for i, f := range fields {
		*f = binary.BigEndian.Uint64(b[8*i:])
	}
	return s, nil
}

func (s *state) hardState() *raftpb.HardState {
	if s.hard == 0 {
		return nil
	}
	return &raftpb.HardState{Term: proto.Uint64(s.term), Vote: proto.Uint64(s.vote), Commit: proto.Uint64(s.commit)}
}

// base is the index and the term of the snapshot that the entries build on.
func (s *state) base() (index, term uint64) {
	if s.snapIndex == 0 {
		return originIndex, originTerm
	}
	return s.snapIndex, s.snapTerm
}

// setHardState takes one that is at least as new; nil: none.
func (s *state) setHardState(h *raftpb.HardState) {
	if h != nil && h.GetTerm() >= s.term {
		s.hard, s.term, s.vote, s.commit = 1, h.GetTerm(), h.GetVote(), max(s.commit, h.GetCommit())
	}
}

// check returns what contradicts itself in the state and the entries from first to last; both
// 0: there are none. raft panics on most of it.
func (s *state) check(first, last uint64) error {
	base, term := s.base()
	waits := s.commit == 0 && s.snapIndex == 0 && last == 0 // to be let in: it knows of a term only
	switch {
	case s.hard == 0 && (last != 0 || s.snapIndex != 0 || s.auditedTo != 0):
		return errors.New("there are entries, a snapshot or an audit mark, and no hard state")
	case first > base+1:
		return fmt.Errorf("a gap between the snapshot at %d and the first entry %d", base, first)
	case s.hard != 0 && !waits && (s.commit < base || max(s.commit, s.auditedTo) > max(last, base)):
		return fmt.Errorf("entries up to %d were committed, and those up to %d are there", max(s.commit, s.auditedTo), max(last, base))
	case s.hard != 0 && s.term < term:
		return fmt.Errorf("a snapshot of term %d above the stored term %d", term, s.term)
	case (s.firstSeq == 0) != (s.lastSeq == 0) || s.firstSeq > s.lastSeq:
		return fmt.Errorf("audit records from %d to %d", s.firstSeq, s.lastSeq)
	}
	return nil
}
