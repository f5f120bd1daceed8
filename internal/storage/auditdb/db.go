package auditdb

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/omnirelay/leadership/core"
)

const (
	// FileName is the name of the file. All other files of this package start with it.
	FileName = "audit.db"
	// oldName is the previous file while its records are copied, and damagedName afterwards.
	oldName     = FileName + ".old"
	damagedName = FileName + ".damaged"

	// defaultMaxBytes leaves room on a 1 GiB volume for a damaged copy and for the log.
	defaultMaxBytes = 384 << 20
)

// errClosed is returned after [DB.Close].
var errClosed = errors.New("the audit trail is closed")

// Options are the settings of a [DB].
type Options struct {
	// Dir is an existing directory that only this process writes to.
	Dir string
	// MaxBytes limits the size of the file; 0 selects [defaultMaxBytes].
	MaxBytes int64
	// MaxAge is the age at which [DB.Run] drops a record. If it is not positive, age does not matter.
	MaxAge time.Duration
	// Logger may be nil.
	Logger *slog.Logger

	space func(dir string) (free, total int64) // tests replace diskSpace
}

// DB is an audit trail on disk. Its methods may be called concurrently.
type DB struct {
	o        Options
	failures rate.Sometimes
	tasks    sync.WaitGroup

	mu      sync.RWMutex
	file    *file    // nil if it cannot be opened at the moment
	known   Extent   // what the file held when it was last open
	copying *salvage // nil if no old file is being copied
	closed  bool
	damaged uint64 // see Stats
	dropped uint64
}

// Open opens the trail in a directory, or creates it. It fails only if a newer build wrote the file. A damaged file is
// replaced, and a file that cannot be opened is tried again on every write.
func Open(o Options) (*DB, error) {
	o.MaxBytes = min(cmp.Or(o.MaxBytes, defaultMaxBytes), math.MaxInt/2) // bbolt maps the whole file into memory
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler)).With("file", filepath.Join(o.Dir, FileName))
	if o.space == nil {
		o.space = diskSpace
	}
	d := &DB{o: o, failures: rate.Sometimes{Interval: time.Minute}}
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.open()
	if errors.Is(err, errFormat) {
		return nil, fmt.Errorf("%s: %w", o.Dir, err)
	}
	d.report(err)
	return d, nil
}

func (d *DB) path(name string) string { return filepath.Join(d.o.Dir, name) }

// open opens the file unless it is open, and resumes copying an old file. The caller holds mu.
func (d *DB) open() error {
	if d.closed {
		return errClosed
	}
	if d.file != nil {
		return nil
	}
	path := d.path(FileName)
	f, extent, err := openFile(path)
	if extent.Last != 0 {
		d.known = extent
	}
	if errors.Is(err, errDamaged) {
		err = cmp.Or(d.moveAside(err), fs.ErrNotExist)
	}
	if errors.Is(err, fs.ErrNotExist) {
		if err = createFile(path, d.known.lost()); err == nil {
			f, _, err = openFile(path)
		}
	}
	if d.file = f; err == nil {
		d.startSalvage()
	}
	return err
}

func (d *DB) closeFile() {
	if d.file != nil {
		d.known = d.file.extent
		d.file.close()
		d.file = nil
	}
}

// write runs a change on the open file. If the change finds damage, write replaces the file and runs it again.
func (d *DB) write(change func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.open()
	if err == nil {
		err = change()
		if errors.Is(err, errDamaged) || errors.Is(err, errConflict) {
			if err = d.replace(err); err == nil {
				err = change()
			}
		}
	}
	if err != nil && !errors.Is(err, errFull) {
		d.closeFile() // what a failed commit left behind is known only after reopening
		d.report(err)
	}
	return err
}

// read calls look with the current state. If look finds damage, read replaces the file and returns the error.
func (d *DB) read(look func(view) error) error {
	d.mu.RLock()
	f, err := d.file, errClosed
	switch {
	case f != nil:
		err = look(f.view)
	case !d.closed:
		err = look(view{extent: d.known.lost()})
	}
	d.mu.RUnlock()
	if errors.Is(err, errDamaged) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if f != nil && d.file == f {
			d.report(d.replace(err))
		}
	}
	return err
}

func (d *DB) report(err error) {
	if err != nil && !errors.Is(err, errClosed) {
		d.failures.Do(func() {
			d.o.Logger.Error("cannot write the audit trail; the node continues and refills the gap later", "error", err)
		})
	}
}

func (d *DB) extent() (e Extent) {
	_ = d.read(func(v view) error { // a closed trail is empty
		e = v.extent
		return nil
	})
	return e
}

// Last returns the newest stored record, or nil.
func (d *DB) Last() (r *core.Record) {
	_ = d.read(func(v view) (err error) { // read has dealt with damage
		r, err = v.newest()
		return err
	})
	return r
}

// Stats describes a trail for metrics.
type Stats struct {
	Extent
	// Bytes is the size of the file, and MaxBytes its limit, which is below [Options.MaxBytes] if the disk is short of space.
	Bytes, MaxBytes int64
	// Oldest is the time of the oldest stored record; it is zero if there is none.
	Oldest time.Time
	// Damaged counts the files that were moved aside since [Open].
	Damaged uint64
	// DroppedForSpace counts the records that were dropped since [Open] because the disk was short of space.
	DroppedForSpace uint64
}

// Stats returns the current figures.
func (d *DB) Stats() (s Stats) {
	_ = d.read(func(v view) error { // read has dealt with damage
		s = Stats{Extent: v.extent, MaxBytes: d.limit(), Damaged: d.damaged, DroppedForSpace: d.dropped}
		if d.file != nil {
			s.Bytes = d.file.size()
		}
		ns, err := v.oldestWallNs()
		if ns != 0 {
			s.Oldest = time.Unix(0, ns)
		}
		return err
	})
	return s
}

// Close closes the file. If an old file is being copied, the next [Open] continues with it.
func (d *DB) Close() error {
	d.mu.Lock()
	d.closed = true
	d.stopSalvage()
	d.closeFile()
	d.mu.Unlock()
	d.tasks.Wait()
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
