// Package raftlog is the durable log of one replica, in a data directory that one process
// holds at a time: raft's hard state and entries in a write-ahead log, snapshot and audit trail
// in a bbolt file. Of a replica whose registry lies in an external store it holds the mark of
// what that replica saw there, and nothing else.
//
// It believes nothing it reads back. Every value carries a checksum, the state
// holds the extent of everything else, the pages are walked before bbolt maps
// them, and a panic of bbolt is an error. What does not add up is refused with a
// Refusal; nothing is repaired by guessing. It cannot notice that the newest write is gone, nor
// an older copy of a whole data directory, sound in itself: never restore one for a
// voter, and of all voters only with a jump (AskJump).
package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// MaxRecordsRead bounds what one call of Records returns.
const MaxRecordsRead = 1_000

// Options says which log to open.
type Options struct {
	Dir       string // the data directory; created when missing
	ClusterID string
	NodeID    core.NodeID
	// Store names where the registry is kept, in at most 255 bytes. Empty or raft:
	// in this log. A directory of one store is refused for another.
	Store string
}

// Log is an open log. It is a log.Disk. Its methods may be called from several
// goroutines; they wait for each other.
type Log struct {
	path string
	id   identity
	lock *lock
	file *os.File
	db   *bbolt.DB

	// Entries do not wait for a transaction of the bbolt file.
	wal   wal
	trail trail

	errMu sync.Mutex
	err   error // the first storage error, or ErrClosed

	mu    sync.Mutex
	state state // what the bbolt file holds
	// prepared is the index of the snapshot whose parts Prepare has written; 0: none.
	prepared uint64
}

var _ log.Disk = (*Log)(nil)

// Open opens the log in a data directory, or makes a new one in a directory that
// never held one, and returns what it holds. It reads and verifies all of it. A
// directory it cannot vouch for is left as it is; the error is then a *Refusal.
func Open(o Options) (*Log, log.Boot, error) {
	lock, err := takeLock(o.Dir)
	if err != nil {
		return nil, log.Boot{}, err
	}
	l := &Log{path: filepath.Join(o.Dir, fileName), lock: lock, id: identity{node: o.NodeID, cluster: o.ClusterID, store: cmp.Or(o.Store, storeRaft)}}
	boot, err := l.open(o.Dir)
	if err == nil {
		return l, boot, nil
	}
	_ = l.release(err) // what closing says beside err would only hide it
	if r, ok := errors.AsType[*Refusal](err); ok && r.Reason == ReasonDamaged && l.id.store != storeRaft {
		r.Remedy = markRemedy
	}
	return nil, log.Boot{}, err
}

func (l *Log) open(dir string) (boot log.Boot, err error) {
	if err := l.findFile(); err != nil {
		return boot, err
	}
	if l.db, l.file, err = openFile(l.path); err != nil {
		return boot, l.openRefusal(dir, err)
	}
	if boot, err = l.load(); err != nil {
		return boot, err
	}
	if l.wal.file != nil && l.wal.last().first != l.state.lastSeg { // a checkpoint had begun it when the process died
		if err := l.update("name the last segment", func(s *step) error { s.lastSeg = l.wal.last().first; return syncDirectory(l.wal.dir) }); err != nil {
			return boot, err
		}
	}
	if boot.Jump, err = AskedJump(dir); err != nil {
		return boot, err
	}
	return boot, l.lock.sign()
}

func (l *Log) openRefusal(dir string, err error) error {
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return inUse(dir, "")
	case errors.As(err, new(syscall.Errno)): // nothing is said about the content
		return unusable(l.path, err)
	}
	return damaged(l.path, "bbolt cannot open it", err)
}

// LastSession is the session that SetSession noted last; 0: none, or its process may
// live. Right after Open it is the session of an earlier process, which is dead: this one
// holds its lock. Where the directory came from another machine, or is a copy, that lock
// was another, and proves nothing.
func (l *Log) LastSession() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lock.name == 0 || l.state.sessionLock != l.lock.name {
		return 0
	}
	return l.state.session
}

// SetSession makes the id of this process's session durable, so that the next
// process can name the session it replaces. Call it before the session is used.
func (l *Log) SetSession(id uint64) error {
	return l.update("note the session", func(s *step) error {
		s.session, s.sessionLock = id, l.lock.name
		return nil
	})
}

// update runs one transaction: fn's changes and the state become durable
// together, or the log is shut. After a failed sync of the meta page bbolt shows
// the failed transaction as committed, and later ones succeed on top of it: so
// nothing is written or read any more after the first error.
func (l *Log) update(doing string, fn func(*step) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failed(); err != nil {
		return err
	}
	next := &step{state: l.state, log: l}
	waiting := l.trail.take()
	next.setHardState(l.wal.hardState())
	err := transact(l.db.Update, func(tx *bbolt.Tx) error {
		next.tx = tx
		if err := next.audit(waiting.records, waiting.to); err != nil {
			return err
		}
		if err := next.checkpoint(waiting.checkpoint); err != nil {
			return err
		}
		if err := fn(next); err != nil {
			return err
		}
		return put(tx, metaBucket, stateKey, next.encode())
	})
	if err == nil && next.lastSeg != l.state.lastSeg {
		err = l.wal.tidy()
	}
	if err != nil {
		return l.shut(doing, err)
	}
	l.state = next.state
	return nil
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
		hint = " (make room, then restart the node: what was acknowledged is kept)"
	}
	first := fmt.Errorf("%s: %s: %w%s", l.path, doing, err, hint)
	l.errMu.Lock()
	defer l.errMu.Unlock()
	if l.err == nil {
		l.err = fmt.Errorf("%w: %w", ErrShut, first)
	}
	return first
}

// Close gives the data directory free. Later calls of any method return ErrClosed.
func (l *Log) Close() error {
	l.flush()
	l.errMu.Lock()
	cause := l.err
	l.err = ErrClosed
	l.errMu.Unlock()
	if errors.Is(cause, ErrClosed) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.release(cause)
}

// release closes the file and the lock. After a panic bbolt may hold locks of its
// own for ever: then only the file is closed, and its map stays until the process
// ends.
func (l *Log) release(cause error) error {
	var gaveUp *panicError
	var err error
	switch {
	case l.db == nil:
	case errors.As(cause, &gaveUp):
		err = l.file.Close()
	default:
		err = l.db.Close()
	}
	return errors.Join(err, l.wal.close(), l.lock.release())
}
