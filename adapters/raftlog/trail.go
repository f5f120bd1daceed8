package raftlog

import (
	"cmp"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
)

// Trail returns the audit trail on disk, or nil if the registry is in an external store. It lags behind
// [Log.Persist] by up to a second. [Log.Close] closes it.
func (l *Log) Trail() *auditdb.DB { return l.trail }

func (l *Log) openTrail(o Options) (err error) {
	l.trail, err = auditdb.Open(auditdb.Options{Dir: l.folder, MaxBytes: o.AuditMaxBytes, MaxAge: o.AuditMaxAge, Logger: l.logger})
	if err != nil {
		return permanent{refusal{err}} // it names a newer format
	}
	l.shed, l.wal.shed = l.trail.Shed, l.trail.Shed
	return nil
}

// addRecords extends the audit trail, which is then complete up to an index; 0: as before.
func (l *Log) addRecords(records []*core.Record, auditedTo uint64) error {
	s := l.state
	switch {
	case auditedTo != 0 && auditedTo < s.AuditedTo && s.Damage == "":
		return fmt.Errorf("audited to %d after %d", auditedTo, s.AuditedTo)
	case len(records) > 0 && auditedTo == 0:
		return fmt.Errorf("audit record %d lacks the log index up to which the audit trail is complete", records[0].Seq)
	}
	for len(records) > 0 {
		run := auditchain.FirstRun(records)
		records = records[len(run):]
		l.trailErr = cmp.Or(l.trailErr, within("write audit trail", l.trail.Append(run))) // it leaves a gap, and does not stop the node
		s.AuditSeq = max(s.AuditSeq, run[len(run)-1].Seq)
	}
	// After a failed write the index stays, so that the next start replays what the log still holds.
	if l.trailErr == nil {
		s.AuditedTo = max(s.AuditedTo, auditedTo)
	}
	return nil
}

// shedder frees disk space by dropping old audit records, and reports whether it freed any. It may be nil.
type shedder func() bool

// retry repeats write while the disk is full and space can be freed. Each attempt must write all of its data again,
// because the kernel may have dropped the pages of a failed sync.
func (shed shedder) retry(write func() error) error {
	err := write()
	for noRoom(err) && shed != nil && shed() {
		err = write()
	}
	return err
}
