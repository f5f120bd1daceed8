package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// target is the file that a new backup replaces.
type target struct {
	old     *File // nil: the file is missing, empty or damaged, or belongs to another cluster
	pending []*core.Record
}

// openTarget refuses a path that holds a newer backup than log, or something else than a backup.
func openTarget(path string, log *StoredLog) (*target, error) {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &target{}, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is a directory, link or device; nothing was changed: give the path of a regular file, or - for standard output", path)
	case info.Size() == 0:
		return &target{}, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	old := &File{path: path, file: file}
	state, err := old.readReplaceable(log)
	if state == nil {
		return &target{}, errors.Join(err, file.Close())
	}
	return &target{old: old}, nil
}

// readReplaceable returns the state in an older backup of log's cluster. It returns nil for a backup that is of no use,
// and an error for a file that must be kept.
func (b *File) readReplaceable(log *StoredLog) (*logpb.State, error) {
	if err := b.readHeader(b.file); errors.Is(err, errNewerFormat) {
		return nil, fmt.Errorf("%s: %w; nothing was changed: choose another path", b.path, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s exists and is not a backup; nothing was changed: choose another path, and put --config before each configuration file", b.path)
	}
	data, _ := b.readState() // a damaged backup has no state
	old, _ := registry.DecodeSnapshot(data)
	now := log.Registry.Snapshot()
	if old == nil || old.ClusterId != now.ClusterId {
		return nil, nil
	}
	if origin, isNew := log.Registry.Origin(); isNew && old.JumpedTo < origin.First || startedEmpty(now) && !startedEmpty(old) {
		return nil, fmt.Errorf("%s holds the data of an earlier cluster %s, and this one was created without it; nothing was changed: "+
			"restore that backup, or choose another path to keep both", b.path, old.ClusterId)
	}
	// Terms start again at a restore, which jumps. A deposed registrar may have more entries than its successor.
	byTerm := 0
	if b.term != 0 && log.term != 0 {
		byTerm = cmp.Compare(b.term, log.term)
	}
	if cmp.Or(cmp.Compare(old.JumpedTo, now.JumpedTo), byTerm, cmp.Compare(old.Revision, now.Revision)) > 0 {
		return nil, fmt.Errorf("%s holds newer data (revision %d) than this source (revision %d); nothing was changed: "+
			"back up a node that is up to date, or choose another path to keep both", b.path, old.Revision, now.Revision)
	}
	return old, nil
}

// fillGaps is an [auditchain.Reader] of the old backup's records. It offers none from before the start of the new trail, which
// retention has removed.
func (t *target) fillGaps(ctx context.Context, after uint64) ([]*core.Record, error) {
	for t.old != nil && after > 0 {
		if t.pending = slices.DeleteFunc(t.pending, func(r *core.Record) bool { return r.Seq <= after }); len(t.pending) > 0 {
			return t.pending, nil
		}
		if t.pending, _ = t.old.page(ctx, after); len(t.pending) == 0 { // its end, or damage
			t.close()
		}
	}
	return nil, nil
}

func (t *target) close() {
	if t.old != nil {
		_ = t.old.file.Close() // it was only read
		t.old = nil
	}
}

// unfinished begins the name of a backup while it is written.
const unfinished = ".leaderd-unfinished-"

// sweep removes, as far as it may, what killed commands have left in a folder. What is younger than
// a day may belong to one that still runs.
func sweep(folder string) {
	entries, _ := os.ReadDir(folder)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), unfinished) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 24*time.Hour {
			_ = os.Remove(filepath.Join(folder, e.Name()))
		}
	}
}
