package raftlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/internal/storage/logframe"
)

const (
	segmentPrefix  = "wal-"
	newSegmentName = "segment.new"
	// maxLost is how many frames a damaged region may hide. A frame header after the damage with a higher number is taken for stray bytes.
	maxLost = 1 << 20
)

func segmentName(first uint64) string { return fmt.Sprintf("%s%016x", segmentPrefix, first) }

// encodeHeader returns the header of a segment in which the frames from first up to, but not including, next
// are durable.
func encodeHeader(first, next uint64) []byte {
	return logframe.SegmentHeader.Seal(binary.BigEndian.AppendUint64(make([]byte, logframe.HeaderBytes, logframe.HeaderBytes+8), next), first)
}

// headerBlock pads a header to a block of its own, so that one lost block cannot take both frames and their count.
func headerBlock(first, next uint64) []byte {
	data := make([]byte, block)
	copy(data, encodeHeader(first, next))
	return data
}

func decodeHeader(data []byte, first uint64) (next uint64, err error) {
	payload, err := logframe.SegmentHeader.Payload(data, first)
	if err == nil && (len(payload) != 8 || len(data) < block) {
		err = logframe.ErrShort
	}
	if err != nil {
		return 0, within("header", err)
	}
	return binary.BigEndian.Uint64(payload), nil
}

// read reads the segments that the state names, and those after them. It changes nothing. If it finds damage, it
// returns the entries of the frames before it together with the error.
func (w *wal) read(s state) (entries []*raftpb.Entry, err error) {
	for w.frame = s.FirstSegment; ; {
		first := w.frame
		w.segments = append(w.segments, segment{first: first})
		data, err := os.ReadFile(w.path(first))
		if err != nil {
			return entries, err
		}
		if entries, err = w.readSegment(data, entries); err != nil {
			return entries, within(segmentName(first), err)
		}
		newest, err := w.newestSegment()
		switch last := first >= max(s.LastSegment, newest); {
		case err != nil:
			return nil, err
		case last && w.frame >= s.NextFrame:
			return entries, nil
		case last || w.torn > 0 || w.frame == first || first < s.LastSegment && w.frame > s.LastSegment:
			return entries, fmt.Errorf("%s: frame %x is damaged or missing", segmentName(first), w.frame)
		}
	}
}

// newestSegment returns the highest number in the name of a segment file.
func (w *wal) newestSegment() (newest uint64, err error) {
	files, err := os.ReadDir(w.dir)
	for _, f := range files {
		if digits, ok := strings.CutPrefix(f.Name(), segmentPrefix); ok {
			if n, err := strconv.ParseUint(digits, 16, 63); err == nil {
				newest = max(newest, n)
			}
		}
	}
	return newest, err
}

// readSegment takes the frames of a segment and puts its entries behind those of the segments before.
func (w *wal) readSegment(data []byte, entries []*raftpb.Entry) ([]*raftpb.Entry, error) {
	var (
		at        int
		durable   uint64
		headerErr error
	)
	if w.hasHeader(w.frame) {
		at = min(block, len(data))
		durable, headerErr = decodeHeader(data, w.frame)
	}
	w.newest = nil
	for {
		content, err := logframe.WAL.Payload(data[at:], w.frame)
		if err != nil {
			break
		}
		if entries, err = w.take(content, entries); err != nil {
			return nil, fmt.Errorf("frame %x: %w", w.frame, err)
		}
		w.newest = data[at:][:logframe.HeaderBytes+len(content)]
		at += len(w.newest)
		w.frame++
	}
	w.size, w.torn = int64(at), len(bytes.TrimRight(data[at:], "\x00"))
	if w.frame < durable {
		return entries, fmt.Errorf("frame %x is damaged or missing, and frames up to %x were durable", w.frame, durable-1)
	}
	return entries, cmp.Or(headerErr, w.checkTail(data))
}

// checkTail verifies that what follows the last whole frame is what an interrupted write leaves: a single frame that
// is cut short, or in which a sector still holds the zeros from before the write. This also finds most damage in
// frames that no header counts.
func (w *wal) checkTail(data []byte) error {
	if w.torn == 0 {
		return nil
	}
	start := int(w.size)
	for at := start; at < start+w.torn; at++ {
		if n, _, err := logframe.WAL.Header(data[at:]); err == nil && n > w.frame && n < w.frame+maxLost {
			return fmt.Errorf("frame %x is damaged, and frame %x follows", w.frame, n)
		}
	}
	end := w.size + logframe.HeaderBytes
	if n, length, err := logframe.WAL.Header(data[start:]); err == nil && n == w.frame {
		end += length
	}
	if end > int64(len(data)) {
		return nil
	}
	for at := start; at < int(end); {
		next := min((at/sector+1)*sector, len(data))
		if len(bytes.TrimLeft(data[at:next], "\x00")) == 0 {
			return nil
		}
		at = next
	}
	return fmt.Errorf("frame %x was written whole and is damaged", w.frame)
}

func (w *wal) take(content []byte, entries []*raftpb.Entry) ([]*raftpb.Entry, error) {
	in, o := bytes.NewReader(content), protodelim.UnmarshalOptions{MaxSize: -1}
	w.hard = &raftpb.HardState{}
	err := o.UnmarshalFrom(in, w.hard)
	for err == nil && in.Len() > 0 {
		e := &raftpb.Entry{}
		if err = o.UnmarshalFrom(in, e); err != nil {
			break
		}
		w.last().add(e)
		if len(entries) > 0 { // it takes the place of one with its index, and of all behind that
			keep := max(e.GetIndex(), entries[0].GetIndex()) - entries[0].GetIndex()
			if keep > uint64(len(entries)) {
				return nil, fmt.Errorf("entry %d follows entry %d", e.GetIndex(), entries[len(entries)-1].GetIndex())
			}
			entries = entries[:keep]
		}
		entries = append(entries, e)
	}
	return entries, err
}
