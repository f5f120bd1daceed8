package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	auditName = "audit"
	// frameRecords is the most audit records of one frame.
	frameRecords = 256
	// indexBytes is how much of the file lies between two places of the index, at least.
	indexBytes = 256 << 10
)

// Audit is the audit trail of a log: frames of consecutive records, in a file that only grows.
type Audit struct {
	file      *os.File
	from, end int64        // offsets; what lies behind end was never named by the state, and is overwritten
	last      *core.Record // nil: there is none
	index     []place
}

// place is where the frame begins whose first record has a number.
type place struct {
	seq uint64
	at  int64
}

// Close closes the file.
func (a *Audit) Close() error { return a.file.Close() }

// Records returns up to limit records with a number above after, oldest first.
func (a *Audit) Records(after uint64, limit int) (records []*core.Record, err error) {
	if after >= a.last.GetSeq() {
		return nil, nil
	}
	behind := sort.Search(len(a.index), func(i int) bool { return a.index[i].seq > after })
	for at := a.index[max(behind-1, 0)].at; at < a.end && len(records) < limit; {
		frame, size, err := a.read(at)
		if err != nil {
			return nil, err
		}
		frame = slices.DeleteFunc(frame, func(r *core.Record) bool { return r.Seq <= after })
		records, at = append(records, frame[:min(len(frame), limit-len(records))]...), at+size
	}
	return records, nil
}

// read returns the records of the frame at an offset, and its size.
func (a *Audit) read(at int64) (records []*core.Record, size int64, err error) {
	data := make([]byte, frameHeader)
	n, err := a.file.ReadAt(data, at)
	if _, length, wrong := auditFrame.header(data[:n]); wrong == nil {
		data = make([]byte, frameHeader+length)
		n, err = a.file.ReadAt(data, at)
	}
	if err != nil && err != io.EOF {
		return nil, 0, err
	}
	frame := &logpb.State{}
	if err := auditFrame.decode(data[:n], uint64(at), frame); err != nil {
		return nil, 0, fmt.Errorf("%s, at byte %d: %w", auditName, at, err)
	}
	return frame.History, int64(n), nil
}

// verify reads the file up to an offset.
func (a *Audit) verify(end int64) error {
	for a.end < end {
		records, size, err := a.read(a.end)
		if err == nil {
			err = a.note(records, size)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// note counts the frame that lies at the end, if its records follow those before. What a record says is
// not looked at: the checksum covers it, and registry.VerifyChain proves it.
func (a *Audit) note(records []*core.Record, size int64) error {
	for _, r := range records {
		switch last := a.last; {
		case r.Seq == 0:
			return errors.New("an audit record has no sequence number")
		case last != nil && r.Seq != last.Seq+1:
			return fmt.Errorf("audit record %d: want record %d next", r.Seq, last.Seq+1)
		case last != nil && !bytes.Equal(r.PrevHash, last.Hash):
			return fmt.Errorf("audit record %d: it does not hold the hash of record %d", r.Seq, last.Seq)
		case last == nil || a.end-a.index[len(a.index)-1].at >= indexBytes:
			a.index = append(a.index, place{r.Seq, a.end})
		}
		a.last = r
	}
	a.end += size
	return nil
}

// append makes records durable behind those that are stored.
func (a *Audit) append(records []*core.Record) error {
	if len(records) == 0 {
		return nil
	}
	for some := range slices.Chunk(records, frameRecords) {
		frame, err := auditFrame.encode(uint64(a.end), &logpb.State{History: some})
		if err == nil {
			_, err = a.file.WriteAt(frame, a.end)
		}
		if err == nil {
			err = a.note(some, int64(len(frame)))
		}
		if err != nil {
			return err
		}
	}
	return fileutil.Fdatasync(a.file)
}

// join fits the records that came with a received snapshot to the trail: it returns those that are not
// stored yet. When the snapshot did not hold all that is missing, the trail starts anew with what it did hold.
func (a *Audit) join(records []*core.Record) ([]*core.Record, error) {
	if len(records) == 0 || a.last == nil {
		return records, nil
	}
	first := records[0].Seq
	if first > a.last.Seq+1 {
		a.from, a.last, a.index = a.end, nil, nil
		return records, nil
	}
	known := min(uint64(len(records)), a.last.Seq+1-first)
	stored, err := a.Records(first-1, int(known))
	for _, old := range stored {
		if i := old.Seq - first; i < known && !bytes.Equal(old.Hash, records[i].Hash) {
			return nil, fmt.Errorf("audit record %d differs from the one stored", old.Seq)
		}
	}
	return records[known:], err
}
