package raftlog

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	auditName = "audit"
	// indexBytes is the least distance between two places in the index of an audit file.
	indexBytes = 256 << 10
)

// auditFile reads the audit trail of format 2: frames of consecutive records, in a file that only grows.
type auditFile struct {
	*os.File
	end int64 // what follows this offset was never named by the state

	index  []place
	newest uint64 // the sequence number of the last readable record
}

// place is where the frame begins whose first record has a number.
type place struct {
	seq uint64
	at  int64
}

// auditEntry is a frame of an audit file, which occupies the bytes from at up to next.
type auditEntry struct {
	records  []*core.Record
	at, next int64
}

// needsAuditFile reports whether release 5e687b5 may still open the directory, or audit.db lacks a part of the file.
func (s state) needsAuditFile() bool { return s.isFormat2() || s.AuditCopied < s.AuditEnd }

func openAuditFile(folder string, end int64) (*auditFile, error) {
	file, err := os.Open(filepath.Join(folder, auditName))
	return &auditFile{File: file, end: end}, err
}

// indexAuditFile opens the file and reads it once, so that records can start anywhere.
func indexAuditFile(folder string, s state) (*auditFile, error) {
	a, err := openAuditFile(folder, s.AuditEnd)
	if err != nil {
		return nil, err
	}
	for at := min(s.AuditFrom, s.AuditCopied); at < a.end; {
		frame, err := a.readFrom(at)
		if err != nil {
			return nil, errors.Join(err, a.Close())
		}
		if n := len(frame.records); n > 0 {
			if len(a.index) == 0 || frame.at-a.index[len(a.index)-1].at >= indexBytes {
				a.index = append(a.index, place{frame.records[0].Seq, frame.at})
			}
			a.newest = frame.records[n-1].Seq
		}
		at = frame.next
	}
	return a, nil
}

// records returns up to limit consecutive records with a number above after.
func (a *auditFile) records(after uint64, limit int) (records []*core.Record, err error) {
	if after >= a.newest {
		return nil, nil
	}
	behind := sort.Search(len(a.index), func(i int) bool { return a.index[i].seq > after })
	for at := a.index[max(behind-1, 0)].at; at < a.end && len(records) < limit; {
		frame, err := a.readFrom(at)
		if err != nil {
			return nil, err
		}
		records = append(records, slices.DeleteFunc(frame.records, func(r *core.Record) bool { return r.Seq <= after })...)
		at = frame.next
	}
	return firstRun(records[:min(len(records), limit)]), nil
}

// readFrom returns the first undamaged frame at or after an offset. If there is none, it returns an empty frame at
// the end of the file.
func (a *auditFile) readFrom(at int64) (auditEntry, error) {
	for at < a.end {
		frame, err := a.read(at)
		if !isDamage(err) {
			return frame, err
		}
		if at, err = a.findHeader(at + 1); err != nil {
			return auditEntry{}, err
		}
	}
	return auditEntry{at: a.end, next: a.end}, nil
}

func (a *auditFile) read(at int64) (auditEntry, error) {
	data := make([]byte, frameHeader)
	n, err := a.ReadAt(data, at)
	if _, length, wrong := auditFrame.header(data[:n]); wrong == nil && length <= a.end-at {
		data = make([]byte, frameHeader+length)
		n, err = a.ReadAt(data, at)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return auditEntry{}, err
	}
	frame := &logpb.State{}
	err = auditFrame.decode(data[:n], uint64(at), frame)
	return auditEntry{frame.History, at, at + int64(n)}, err
}

// findHeader returns the next offset at which a frame may start, or the end. A frame starts with its own offset.
func (a *auditFile) findHeader(at int64) (int64, error) {
	const numberBytes = 8
	data := make([]byte, 64<<10)
	for at < a.end {
		n, err := a.ReadAt(data, at)
		for i := 0; i+numberBytes <= n; i, at = i+1, at+1 {
			if binary.BigEndian.Uint64(data[i:]) == uint64(at) {
				return at, nil
			}
		}
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
	}
	return a.end, nil
}
