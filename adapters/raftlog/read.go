package raftlog

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// readAttempts bounds how often Read begins anew because the node wrote meanwhile.
const readAttempts = 20

// Read returns what the raft log in a data directory holds, verified, and changes nothing. A node may run
// on it: then that is what it held at one moment. For a damaged log it returns the readable part and sets
// [log.Boot.Damage]. The caller closes the audit trail.
func Read(o Options) (log.Boot, *Audit, error) {
	if there, err := Exists(o.Dir); err != nil || !there {
		return log.Boot{}, nil, cmp.Or(err, refuse(o.Dir, "use the data directory of a node that has run", "it holds no log"))
	}
	f, err := readRunning(o)
	for n := 1; (err != nil || f.damage != nil) && n < readAttempts; n++ {
		f, err = readRunning(o)
	}
	if err == nil {
		f.boot.Jump, err = AskedJump(o.Dir)
	}
	if err != nil {
		return log.Boot{}, nil, explain(o, err)
	}
	audit, err := openAudit(o.folder(), f.state)
	if err != nil {
		return log.Boot{}, nil, unusable(o.folder(), err)
	}
	f.boot.LastRecord = audit.last()
	return f.boot, audit, nil
}

// readRunning is readFolder beside a node that writes. What was read before and what after a checkpoint fails to
// add up like what is damaged. Entries of before and after a received snapshot would add up, to a log that never was.
func readRunning(o Options) (found, error) {
	f, err := readFolder(o)
	if err != nil {
		return f, err
	}
	now, _, err := readState(o.folder())
	if err == nil && (now.Installed != f.stored.Installed || f.damage != nil && !proto.Equal(now.DiskState, f.stored)) {
		err = refuse(o.Dir, "try again, or use another node's data directory", "the node keeps replacing its snapshot")
	}
	return f, err
}

// found is what the folder of a log holds.
type found struct {
	stored *logpb.DiskState // as it was read
	state  state            // stored, brought up to date with the other files
	copies stateCopies
	wal    *wal  // nil: it holds a mark
	damage error // damage that the stored state does not record yet; nil: none
	boot   log.Boot
}

// readFolder reads and verifies everything but the audit trail.
func readFolder(o Options) (f found, err error) {
	if f.state, f.copies, err = readState(o.folder()); err != nil {
		return f, err
	}
	f.stored = proto.CloneOf(f.state.DiskState)
	if err := f.state.ownedBy(o); err != nil {
		return f, err
	}
	if o.store() == storeRaft {
		err = f.readRaft(o.folder())
	} else {
		f.boot.Mark = f.state.mark()
	}
	// A node that has lost its disk leaves an empty log, and comes back under another name. Nothing was promised in it.
	empty := o.store() == storeRaft && f.state.Term == nil && f.boot.Damage == nil
	if err == nil && core.NodeID(f.state.Node) != o.NodeID && !empty {
		err = refuse(o.folder(), ownerRemedy, "it belongs to node %d, this is node %d", f.state.Node, o.NodeID)
	}
	return f, err
}

func (f *found) readRaft(folder string) error {
	s, b := f.state, &f.boot
	if f.copies.byOldRelease {
		s.AuditCopied = max(s.AuditCopied, s.AuditFrom) // that release has discarded what precedes AuditFrom
	}
	f.wal = &wal{dir: folder, headersFrom: s.HeadersFrom}
	snap, snapErr := readSnapshot(folder, s.Snapshot)
	entries, walErr := f.wal.read(s)
	for _, err := range []error{snapErr, walErr} {
		if err != nil && !isDamage(err) {
			return err
		}
	}
	s.setHardState(f.wal.hard)
	if snapErr == nil {
		b.Snapshot = snap
		b.Entries = slices.DeleteFunc(slices.Clone(entries), func(e *raftpb.Entry) bool { return e.GetIndex() <= max(s.Snapshot, originIndex) })
	}
	if f.damage = cmp.Or(snapErr, walErr, s.check(b.Snapshot, b.Entries)); f.damage != nil {
		f.salvage(entries)
	}
	f.wal.hard = s.hardState()
	b.HardState, b.AuditedTo = f.wal.hard, s.AuditedTo
	if s.Damage != "" {
		b.Damage = &log.Damage{Reason: s.Damage, MaxTerm: s.DamageTerm}
	}
	return nil
}
