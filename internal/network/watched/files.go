// Package watched reloads the content of files and of https URLs. While the
// content is unavailable or invalid, the last valid content stays active.
package watched

import (
	"cmp"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

// Files is what was read from files. They are looked at before each use, and read again when one
// has changed. Safe for concurrent use.
type Files[T any] struct {
	what   string
	paths  []string
	read   func() (T, error)
	logger *slog.Logger

	mu      sync.Mutex
	seen    []os.FileInfo // when they were read last, good or bad; nil: a missing one
	again   time.Time     // when to read them once more; zero: when one has changed
	problem error         // of the last reading; logged once
	content T
}

// Open reads the files, and fails when they cannot be used now. what names them in the log, like
// "the keys"; a nil logger is silent.
func Open[T any](what string, logger *slog.Logger, read func() (T, error), paths ...string) (*Files[T], error) {
	f := &Files[T]{what: what, paths: paths, read: read, logger: cmp.Or(logger, silent)}
	f.note(f.look())
	var err error
	f.content, err = read()
	return f, err
}

var silent = slog.New(slog.DiscardHandler)

// tick is how far apart two changes may be and still leave a file with the same time.
const tick = 2 * time.Second

// note remembers what is read now. A change in the same tick of the file system's clock could not
// be told from it, so young files are read once more.
func (f *Files[T]) note(seen []os.FileInfo) {
	f.seen, f.again = seen, time.Time{}
	now := time.Now()
	for _, info := range seen {
		if info != nil && now.Sub(info.ModTime()) < tick {
			f.again = now.Add(tick)
		}
	}
}

func (f *Files[T]) look() []os.FileInfo {
	seen := make([]os.FileInfo, len(f.paths))
	for i, path := range f.paths {
		seen[i], _ = os.Stat(path) // that a file is missing is read's to say
	}
	return seen
}

// Get returns what is in force.
func (f *Files[T]) Get() T {
	f.mu.Lock()
	defer f.mu.Unlock()
	seen := f.look()
	changed := !slices.EqualFunc(seen, f.seen, same)
	if !changed && (f.again.IsZero() || time.Now().Before(f.again)) {
		return f.content
	}
	if f.again = (time.Time{}); changed { // one more reading is enough, even if a file is dated in the future
		f.note(seen)
	}
	content, err := f.read()
	if err != nil {
		if f.problem == nil || err.Error() != f.problem.Error() {
			f.logger.Warn(f.what+" cannot be read again; the last good ones stay in force", "error", err)
		}
		f.problem, f.again = err, time.Now().Add(tick) // it may pass without a change, like too many open files
		return f.content
	}
	if changed || f.problem != nil {
		f.logger.Info(f.what+" were read again", "files", f.paths)
	}
	f.content, f.problem = content, nil
	return content
}

// Err returns why the files' current content is not in use, or nil if it is.
func (f *Files[T]) Err() error {
	f.Get()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.problem
}

// same compares the files themselves too: two replacements may share a tick of the clock.
func same(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && a.Mode() == b.Mode()
}
