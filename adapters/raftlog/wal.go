package raftlog

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/logframe"
	"github.com/omnirelay/leadership/internal/system/disk"
)

// wal is the write-ahead log: raft's hard states and entries, one frame and one sync for each
// batch, in segments that only grow. With every snapshot a new segment begins, and those go whose
// entries it covers. The state names the first segment, and the last one that must be there: frames go
// into a new one while the state that names it is written.
//
// The payload of a frame is a hard state and the entries behind it, each with its length. A segment is named by
// the number of its first frame, and its header counts its durable frames.
type wal struct {
	dir  string
	shed shedder

	mu sync.Mutex
	// headersFrom is the number from which segments begin with a header; 0: none does.
	headersFrom uint64

	segments []segment // in use, oldest first; the last one grows
	file     *os.File  // of the last one
	size     int64     // of its header and whole frames
	torn     int       // bytes of an interrupted write after them, between read and resume
	room     int64     // of the file, zeros behind the frames included
	frame    uint64    // number of the next frame
	newest   []byte    // the last frame of the last segment, between read and resume
	hard     *raftpb.HardState
	err      error // the first of append or next; neither does anything after it
}

type segment struct {
	first uint64 // number of its first frame
	end   uint64 // highest index of an entry in it; 0: it has none
}

// allocation is by how much a segment grows at a time: a write within it is durable in half the
// time, since the file's size stays.
const allocation = 1 << 20

func (w *wal) path(first uint64) string { return filepath.Join(w.dir, segmentName(first)) }

func (w *wal) last() *segment { return &w.segments[len(w.segments)-1] }

// hasHeader reports whether the segment that starts with the given frame begins with a header.
func (w *wal) hasHeader(first uint64) bool { return w.headersFrom != 0 && first >= w.headersFrom }

// append makes the hard state and the entries of a batch durable. A commit index alone waits for
// the next frame.
func (w *wal) append(b *log.Batch) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	defer func() { w.err = err }()
	must := b.MustSync(w.hard)
	hard := cmp.Or(b.HardState, w.hard)
	if !must {
		w.hard = hard
		return nil
	}
	return w.write(hard, b.Entries)
}

// write appends one frame, syncs it, and then counts it in the segment's header.
//
// The header is written after the sync, and so becomes durable with the next one. If it were written before, a power
// failure could leave a header that counts an interrupted write, on all nodes at once, and none of them could vote.
func (w *wal) write(hard *raftpb.HardState, entries []*raftpb.Entry) error {
	frame, err := encodeWALFrame(w.frame, hard, entries)
	if err != nil {
		return err
	}
	if end := w.size + int64(len(frame)); end > w.room {
		w.room = end + allocation
		_ = fileutil.Preallocate(w.file, w.room, true) // if there is no room the write tells
	}
	if err := w.writeAt(frame, w.size); err != nil {
		return err
	}
	if err := fileutil.Fdatasync(w.file); err != nil {
		return err
	}
	// Not before the sync: these may be written into the state at any time.
	w.size += int64(len(frame))
	w.frame++
	w.hard = hard
	last := w.last()
	last.add(entries...)
	if !w.hasHeader(last.first) {
		return nil
	}
	return w.writeAt(encodeHeader(last.first, w.frame), 0)
}

func (w *wal) writeAt(data []byte, offset int64) error {
	return w.shed.retry(func() error {
		_, err := w.file.WriteAt(data, offset)
		return err
	})
}

func encodeWALFrame(number uint64, hard *raftpb.HardState, entries []*raftpb.Entry) ([]byte, error) {
	frame := bytes.NewBuffer(make([]byte, logframe.HeaderBytes, 1024))
	_, err := protodelim.MarshalTo(frame, hard)
	for _, e := range entries {
		if err == nil {
			_, err = protodelim.MarshalTo(frame, e)
		}
	}
	return logframe.WAL.Seal(frame.Bytes(), number), err
}

func (s *segment) add(entries ...*raftpb.Entry) {
	for _, e := range entries {
		s.end = max(s.end, e.GetIndex())
	}
}

// next begins a segment, unless the last one is empty, and leaves those whose entries all lie up
// to index. They are removed when the state names the others.
func (w *wal) next(index uint64) (first, last uint64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return 0, 0, w.err
	}
	defer func() { w.err = err }()
	if w.frame > w.last().first {
		if err := w.endSegment(); err != nil {
			return 0, 0, err
		}
		if err := w.createSegment(nil); err != nil {
			return 0, 0, err
		}
		if w.file, err = os.OpenFile(w.path(w.frame), os.O_RDWR, 0); err != nil {
			return 0, 0, err
		}
	}
	for len(w.segments) > 1 && w.segments[0].end <= index {
		w.segments = w.segments[1:]
	}
	return w.segments[0].first, w.last().first, nil
}

// createSegment adds a segment that is empty or holds the given frame. The file appears only when it is complete,
// so a segment without its header is always damaged.
func (w *wal) createSegment(frame []byte) error {
	first := w.frame
	if frame != nil {
		w.frame++
	}
	var data []byte
	if w.hasHeader(first) {
		data = append(headerBlock(first, w.frame), frame...)
	}
	w.segments, w.size, w.room = append(w.segments, segment{first: first}), int64(len(data)), 0
	return w.shed.retry(func() error {
		fresh := filepath.Join(w.dir, newSegmentName)
		_ = os.Remove(fresh) // left by a crash, if it exists
		return disk.Stream(w.path(first), fresh, fileMode, func(file io.Writer) error {
			_, err := file.Write(data)
			return err
		})
	})
}

// close waits for a frame that is being written, and takes no other.
func (w *wal) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err = errClosed; w.file == nil {
		return nil
	}
	return w.endSegment()
}

// endSegment leaves the last segment without the zeros behind its frames.
func (w *wal) endSegment() error {
	return errors.Join(w.file.Truncate(w.size), w.file.Sync(), w.file.Close())
}

// position returns the newest hard state that a batch held, and the number of the next frame.
func (w *wal) position() (*raftpb.HardState, uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hard, w.frame
}

// resume opens the last segment to be written on, without what was cut off. It writes the newest frame again:
// after a failed sync the kernel still shows that, and no longer means to write it.
func (w *wal) resume() (err error) {
	if w.file, err = os.OpenFile(w.path(w.last().first), os.O_RDWR, fileMode); err != nil {
		return err
	}
	_, err = w.file.WriteAt(w.newest, w.size-int64(len(w.newest)))
	w.newest = nil
	return errors.Join(err, w.file.Truncate(w.size), w.file.Sync())
}
