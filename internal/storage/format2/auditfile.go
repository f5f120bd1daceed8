// Package format2 reads the audit file of release 0.2, which a node copies into audit.db at its first start.
package format2

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"syscall"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
	"github.com/omnirelay/leadership/internal/storage/logframe"
)

const (
	// AuditName is the name of the file in the log directory.
	AuditName = "audit"
	// indexBytes is the least distance between two places in the index of an audit file.
	indexBytes = 256 << 10
)

// AuditFile reads the audit trail of format 2: frames of consecutive records, in a file that only grows.
type AuditFile struct {
	*os.File
	end int64 // what follows this offset was never named by the state

	Index  []Place
	Newest uint64 // the sequence number of the last readable record
}

// Place is where the frame begins whose first record has a number.
type Place struct {
	Seq uint64
	at  int64
}

// AuditFrame is a frame of an audit file, which occupies the bytes from At up to Next.
type AuditFrame struct {
	Records  []*core.Record
	At, Next int64
}

// OpenAuditFile opens the file in a log directory, up to the offset end.
func OpenAuditFile(folder string, end int64) (*AuditFile, error) {
	file, err := os.Open(filepath.Join(folder, AuditName))
	return &AuditFile{File: file, end: end}, err
}

// IndexAuditFile opens the file and reads it once, from an offset, so that [AuditFile.Records] can start anywhere.
func IndexAuditFile(folder string, from, end int64) (*AuditFile, error) {
	a, err := OpenAuditFile(folder, end)
	if err != nil {
		return nil, err
	}
	for at := from; at < a.end; {
		frame, err := a.FrameFrom(at)
		if err != nil {
			return nil, errors.Join(err, a.Close())
		}
		if n := len(frame.Records); n > 0 {
			if len(a.Index) == 0 || frame.At-a.Index[len(a.Index)-1].at >= indexBytes {
				a.Index = append(a.Index, Place{frame.Records[0].Seq, frame.At})
			}
			a.Newest = frame.Records[n-1].Seq
		}
		at = frame.Next
	}
	return a, nil
}

// Records returns up to limit consecutive records with a number above after.
func (a *AuditFile) Records(after uint64, limit int) (records []*core.Record, err error) {
	if after >= a.Newest {
		return nil, nil
	}
	behind := sort.Search(len(a.Index), func(i int) bool { return a.Index[i].Seq > after })
	for at := a.Index[max(behind-1, 0)].at; at < a.end && len(records) < limit; {
		frame, err := a.FrameFrom(at)
		if err != nil {
			return nil, err
		}
		records = append(records, slices.DeleteFunc(frame.Records, func(r *core.Record) bool { return r.Seq <= after })...)
		at = frame.Next
	}
	return auditchain.FirstRun(records[:min(len(records), limit)]), nil
}

// FrameFrom returns the first undamaged frame at or after an offset. If there is none, it returns an empty frame at
// the end of the file.
func (a *AuditFile) FrameFrom(at int64) (AuditFrame, error) {
	for at < a.end {
		frame, err := a.read(at)
		if err == nil || errors.As(err, new(syscall.Errno)) { // any other error is damage
			return frame, err
		}
		if at, err = a.findHeader(at + 1); err != nil {
			return AuditFrame{}, err
		}
	}
	return AuditFrame{At: a.end, Next: a.end}, nil
}

func (a *AuditFile) read(at int64) (AuditFrame, error) {
	data := make([]byte, logframe.HeaderBytes)
	n, err := a.ReadAt(data, at)
	if _, length, wrong := logframe.Audit.Header(data[:n]); wrong == nil && length <= a.end-at {
		data = make([]byte, logframe.HeaderBytes+length)
		n, err = a.ReadAt(data, at)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return AuditFrame{}, err
	}
	frame := &logpb.State{}
	err = logframe.Audit.Decode(data[:n], uint64(at), frame)
	return AuditFrame{frame.History, at, at + int64(n)}, err
}

// findHeader returns the next offset at which a frame may start, or the end. A frame starts with its own offset.
func (a *AuditFile) findHeader(at int64) (int64, error) {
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
