package fence

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/omnirelay/leadership/internal/system/disk"
)

// File implements [Marks] and [Forgetter] with a single file. A save replaces a small file and appends to a large one.
// Both are atomic and synced, so a crash leaves either the old or the new content. A guard saves only when a mark
// rises, and batches concurrent saves. File is safe for concurrent use.
type File struct {
	path string
	lock *os.File

	mu     sync.Mutex
	marks  map[string]uint64
	tail   *journal // nil if the next save must replace the file
	closed bool
}

// OpenFile opens the file of high-water marks at path, and creates it if it does not exist. It refuses a damaged file
// and a file that another process has open. A file of release 0.1 gets the current format at the first save.
//
// Deleting the file lets stale leaders in, unless [Options.Registry] is also set.
func OpenFile(path string) (*File, error) {
	path, err := target(path)
	if err != nil {
		return nil, fmt.Errorf("fence: %w", err)
	}
	lock, err := disk.Lock(path + ".lock")
	if errors.Is(err, disk.ErrLocked) {
		err = fmt.Errorf("another process holds %s: give each process its own file, or check the fencing token in the database transaction", path+".lock")
	}
	if err != nil {
		return nil, fmt.Errorf("fence: %w", err)
	}
	f := &File{path: path, lock: lock, marks: map[string]uint64{}}
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		data = formatFile(f.marks)
		err = disk.Replace(path, 0o600, data)
	}
	if err == nil {
		f.marks, err = parseFile(data)
	}
	if err != nil {
		_ = disk.Unlock(lock)
		remedy := "restore the file, or delete it and set Options.Registry"
		if errors.Is(err, errUnknownFormat) {
			remedy = "use a newer release, and do not delete the file"
		}
		return nil, fmt.Errorf("fence: cannot use the high-water marks in %s: %w; %s", path, err, remedy)
	}
	return f, nil
}

// target is the file itself, where path leads by links: who opens it by another name
// must find the same lock, and a Save must not put a file in the place of a link.
func target(path string) (string, error) {
	if _, err := os.Lstat(path); err == nil {
		return filepath.EvalSymlinks(path)
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}

// Close releases the file for another process. It waits for a running [File.Save], and later saves fail.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	return disk.Unlock(f.lock)
}

// Load returns the marks in the file.
func (f *File) Load(context.Context) (map[string]uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.marks), nil
}

// Save raises marks and returns when they are on disk. It ignores its context and always finishes the write.
func (f *File) Save(_ context.Context, raised map[string]uint64) error { return f.update(raised, nil) }

// Forget raises the floors and deletes the marks of the scopes, in one atomic step.
func (f *File) Forget(_ context.Context, scopes []string, floors map[string]uint64) error {
	return f.update(floors, scopes)
}

// maxSmallFile is the number of marks up to which every save replaces the file.
const maxSmallFile = 1_024

func (f *File) update(raised map[string]uint64, deleted []string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return fmt.Errorf("fence: %s is closed: close it only after the last guarded action", f.path)
	}
	// After a failure the file holds the old or the new marks. Either is safe, and the next save replaces it.
	tail := f.tail
	f.tail = nil
	if tail != nil && len(deleted) == 0 && tail.lines < 2*len(f.marks) && checkStored(raised) == nil {
		if err := tail.append(f.path, raised); err != nil {
			return fmt.Errorf("fence: %w", err)
		}
		raiseAll(f.marks, raised)
		f.tail = tail
		return nil
	}
	marks := maps.Clone(f.marks)
	raiseAll(marks, raised)
	for _, scope := range deleted {
		delete(marks, scope)
	}
	var data []byte
	if tail = nil; len(marks) > maxSmallFile && checkStored(marks) == nil { // JSON can hold any key
		data, tail = formatJournal(marks)
	} else {
		data = formatFile(marks)
	}
	if err := disk.Replace(f.path, 0o600, data); err != nil {
		return fmt.Errorf("fence: %w", err)
	}
	f.marks, f.tail = marks, tail
	return nil
}

func raiseAll(marks, raised map[string]uint64) {
	for scope, fence := range raised {
		marks[scope] = max(marks[scope], fence)
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// formatFile is the content of a file of marks: a checksum, a space, and the marks in JSON.
func formatFile(marks map[string]uint64) []byte {
	body, _ := json.Marshal(marks) // it has a form for each
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(body, castagnoli), body)
}

// parseFile reads what formatFile or formatJournal wrote, or a file of release 0.1, and nothing else.
func parseFile(data []byte) (marks map[string]uint64, err error) {
	if rest, named := bytes.CutPrefix(data, []byte(namedFormat)); named {
		return parseNamedFormat(rest)
	}
	_, body, _ := bytes.Cut(data, []byte(" "))
	if json.Unmarshal(body, &marks) != nil || marks == nil || !bytes.Equal(formatFile(marks), data) {
		return nil, errors.New("the file is damaged or has another format")
	}
	return marks, nil
}
