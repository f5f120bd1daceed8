package auditdb

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/omnirelay/leadership/internal/system/disk"
)

const (
	fileMode = 0o600
	// growBytes is the step in which the file grows.
	growBytes = 32 << 10
)

// file is the open audit.db. It checks every page before bbolt reads it.
type file struct {
	view
	used   int64 // bytes in pages that are not free
	handle *os.File
	bolt   *bolt.DB // nil if a panic left it locked
}

// change is one transaction.
type change struct {
	remove []uint64 // ascending keys
	put    []block  // ascending
	extent Extent   // afterwards
	limit  int64    // the file must not grow beyond this size; 0 allows any size
}

// guarded turns a panic or a memory fault in bbolt into an error. The checks before each call leave only damage that
// happens during the call.
func guarded(call func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = damagef("bbolt: %v", cause)
		}
	}()
	return call()
}

// createFile creates an empty file with the given extent. The file gets its name only when it is complete.
func createFile(path string, extent Extent) error {
	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bolt.Open(fresh, fileMode, &bolt.Options{PageSize: pageSize})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		for _, name := range []string{blocksBucket, indexBucket, headerBucket} {
			if _, err := tx.CreateBucket([]byte(name)); err != nil {
				return err
			}
		}
		return change{extent: extent}.apply(tx)
	})
	if err = cmp.Or(err, db.Close()); err != nil {
		return err
	}
	return cmp.Or(os.Rename(fresh, path), disk.SyncFolder(filepath.Dir(path)))
}

// openFile opens an existing file. With an error it returns the extent, if that could be read.
func openFile(path string) (*file, Extent, error) {
	handle, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, Extent{}, err
	}
	f := &file{handle: handle}
	if err = f.refresh(); err == nil {
		err = guarded(func() (err error) {
			f.bolt, err = bolt.Open(path, fileMode, &bolt.Options{
				Timeout: time.Millisecond, PageSize: pageSize, NoStatistics: true,
				OpenFile: func(string, int, fs.FileMode) (*os.File, error) { return handle, nil },
			})
			return err
		})
	}
	if err != nil {
		_ = handle.Close() // bbolt may have closed it
		return nil, f.extent, err
	}
	f.bolt.AllocSize = growBytes
	return f, f.extent, nil
}

// refresh reads the newest state of the file.
func (f *file) refresh() error {
	v, err := readView(f.handle)
	if err != nil {
		return err
	}
	if f.view = v; f.size() < int64(v.pages)*pageSize {
		return damagef("it ends before page %d", v.pages-1)
	}
	f.used, err = v.usedBytes()
	return err
}

// check verifies the pages that every transaction reads, and that they are those which the last one wrote.
func (f *file) check() error {
	now := file{handle: f.handle}
	err := now.refresh()
	if errors.Is(err, errFormat) || err == nil && now.transaction != f.transaction {
		err = damagef("it no longer holds transaction %d", f.transaction)
	}
	return err
}

func (f *file) size() int64 {
	info, err := f.handle.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// commit makes a change durable.
func (f *file) commit(c change) error {
	err := f.check()
	for _, bucket := range []string{blocksBucket, indexBucket} {
		if n := len(c.remove); n > 0 && err == nil {
			err = f.checkRange(bucket, keyOf(c.remove[0]), keyOf(c.remove[n-1]), true)
		}
		if n := len(c.put); n > 0 && err == nil {
			err = f.checkRange(bucket, keyOf(c.put[0].first), keyOf(c.put[n-1].first), false)
		}
	}
	if err != nil {
		return err
	}
	db := f.bolt
	db.MaxSize = int(c.limit)
	err = guarded(func() error {
		f.bolt = nil
		tx, err := db.Begin(true)
		if err == nil {
			if err = guarded(func() error { return c.apply(tx) }); err == nil {
				err = guarded(tx.Commit)
			}
			_ = tx.Rollback() // it releases bbolt's lock unless Commit has done so
		}
		f.bolt = db
		return err
	})
	if err != nil {
		return err
	}
	return f.refresh()
}

func (c change) apply(tx *bolt.Tx) error {
	blocks, index := tx.Bucket([]byte(blocksBucket)), tx.Bucket([]byte(indexBucket))
	index.FillPercent = 1 // keys are added at the ends
	for _, seq := range c.remove {
		if err := cmp.Or(blocks.Delete(keyOf(seq)), index.Delete(keyOf(seq))); err != nil {
			return damagef("%w", err)
		}
	}
	for _, b := range c.put {
		key := keyOf(b.first)
		if err := cmp.Or(blocks.Put(key, seal(key, b.body)), index.Put(key, seal(key, b.encode()))); err != nil {
			return damagef("%w", err)
		}
	}
	key := []byte(headerKey)
	if err := tx.Bucket([]byte(headerBucket)).Put(key, seal(key, encodeHeader(c.extent))); err != nil {
		return damagef("%w", err)
	}
	return nil
}

// close ignores errors, because every commit was synced.
func (f *file) close() {
	if f.bolt == nil || guarded(f.bolt.Close) != nil {
		_ = f.handle.Close()
	}
}
