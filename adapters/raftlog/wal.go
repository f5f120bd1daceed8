package raftlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/core/log"
)

// wal is the write-ahead log: raft's hard states and entries, one frame and one sync for each
// batch, in segments that only grow. With every snapshot a new segment begins, and those go whose
// entries it covers. The state in the bbolt file names the first segment, and the last one that must be
// there: frames go into a new one while the transaction that names it is under way.
//
// A frame has a number, one more than the frame before, the length of its payload, a checksum of
// both, and a checksum of all of it. The payload is a hard state and the entries behind it, each
// with its length. A segment is named by the number of its first frame. So whatever is missing or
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
	hard     *raftpb.HardState
	err      error // the first of append or next; neither does anything after it
}

type segment struct {
	first uint64 // number of its first frame
	end   uint64 // highest index of an entry in it; 0: it has none
}

const (
	frameHeader = 8 + 4 + 4 + 4
	// allocation is by how much a segment grows at a time: a write within it is durable in half the
	// time, since the file's size stays.
	allocation = 1 << 20
	// maxLost bounds how far the numbers behind a damage are looked for.
	maxLost = 1 << 20
)

var walKey = []byte("wal")

// walPrefix begins the name of the folder. Its rest tells it from that of another log that was
// put into the same data directory.
const walPrefix = "wal-"

func walFolder(dir string, s *state) string {
	return filepath.Join(dir, fmt.Sprintf("%s%x", walPrefix, s.wal))
}

// createWAL makes an empty one, and names it in the state that a new log begins with.
func createWAL(dir string, s *state) error {
	s.wal, s.firstSeg, s.lastSeg = uint64(time.Now().UnixNano()), 1, 1
	w := &wal{dir: walFolder(dir, s)}
	if err := makeDirectory(w.dir); err != nil {
		return err
	}
	file, err := createSegment(w.path(1))
	if err != nil {
		return unusable(w.dir, err)
	}
	return file.Close()
}

func (w *wal) path(first uint64) string { return filepath.Join(w.dir, fmt.Sprintf("%016x", first)) }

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
	sign(frame.Bytes(), w.frame)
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
	w.hard = hard // not before: another transaction may write it into the state meanwhile
	return nil
}

func sign(frame []byte, number uint64) {
	binary.BigEndian.PutUint64(frame, number)
	binary.BigEndian.PutUint32(frame[8:], uint32(len(frame)-frameHeader))
	binary.BigEndian.PutUint32(frame[12:], checksum(walKey, frame[:12], nil))
	binary.BigEndian.PutUint32(frame[16:], checksum(walKey, frame[:12], frame[frameHeader:]))
}

// numberOf returns the number of the frame whose header data begins with; false: there is none.
func numberOf(data []byte) (uint64, bool) {
	if len(data) < frameHeader || binary.BigEndian.Uint32(data[12:]) != checksum(walKey, data[:12], nil) {
		return 0, false
	}
	return binary.BigEndian.Uint64(data), true
}

// payload returns what frame number holds, if data begins with it and it is whole.
func payload(data []byte, number uint64) ([]byte, bool) {
	found, ok := numberOf(data)
	if !ok || found != number {
		return nil, false
	}
	length := uint64(binary.BigEndian.Uint32(data[8:]))
	if length > uint64(len(data)-frameHeader) {
		return nil, false
	}
	content := data[frameHeader : frameHeader+length]
	return content, binary.BigEndian.Uint32(data[16:]) == checksum(walKey, data[:12], content)
}

// next begins a segment, unless the last one is empty, and leaves those whose entries all lie up
// to index. They are removed by tidy, when the state names the others.
func (w *wal) next(index uint64) (first, last uint64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return 0, 0, w.err
	}
	defer func() { w.err = err }()
	if w.size > 0 {
		if err := w.close(); err != nil {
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

// tidy removes the segments that are not in use.
func (w *wal) tidy() error {
	files, err := os.ReadDir(w.dir)
	if err != nil {
		return err
	}
	w.mu.Lock()
	used := slices.Clone(w.segments)
	w.mu.Unlock() // frames do not wait for the removal
	for _, f := range files {
		if !slices.ContainsFunc(used, func(s segment) bool { return w.path(s.first) == filepath.Join(w.dir, f.Name()) }) {
			err = errors.Join(err, os.Remove(filepath.Join(w.dir, f.Name())))
		}
	}
	return err
}

// close leaves the last segment without the zeros behind its frames.
func (w *wal) close() error {
	if w.file == nil {
		return nil
	}
	return errors.Join(w.file.Truncate(w.size), w.file.Sync(), w.file.Close())
}

// hardState is the newest that a batch held.
func (w *wal) hardState() *raftpb.HardState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hard
}

// open reads the segments from first to last, and those behind it.
func (w *wal) open(first, last uint64) (entries []*raftpb.Entry, err error) {
	for w.frame = first; ; {
		w.segments = append(w.segments, segment{first: w.frame})
		data, err := os.ReadFile(w.path(w.frame))
		if err == nil {
			entries, err = w.read(data, entries)
		}
		switch {
		case err != nil:
			return nil, err
		case w.last().first >= last && !w.continues():
			return entries, w.resume(int64(len(data)))
		case w.size < int64(len(data)) || w.size == 0 || w.last().first < last && w.frame > last:
			return nil, fmt.Errorf("%s: frame %x is damaged", w.path(w.last().first), w.frame)
		}
	}
}

// continues reports whether a segment follows the last one that was read.
func (w *wal) continues() bool {
	files, err := os.ReadDir(w.dir)
	return err != nil || slices.ContainsFunc(files, func(f os.DirEntry) bool {
		first, err := strconv.ParseUint(f.Name(), 16, 64)
		return err == nil && first > w.last().first
	})
}

// resume opens the last segment to be written on, without what was cut off.
func (w *wal) resume(length int64) (err error) {
	if w.file, err = os.OpenFile(w.path(w.last().first), os.O_RDWR, fileMode); err != nil || w.size == length {
		return err
	}
	return errors.Join(w.file.Truncate(w.size), w.file.Sync())
}

// read takes the frames of a segment and puts its entries behind those of the segments before.
func (w *wal) read(data []byte, entries []*raftpb.Entry) ([]*raftpb.Entry, error) {
	at := 0
	for {
		content, whole := payload(data[at:], w.frame)
		if !whole {
			break
		}
		var err error
		if entries, err = w.take(content, entries); err != nil {
			return nil, fmt.Errorf("%s: frame %x: %w", w.path(w.last().first), w.frame, err)
		}
		at += frameHeader + len(content)
		w.frame++
	}
	w.size = int64(at)
	for end := len(bytes.TrimRight(data, "\x00")); at < end; at++ {
		if n, ok := numberOf(data[at:]); ok && n > w.frame && n < w.frame+maxLost {
			return nil, fmt.Errorf("%s: frame %x is damaged, and frame %x follows", w.path(w.last().first), w.frame, n)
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
