package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
	"github.com/omnirelay/leadership/internal/system/disk"
)

// errClosed is what a log returns once Close was called.
var errClosed = errors.New("the log is closed")

// errShut is wrapped by everything a log returns after its first storage error.
var errShut = errors.New("the log accepts no writes after a storage error; fix the cause and restart the node")

// Options says which log to open.
type Options struct {
	Dir       string // the data directory; created when missing
	ClusterID string
	NodeID    core.NodeID
	// Store names where the registry is kept. Empty or raft: in this log. A directory of one store is refused
	// for another.
	Store string
	// AuditMaxBytes limits the size of the audit trail, and AuditMaxAge the age of its records. Zero selects the
	// default size and no age limit.
	AuditMaxBytes int64
	AuditMaxAge   time.Duration
	// Logger receives truncations, repairs and migrations. Nil means [slog.Default].
	Logger *slog.Logger
}

const storeRaft = "raft"

func (o Options) store() string  { return cmp.Or(o.Store, storeRaft) }
func (o Options) folder() string { return filepath.Join(o.Dir, folderName) }

// Log is an open log. Its methods may be called from several goroutines.
type Log struct {
	folder string
	lock   *lock
	logger *slog.Logger
	trail  *auditdb.DB // nil: the log holds a mark
	shed   shedder

	// Entries wait for neither mu nor what is in the backlog.
	wal       *wal // nil: the log holds a mark
	backlog   backlog
	termLimit atomic.Uint64 // of the durable state

	errMu sync.Mutex
	err   error // the first storage error, or errClosed

	mu       sync.Mutex
	state    state // as it is in files, unless there is an error
	files    stateFiles
	trailErr error // the first failure to write the audit trail
}

var _ log.Disk = (*Log)(nil)

// Open opens the log in a data directory, or makes a new one in a directory that never held one, and
// returns what it holds. It verifies everything but the audit trail. A damaged raft log is cut back to its
// readable part, and [log.Boot.Damage] reports that. A directory that cannot be used safely is left as
// it is, and the error says what to do.
func Open(o Options) (*Log, log.Boot, error) {
	if err := refuseFormat1(o.Dir); err != nil { // before the lock file is created
		return nil, log.Boot{}, err
	}
	lock, err := takeLock(o.Dir)
	if err != nil {
		return nil, log.Boot{}, err
	}
	l := &Log{folder: o.folder(), lock: lock, logger: cmp.Or(o.Logger, slog.Default())}
	boot, err := l.open(o)
	if err != nil {
		_ = l.release() // what closing says beside err would only hide it
		return nil, log.Boot{}, explain(o, err)
	}
	return l, boot, nil
}

func (l *Log) open(o Options) (log.Boot, error) {
	if err := findFolder(o, l.lock.owner() != ""); err != nil {
		return log.Boot{}, err
	}
	f, err := readFolder(o)
	if err != nil {
		return log.Boot{}, err
	}
	if f.damage != nil && f.copies.byOldRelease {
		return log.Boot{}, f.damage // that release keeps no term limit
	}
	if f.boot.Jump, err = AskedJump(o.Dir); err != nil {
		return log.Boot{}, err
	}
	f.boot.Verdict = readVerdict(o.Dir)
	l.state, l.wal = f.state, f.wal
	l.state.Node = uint64(o.NodeID)
	l.files = stateFiles{folder: l.folder, copyFirst: f.copies.copyFirst}
	if l.wal != nil {
		if err := l.openTrail(o); err != nil {
			return log.Boot{}, err
		}
	}
	if err := l.resume(&f); err != nil {
		return log.Boot{}, unusable(l.folder, err)
	}
	if l.wal != nil {
		f.boot.LastRecord = l.trail.Last()
	}
	return f.boot, nil
}

// resume makes durable what was read, which a process that was killed may have written and not synced, and
// removes what that one left behind.
func (l *Log) resume(f *found) error {
	if err := disk.SyncFolder(filepath.Dir(l.folder)); err != nil {
		return err
	}
	if l.wal != nil {
		if err := l.resumeWAL(f); err != nil {
			return err
		}
	}
	if l.state.isFormat2() {
		l.leaveFormat2()
	}
	if err := l.writeState(); err != nil {
		return err
	}
	if f.copies.damage != nil {
		l.logger.Warn("rewrote a damaged copy of the state from the other copy; nothing was lost", "path", l.folder, "damage", f.copies.damage)
	}
	if f.damage != nil {
		l.keepDamagedFiles(f)
	}
	if l.wal != nil {
		if err := l.copyAuditFile(); err != nil {
			return err
		}
		if err := l.startHeaders(); err != nil {
			return err
		}
	}
	return cmp.Or(l.tidy(math.MaxUint64), l.lock.sign())
}

func (l *Log) resumeWAL(f *found) error {
	w := l.wal
	if f.damage != nil {
		if err := l.replaceWAL(f); err != nil {
			return err
		}
	} else if w.torn > 0 {
		l.logger.Warn("truncating an interrupted write at the end of the write-ahead log",
			"path", w.path(w.last().first), "offset", w.size, "bytes", w.torn)
	}
	l.state.LastSegment = w.last().first // a checkpoint may have begun it
	return cmp.Or(w.resume(), disk.SyncFolder(l.folder))
}

// LastSession is the session that SetSession noted last; 0: none, or its process may
// live. Right after Open it is the session of an earlier process, which is dead: this one
// holds its lock. Where the directory came from another machine, or is a copy, that lock
// was another, and proves nothing.
func (l *Log) LastSession() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lock.name == 0 || l.state.SessionLock != l.lock.name {
		return 0
	}
	return l.state.Session
}

// SetSession makes the id of this process's session durable, so that the next
// process can name the session it replaces. Call it before the session is used.
func (l *Log) SetSession(id uint64) error {
	return l.update("note the session", func() error {
		l.state.Session, l.state.SessionLock = id, l.lock.name
		return nil
	})
}

// failed returns the error that shut the log; nil: it is open.
func (l *Log) failed() error {
	l.errMu.Lock()
	defer l.errMu.Unlock()
	return l.err
}

// shut latches the log on its first error and returns that error as the caller
// sees it; every later call returns it again, wrapped.
func (l *Log) shut(doing string, err error) error {
	hint := ""
	if noRoom(err) {
		hint = " (free disk space, then restart the node; acknowledged writes are kept)"
	}
	first := fmt.Errorf("%s: %s: %w%s", l.folder, doing, err, hint)
	l.errMu.Lock()
	defer l.errMu.Unlock()
	if l.err == nil {
		l.err = fmt.Errorf("%w: %w", errShut, first)
	}
	return first
}

// Close writes what waits and gives the data directory free. It fails if anything could not be written, now or
// before. Later calls of any other method return an error.
func (l *Log) Close() error {
	err := l.flush()
	l.errMu.Lock()
	cause := l.err
	l.err = errClosed
	l.errMu.Unlock()
	if errors.Is(cause, errClosed) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(err, l.trailErr, l.release())
}

// release closes what is open, the lock last.
func (l *Log) release() (err error) {
	if l.wal != nil {
		err = l.wal.close()
	}
	if l.trail != nil {
		err = errors.Join(err, l.trail.Close())
	}
	return errors.Join(err, l.files.close(), l.lock.release())
}
