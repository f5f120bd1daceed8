package auditdb

import (
	"errors"
	"os"
	"path/filepath"
	"sort"

	"github.com/omnirelay/leadership/core"
)

// readAttempts bounds how often a read is repeated because the node committed meanwhile.
const readAttempts = 100

// Reader reads a trail that another process may be writing. It takes no lock and changes nothing. It must not be used
// concurrently.
type Reader struct{ files []*readOnly }

type readOnly struct {
	handle *os.File
	swept  *sweep // nil until damage is found
}

// OpenReader opens the trail in a directory. A file that cannot be opened counts as empty.
func OpenReader(dir string) *Reader {
	r := &Reader{}
	for _, name := range []string{FileName, oldName} { // in this order, a repair that starts or ends now hides nothing
		if handle, err := os.Open(filepath.Join(dir, name)); err == nil {
			r.files = append(r.files, &readOnly{handle: handle})
		}
	}
	return r
}

// Records returns up to limit consecutive records, starting with the first intact record above after. It returns none
// only at the end of the trail. It fails only if a newer build wrote the file.
func (r *Reader) Records(after uint64, limit int) (records []*core.Record, err error) {
	for _, f := range r.files {
		run, err := f.records(after, limit)
		if err != nil {
			return nil, err
		}
		records = earlier(records, run)
	}
	return records[:max(0, min(len(records), limit))], nil
}

// earlier returns the run that starts first.
func earlier(a, b []*core.Record) []*core.Record {
	if len(b) > 0 && (len(a) == 0 || b[0].Seq < a[0].Seq) {
		return b
	}
	return a
}

func above(run []*core.Record, after uint64) []*core.Record {
	return run[sort.Search(len(run), func(i int) bool { return run[i].Seq > after }):]
}

func (f *readOnly) records(after uint64, limit int) (run []*core.Record, err error) {
	for attempt := 1; f.swept == nil; attempt++ {
		v, err := readView(f.handle)
		if err == nil {
			run, err = v.run(after, limit)
		}
		if err == nil || errors.Is(err, errFormat) {
			return run, err
		}
		// bbolt reuses pages after later commits, which looks like damage.
		if now, _ := readTree(f.handle); now.transaction == v.transaction || attempt == readAttempts {
			f.swept = new(sweepFile(f.handle, v.extent.First))
		}
	}
	run = nil
	blocks := f.swept.blocks
	for _, l := range blocks[sort.Search(len(blocks), func(i int) bool { return blocks[i].first+blockRecords > after+1 }):] {
		if len(run) > 0 && l.first >= run[0].Seq {
			break
		}
		for _, intact := range f.swept.runs(l) {
			run = earlier(run, above(intact, after))
		}
	}
	return run, nil
}

// run returns the consecutive records that follow after, up to the end of the block that reaches limit.
func (v view) run(after uint64, limit int) (run []*core.Record, err error) {
	if after >= v.extent.Last {
		return nil, nil
	}
	err = v.summaries(after+1, false, func(s summary) error {
		if n := len(run); n >= limit || n > 0 && run[n-1].Seq+1 != s.first {
			return errStop
		}
		records, err := v.records(s)
		run = append(run, above(records, after)...)
		return err
	})
	return run, err
}

// Close closes the files.
func (r *Reader) Close() (err error) {
	for _, f := range r.files {
		err = errors.Join(err, f.handle.Close())
	}
	return err
}
