package auditdb

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// salvageBatch is how many records are copied from an old file at a time.
const salvageBatch = 4096

// errOversized is the reason for replacing an intact file that is larger than its limit.
var errOversized = errors.New("the file is larger than audit.maxSize")

// salvage is a running copy of the intact records of an old file.
type salvage struct {
	from   *os.File
	intact bool          // the old file is not worth keeping afterwards
	done   chan struct{} // closed when the copy has ended
}

// replace moves the file aside and opens an empty one. The caller holds mu.
func (d *DB) replace(cause error) error {
	d.closeFile()
	if err := cmp.Or(d.moveAside(cause), d.open()); err != nil {
		return err
	}
	if d.copying != nil {
		d.copying.intact = errors.Is(cause, errOversized)
	}
	return nil
}

// moveAside renames the closed file.
func (d *DB) moveAside(cause error) error {
	d.stopSalvage()
	if errors.Is(cause, errOversized) {
		d.o.Logger.Info("shrinking the audit trail", "cause", cause)
	} else {
		d.damaged++
		d.o.Logger.Error("moving the audit trail aside; the node continues and refills it", "cause", cause)
	}
	_ = os.Remove(d.path(damagedName)) // the new file may need the space
	to := oldName
	switch {
	case errors.Is(cause, errConflict):
		_ = os.Remove(d.path(oldName)) // if there is one, it is from the same history
		to, d.known = damagedName, Extent{}
	case exists(d.path(oldName)): // an unfinished copy: the old file has more records
		to = damagedName
	}
	if err := d.rename(FileName, to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// rename also sets the file's time, from which keepDamaged counts.
func (d *DB) rename(from, to string) error {
	_ = os.Chtimes(d.path(from), time.Time{}, time.Now()) // at worst the file is deleted earlier
	return os.Rename(d.path(from), d.path(to))
}

// startSalvage starts to copy the old file, if there is one. The caller holds mu.
func (d *DB) startSalvage() {
	if d.copying != nil {
		return
	}
	from, err := os.Open(d.path(oldName))
	if err != nil {
		return
	}
	s, first := &salvage{from: from, done: make(chan struct{})}, uint64(0)
	if v, err := readView(from); err == nil { // blocks before the start of its trail were dropped on purpose
		first = v.extent.First
	}
	d.copying = s
	d.tasks.Go(func() {
		defer close(s.done)
		d.finishSalvage(s, d.copyRecords(s, sweepFile(from, first)))
	})
}

// stopSalvage ends the copy and leaves the old file in place. The caller holds mu.
func (d *DB) stopSalvage() {
	if d.copying != nil {
		_ = d.copying.from.Close()
		d.copying = nil
	}
}

// copyRecords copies the newest records first, so that the oldest are left out if space is short.
func (d *DB) copyRecords(s *salvage, found sweep) error {
	var batch []*core.Record
	flush := func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.copying != s {
			return errClosed
		}
		if err := d.open(); err != nil || len(batch) == 0 {
			return err
		}
		return d.insert(batch, false)
	}
	for _, l := range slices.Backward(found.blocks) {
		for _, run := range slices.Backward(found.runs(l)) {
			if n := len(batch); n >= salvageBatch || n > 0 && !follows(run[len(run)-1], batch[0]) {
				if err := flush(); err != nil {
					return err
				}
				batch = nil
			}
			batch = append(run, batch...)
		}
	}
	return flush()
}

func (d *DB) finishSalvage(s *salvage, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copying != s {
		return
	}
	d.stopSalvage()
	if d.file == nil || err != nil && !errors.Is(err, errConflict) && !errors.Is(err, errFull) {
		d.closeFile() // the next write opens it and starts the copy again
		d.report(err)
		return
	}
	if s.intact {
		d.report(os.Remove(d.path(oldName)))
	} else {
		d.report(d.rename(oldName, damagedName))
	}
	e := d.file.extent
	d.o.Logger.Info("copied the intact audit records to a new file", "first", e.First, "last", e.Last, "missing", e.Missing())
}
