package raftlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/core/log"
)

// wal is the write-ahead log: raft's hard states and entries, one frame and one sync for each
// batch, in segments that only grow. With every snapshot a new segment begins, and those go whose
// entries it covers. The state names the first segment, and the last one that must be there: frames go
// into a new one while the state that names it is written.
//
// The payload of a frame is a hard state and the entries behind it, each with its length.
// A segment is named by the number of its first frame. So whatever is missing or
// damaged is noticed as long as a later frame follows. The newest frame alone may be broken: a
// process or machine that dies while it writes leaves such a one, and has not acknowledged it.
// (etcd's wal package cuts its log off where a length is damaged, whatever follows.)
type wal struct {
	dir string

	mu       sync.Mutex
	segments []segment // in use, oldest first; the last one grows
	file     *os.File  // of the last one
	size     int64     // of its whole frames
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

const (
	segmentPrefix = "wal-"
	// allocation is by how much a segment grows at a time: a write within it is durable in half the
	// time, since the file's size stays.
	allocation = 1 << 20
	// maxLost bounds how far the numbers behind a damage are looked for.
	maxLost = 1 << 20
)

func segmentName(first uint64) string { return fmt.Sprintf("%s%016x", segmentPrefix, first) }

func (w *wal) path(first uint64) string { return filepath.Join(w.dir, segmentName(first)) }

func (w *wal) last() *segment { return &w.segments[len(w.segments)-1] }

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
	frame := bytes.NewBuffer(make([]byte, frameHeader, 1024))
	_, err = protodelim.MarshalTo(frame, hard)
	for _, e := range b.Entries {
		if err == nil {
			_, err = protodelim.MarshalTo(frame, e)
		}
		w.last().end = max(w.last().end, e.GetIndex())
	}
	if err != nil {
		return err
	}
	walFrame.seal(frame.Bytes(), w.frame)
	if end := w.size + int64(frame.Len()); end > w.room {
		w.room = end + allocation
		_ = fileutil.Preallocate(w.file, w.room, true) // if there is no room the write tells
	}
	if _, err := w.file.WriteAt(frame.Bytes(), w.size); err != nil {
		return err
	}
	w.size += int64(frame.Len())
	w.frame++
	if err := fileutil.Fdatasync(w.file); err != nil {
		return err
	}
	w.hard = hard // not before: it may be written into the state meanwhile
	return nil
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
	if w.size > 0 {
		if err := w.endSegment(); err != nil {
			return 0, 0, err
		}
		if w.file, err = createSegment(w.path(w.frame)); err != nil {
			return 0, 0, err
		}
		w.segments, w.size = append(w.segments, segment{first: w.frame}), 0
		w.room = 0
	}
	for len(w.segments) > 1 && w.segments[0].end <= index {
		w.segments = w.segments[1:]
	}
	return w.segments[0].first, w.last().first, nil
}

// createSegment makes an empty one, whatever a process that died has left under its name.
func createSegment(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, fileMode)
	if err != nil {
		return nil, err
	}
	if err := syncDirectory(filepath.Dir(path)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// close waits for a frame that is being written, and takes no other.
func (w *wal) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err = ErrClosed; w.file == nil {
		return nil
	}
	return w.endSegment()
}

// endSegment leaves the last segment without the zeros behind its frames.
func (w *wal) endSegment() error {
	return errors.Join(w.file.Truncate(w.size), w.file.Sync(), w.file.Close())
}

// hardState is the newest that a batch held.
func (w *wal) hardState() *raftpb.HardState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hard
}

// read reads the segments from first to last, and those behind it. It changes nothing.
func (w *wal) read(first, last uint64) (entries []*raftpb.Entry, err error) {
	for w.frame = first; ; {
		w.segments = append(w.segments, segment{first: w.frame})
		data, err := os.ReadFile(w.path(w.frame))
		if err == nil {
			entries, err = w.readSegment(data, entries)
		}
		switch {
		case err != nil:
			return nil, err
		case w.last().first >= last && !w.continues():
			return entries, nil
		case w.size < int64(len(data)) || w.size == 0 || w.last().first < last && w.frame > last:
			return nil, fmt.Errorf("%s: frame %x is damaged", segmentName(w.last().first), w.frame)
		}
	}
}

// continues reports whether a segment follows the last one that was read.
func (w *wal) continues() bool {
	files, err := os.ReadDir(w.dir)
	return err != nil || slices.ContainsFunc(files, func(f os.DirEntry) bool {
		return strings.HasPrefix(f.Name(), segmentPrefix) && f.Name() > segmentName(w.last().first)
	})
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

// readSegment takes the frames of a segment and puts its entries behind those of the segments before.
func (w *wal) readSegment(data []byte, entries []*raftpb.Entry) ([]*raftpb.Entry, error) {
	at := 0
	w.newest = nil
	for {
		content, err := walFrame.payload(data[at:], w.frame)
		if err != nil {
			break
		}
		if entries, err = w.take(content, entries); err != nil {
			return nil, fmt.Errorf("%s: frame %x: %w", segmentName(w.last().first), w.frame, err)
		}
		w.newest = data[at:][:frameHeader+len(content)]
		at += len(w.newest)
		w.frame++
	}
	w.size = int64(at)
	for end := len(bytes.TrimRight(data, "\x00")); at < end; at++ {
		if n, _, err := walFrame.header(data[at:]); err == nil && n > w.frame && n < w.frame+maxLost {
			return nil, fmt.Errorf("%s: frame %x is damaged, and frame %x follows", segmentName(w.last().first), w.frame, n)
		}
	}
	return entries, nil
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
		w.last().end = max(w.last().end, e.GetIndex())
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
