package auditdb

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	bolt "go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testseed"
)

// Records arrive in overlapping pieces and in any order, and every query must agree with a scan of those that arrived.
func TestQueriesAgreeWithAScan(t *testing.T) {
	random, all, d := testseed.Rand(t), chain(t, 5000), openDB(t, Options{})
	have := make([]bool, len(all)+1)
	for round := range 30 {
		start := random.IntN(len(all))
		piece := all[start:min(len(all), start+1+random.IntN(600))]
		must(t, d.Append(piece))
		for _, r := range piece {
			have[r.Seq] = true
		}
		if round%10 == 9 {
			d = reopen(t, d)
		}
		want := slices.DeleteFunc(slices.Clone(all), func(r *core.Record) bool { return !have[r.Seq] })
		if round%5 == 0 {
			sameRecords(t, stored(t, d, all), want)
			sameRecords(t, readAll(t, d.o.Dir), want)
		}
		if last := d.Last(); !proto.Equal(last, want[len(want)-1]) {
			t.Fatalf("the last record is %v", last)
		}
		for range 6 {
			q, like := everything(), want[random.IntN(len(want))]
			q.Limit, q.Descending = 50+random.IntN(1000), random.IntN(2) == 0
			for _, narrow := range []func(){
				func() { q.Scope, q.Limit = like.Scope, 1+random.IntN(200) }, func() { q.Member = like.MemberId }, func() { q.CorrelationID = like.CorrelationId },
				func() { q.Scope = "billing/*" }, func() { q.Member, q.Process = like.MemberId, core.ProcessOf(like) },
				func() { q.After = like.Seq - uint64(random.IntN(2)) }, func() { q.Before = like.Seq + uint64(random.IntN(2)) },
				func() { q.SinceNs = like.WallNs + int64(random.IntN(2)) }, func() { q.UntilNs = like.WallNs + int64(random.IntN(2)) },
			} {
				if random.IntN(4) == 0 {
					narrow()
				}
			}
			matches := slices.DeleteFunc(slices.Clone(want), func(r *core.Record) bool { return !q.Matches(r) })
			if q.Descending {
				slices.Reverse(matches)
			}
			sameRecords(t, search(t, d, q), matches)
		}
	}
	if s := d.Stats(); s.Damaged != 0 {
		t.Errorf("an intact file was moved aside %d times", s.Damaged)
	}
}

func TestASearchDoesBoundedWork(t *testing.T) {
	all, d := chain(t, 2*maxDecodes+20), openDB(t, Options{})
	c := change{}
	for i := 0; i < len(all); i += 2 { // many blocks of one record
		blocks := encodeBlocks(all[i : i+1])
		c.put, c.extent = append(c.put, blocks...), c.extent.with(all[i].Seq, all[i].Seq)
	}
	must(t, d.file.commit(c))
	page, err := d.Search(t.Context(), everything())
	if err != nil || len(page.Records) != maxDecodes || page.StoppedAt != 2*maxDecodes-1 {
		t.Errorf("got %d records and stopped at %d: %v", len(page.Records), page.StoppedAt, err)
	}
	q := everything()
	if q.Descending = true; len(search(t, d, q)) != len(all)/2 {
		t.Error("a continued search lacks records")
	}
	q.Scope = "no such scope"
	if page, err := d.Search(t.Context(), q); err != nil || page.StoppedAt != 0 {
		t.Errorf("the index did not spare the blocks: stopped at %d: %v", page.StoppedAt, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := d.Search(ctx, q); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled search returned %v", err)
	}
}

// countingFile counts the bytes that are read.
type countingFile struct {
	*os.File
	bytes int
}

func (c *countingFile) ReadAt(p []byte, at int64) (int, error) {
	c.bytes += len(p)
	return c.File.ReadAt(p, at)
}

func TestStartUpReadsOnlyTheEndOfTheTrail(t *testing.T) {
	d := openDB(t, Options{})
	must(t, d.Append(chain(t, 30_000)))
	file := &countingFile{File: d.file.handle}
	v, err := readView(file)
	must(t, err)
	if last, err := v.newest(); err != nil || last.Seq != 30_000 || int64(file.bytes) > d.file.size()/10 {
		t.Errorf("read %d of %d bytes to find record %d: %v", file.bytes, d.file.size(), last.GetSeq(), err)
	}
}

func TestAppendRefusesRecordsThatAreNotConsecutive(t *testing.T) {
	all, d := chain(t, 3), openDB(t, Options{})
	for _, bad := range [][]*core.Record{{{}}, {all[0], all[2]}, {all[0], {Seq: 2}}} {
		if d.Append(bad) == nil {
			t.Errorf("%v was accepted", bad)
		}
	}
	must(t, d.Close())
	if err := d.Append(all); !errors.Is(err, errClosed) {
		t.Errorf("a closed trail returned %v", err)
	}
}

func TestAFileOfAnotherHistoryIsMovedAside(t *testing.T) {
	ours, other := chain(t, 600), newHistory(t, 2).next(600)
	for name, records := range map[string][]*core.Record{"after": ours[400:], "before": ours[:200], "inside": ours[250:260]} {
		t.Run(name, func(t *testing.T) {
			d := openDB(t, Options{})
			must(t, d.Append(other[200:400]))
			must(t, d.Append(records))
			sameRecords(t, stored(t, reopen(t, d), ours), records)
			if !exists(d.path(damagedName)) {
				t.Error("the other file was not kept")
			}
		})
	}
}

func TestANewerFormatIsRefusedByName(t *testing.T) {
	d := openDB(t, Options{})
	must(t, d.file.bolt.Update(func(tx *bolt.Tx) error {
		return tx.Bucket([]byte(headerBucket)).Put([]byte(headerKey), seal([]byte(headerKey), []byte{format + 1}))
	}))
	must(t, d.Close())
	r := OpenReader(d.o.Dir)
	_, readErr := r.Records(0, 1)
	must(t, r.Close())
	_, openErr := Open(d.o)
	for _, err := range []error{readErr, openErr} {
		if err == nil || !strings.Contains(err.Error(), "audit.db has unknown format 2") || exists(d.path(oldName)) {
			t.Errorf("got %v", err)
		}
	}
}

func TestAFileThatCannotBeCreatedIsTriedAgain(t *testing.T) {
	all, dir := chain(t, 20), t.TempDir()+"/later"
	d := openDB(t, Options{Dir: dir})
	if d.Append(all[:10]) == nil || d.Last() != nil || len(search(t, d, everything())) != 0 {
		t.Error("records were stored without a directory")
	}
	must(t, os.Mkdir(dir, 0o700))
	must(t, d.Append(all[10:]))
	sameRecords(t, stored(t, d, all), all[10:])
}

// The writer holds bbolt's lock and keeps reusing pages.
func TestReadingBesideAWriter(t *testing.T) {
	all, d := chain(t, 6000), openDB(t, Options{})
	var written atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for piece := range slices.Chunk(all, 60) {
			if err := d.Append(piece); err != nil {
				t.Error(err)
			}
			written.Add(int64(len(piece)))
		}
	}()
	defer func() { <-done }()
	for finished := false; !finished; {
		select {
		case <-done:
			finished = true
		default:
		}
		before := int(written.Load())
		records := readAll(t, d.o.Dir)
		sameRecords(t, records, all[:max(before, len(records))])
	}
}
