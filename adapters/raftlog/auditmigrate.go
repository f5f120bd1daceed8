package raftlog

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
	"github.com/omnirelay/leadership/internal/storage/format2"
)

// copyRecords is how many records are copied into audit.db between two writes of the state.
const copyRecords = 8192

// needsAuditFile reports whether the directory is still in format 2, or audit.db lacks a part of the file.
func (s state) needsAuditFile() bool { return s.isFormat2() || s.AuditCopied < s.AuditEnd }

// copyAuditFile copies the part of format 2's audit file that audit.db lacks, and skips damaged frames. It records
// its progress in the state. If the copy fails, the node runs anyway, keeps the file, and tries again at its next start.
func (l *Log) copyAuditFile() error {
	s := l.state
	if s.AuditCopied >= s.AuditEnd {
		return nil
	}
	path := filepath.Join(l.folder, format2.AuditName)
	l.logger.Info("copying the audit trail into audit.db", "path", path, "bytes", s.AuditEnd-s.AuditCopied)
	file, err := format2.OpenAuditFile(l.folder, s.AuditEnd)
	if err == nil {
		defer file.Close()
	}
	for err == nil && s.AuditCopied < s.AuditEnd {
		if err = l.copyAuditPart(file); err == nil {
			if err := l.writeState(); err != nil {
				return err
			}
		}
	}
	if err == nil {
		return nil
	}
	l.logger.Warn("cannot copy the audit trail into audit.db", "path", path, "error", err)
	if errors.Is(err, fs.ErrNotExist) {
		s.AuditCopied = s.AuditEnd
	}
	return l.writeState()
}

func (l *Log) copyAuditPart(file *format2.AuditFile) error {
	s := l.state
	var records []*core.Record
	at := s.AuditCopied
	for at < s.AuditEnd && len(records) < copyRecords {
		frame, err := file.FrameFrom(at)
		if err != nil {
			return err
		}
		if frame.At > at {
			l.logger.Warn("skipping a damaged part of the audit trail", "path", file.Name(), "offset", at, "bytes", frame.At-at)
		}
		records, at = append(records, frame.Records...), frame.Next
	}
	for len(records) > 0 {
		run := auditchain.FirstRun(records)
		if err := l.trail.Append(run); err != nil {
			return err
		}
		records, s.AuditSeq = records[len(run):], max(s.AuditSeq, run[len(run)-1].Seq)
	}
	s.AuditCopied = at
	return nil
}
