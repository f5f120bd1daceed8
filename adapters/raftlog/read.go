package raftlog

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// readAttempts bounds how often Read begins anew because the node wrote meanwhile.
const readAttempts = 20

// Read returns what the raft log in a data directory holds, verified, and changes nothing. A node may run
// on it: then that is what it held at one moment. The caller closes the audit trail.
func Read(o Options) (log.Boot, *Audit, error) {
	if there, err := Exists(o.Dir); err != nil || !there {
		return log.Boot{}, nil, cmp.Or(err, refuse(o.Dir, "use the data directory of a node that has run", "it holds no log"))
	}
	f, err := readRunning(o)
	for n := 1; err != nil && n < readAttempts; n++ {
		f, err = readRunning(o)
	}
	if err == nil {
		f.boot.Jump, err = AskedJump(o.Dir)
	}
	if err == nil {
		err = f.openAudit(o, os.O_RDONLY)
	}
	if err != nil {
		return log.Boot{}, nil, explain(o, err)
	}
	return f.boot, f.audit, nil
}

// readRunning is readFolder beside a node that writes. What was read before and what after a checkpoint fails to
// add up like what is damaged. Entries of before and after a received snapshot would add up, to a log that never was.
func readRunning(o Options) (found, error) {
	f, err := readFolder(o)
	if err != nil {
		return f, err
	}
	now, err := readState(o.folder())
	if err == nil && now.Installed != f.state.Installed {
		err = refuse(o.Dir, "try again, or use another node's data directory", "the node keeps receiving new snapshots")
	}
	return f, err
}

// found is what the folder of a log holds.
type found struct {
	state state
	wal   *wal   // nil: it holds a mark
	audit *Audit // nil: not opened
	boot  log.Boot
}

// readFolder reads and verifies everything but the audit trail.
func readFolder(o Options) (f found, err error) {
	if f.state, err = readState(o.folder()); err != nil {
		return f, err
	}
	if err := f.state.ownedBy(o); err != nil {
		return f, err
	}
	if o.store() == storeRaft {
		err = f.readRaft(o.folder())
	} else {
		f.boot.Mark = f.state.mark()
	}
	// A node that has lost its disk leaves an empty log, and comes back under another name. Nothing was promised in it.
	empty := o.store() == storeRaft && f.state.Term == nil
	if err == nil && core.NodeID(f.state.Node) != o.NodeID && !empty {
		err = refuse(o.folder(), ownerRemedy, "it belongs to node %d, this is node %d", f.state.Node, o.NodeID)
	}
	return f, err
}

func (f *found) readRaft(folder string) (err error) {
	s, b := f.state, &f.boot
	if b.Snapshot, err = readSnapshot(folder, s.Snapshot); err != nil {
		return err
	}
	f.wal = &wal{dir: folder}
	if b.Entries, err = f.wal.read(s.FirstSegment, s.LastSegment); err != nil {
		return err
	}
	b.Entries = slices.DeleteFunc(b.Entries, func(e *raftpb.Entry) bool { return e.GetIndex() <= max(s.Snapshot, originIndex) })
	s.setHardState(f.wal.hard)
	f.wal.hard = s.hardState()
	b.HardState, b.AuditedTo = f.wal.hard, s.AuditedTo
	return s.check(b.Snapshot, b.Entries)
}

// openAudit opens and verifies the audit trail, as far as the state names it.
func (f *found) openAudit(o Options, flag int) error {
	file, err := os.OpenFile(filepath.Join(o.folder(), auditName), flag, 0)
	if err != nil {
		return err
	}
	a := &Audit{file: file, from: f.state.AuditFrom, end: f.state.AuditFrom}
	if err := a.verify(f.state.AuditEnd); err != nil {
		return errors.Join(err, file.Close())
	}
	f.audit, f.boot.LastRecord = a, a.last
	return nil
}
