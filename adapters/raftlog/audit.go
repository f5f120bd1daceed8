package raftlog

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
	"github.com/omnirelay/leadership/internal/storage/format2"
)

// auditPage is how many records Audit reads from a file at a time.
const auditPage = 4096

// Audit reads the audit trail of a log, which another process may be writing.
type Audit struct {
	db     *auditdb.Reader
	file   *format2.AuditFile // nil: the directory has no audit file of format 2
	newest uint64             // the sequence number of the newest record when the log was read
}

func openAudit(folder string, s state) (*Audit, error) {
	a := &Audit{newest: s.AuditSeq}
	if s.needsAuditFile() {
		file, err := format2.IndexAuditFile(folder, min(s.AuditFrom, s.AuditCopied), s.AuditEnd)
		if err == nil {
			a.file, a.newest = file, max(a.newest, file.Newest)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	a.db = auditdb.OpenReader(folder)
	return a, nil
}

// Close closes the files.
func (a *Audit) Close() error {
	if a.file == nil {
		return a.db.Close()
	}
	return errors.Join(a.db.Close(), a.file.Close())
}

// Records returns up to limit consecutive records with a number above after, oldest first. Records that are damaged
// or past their retention are missing: the result ends before such a gap, and the next call starts after it.
func (a *Audit) Records(after uint64, limit int) (records []*core.Record, err error) {
	for after < a.newest && len(records) < limit {
		page, err := a.page(after, min(limit-len(records), auditPage))
		if err != nil {
			return nil, err
		}
		page = slices.DeleteFunc(page, func(r *core.Record) bool { return r.Seq > a.newest })
		if len(page) == 0 || len(records) > 0 && page[0].Seq != after+1 {
			break
		}
		records, after = append(records, page...), page[len(page)-1].Seq
	}
	return records, nil
}

// page reads from the file that has the oldest record with a number above after.
func (a *Audit) page(after uint64, limit int) ([]*core.Record, error) {
	records, err := a.db.Records(after, limit)
	if err != nil || a.file == nil || len(records) > 0 && records[0].Seq == after+1 {
		return records, err
	}
	older, err := a.file.Records(after, limit)
	if len(older) > 0 && (len(records) == 0 || older[0].Seq < records[0].Seq) {
		return older, err
	}
	return records, err
}

// last returns the newest record, or nil if it is missing.
func (a *Audit) last() *core.Record {
	if records, _ := a.Records(a.newest-1, 1); len(records) > 0 { // the caller's own reads report an error
		return records[0]
	}
	return nil
}
