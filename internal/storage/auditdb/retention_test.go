package auditdb

import (
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
)

func directorySize(dir string) (size int64) {
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

// newestOnly checks that the trail holds at least the newest n of all records, has dropped the first, and has no gap.
func newestOnly(t *testing.T, d *DB, total, n int) {
	t.Helper()
	all := chain(t, total)
	records := stored(t, d, all)
	if len(records) < n || len(records) == total || d.Stats().Missing() != 0 || d.Stats().Damaged != 0 {
		t.Fatalf("the trail has records %s of %d: %+v", ranges(records), total, d.Stats())
	}
	sameRecords(t, records, all[total-len(records):])
}

func TestTheFileStaysWithinItsSizeLimit(t *testing.T) {
	total := 30_000
	if !testing.Short() {
		total = 100_000
	}
	for _, batch := range []int{170, total} {
		d := openDB(t, Options{MaxBytes: 1 << 20})
		for piece := range slices.Chunk(chain(t, total), batch) {
			must(t, d.Append(piece))
			if size := directorySize(d.o.Dir); size > d.o.MaxBytes {
				t.Fatalf("the file has %d bytes at record %d", size, piece[0].Seq)
			}
		}
		newestOnly(t, reopen(t, d), total, 4000)
		if n := d.Stats().DroppedForSpace; n != 0 {
			t.Errorf("%d records count as dropped for lack of disk space", n)
		}
	}
}

// Dropping a block makes bbolt copy its neighbours, which needs adjacent free pages that a full file may lack.
func TestDroppingRecordsDoesNotGrowAFullFile(t *testing.T) {
	for name, drop := range map[string]func(d *DB, oldest *core.Record) (bool, error){
		"for space": func(d *DB, _ *core.Record) (bool, error) { return d.evict(1, d.o.MaxBytes) },
		"for age":   func(d *DB, oldest *core.Record) (bool, error) { return d.expire(oldest.WallNs + 1) },
	} {
		t.Run(name, func(t *testing.T) {
			for total := 5000; total <= 6000; total += 500 {
				d, all := openDB(t, Options{}), chain(t, total)
				for piece := range slices.Chunk(all, 170) {
					must(t, d.Append(piece))
				}
				d.o.MaxBytes = directorySize(d.o.Dir)
				for i := range 3 {
					_, err := drop(d, all[d.file.extent.First-1])
					must(t, err)
					if size := directorySize(d.o.Dir); size > d.o.MaxBytes {
						t.Fatalf("drop %d of %d records grew the file from %d to %d bytes", i, total, d.o.MaxBytes, size)
					}
				}
				newestOnly(t, d, total, total/3)
			}
		})
	}
}

func TestALowerLimitShrinksTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDB(t, Options{})
		must(t, d.Append(chain(t, 30_000)))
		d.o.MaxBytes = 1 << 20
		d = reopen(t, d)
		maintain(t, d, nil)(3 * tick)
		if size := directorySize(d.o.Dir); size > d.o.MaxBytes {
			t.Errorf("the directory has %d bytes", size)
		}
		newestOnly(t, d, 30_000, 4000)
	})
}

func TestOldRecordsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, peer := chain(t, 3000), openDB(t, Options{})
		d := openDB(t, Options{MaxAge: 10 * time.Second})
		must(t, d.Append(all))
		must(t, peer.Append(all))
		run := maintain(t, d, all, peerOf(peer)) // neither the registry nor the peer may bring expired records back
		run(tick + expireEvery + 5*tick)
		records, cutoff := stored(t, d, all), epoch.Add(tick+expireEvery-d.o.MaxAge)
		if first := records[0]; first.WallNs != cutoff.UnixNano() || all[first.Seq-2].WallNs >= first.WallNs || !d.Stats().Oldest.Equal(cutoff) {
			t.Errorf("the trail begins with %v, want the first record of %v", first, cutoff)
		}
		run(4 * time.Minute)
		sameRecords(t, stored(t, d, all), all[len(all)-1:])
	})
}

// smallDisk simulates a disk of 16 MiB, whose reserve is 2 MiB, on which other files take others bytes.
func smallDisk(others *atomic.Int64) func(string) (int64, int64) {
	return func(dir string) (free, total int64) { return max(0, 16<<20-others.Load()-directorySize(dir)), 16 << 20 }
}

func TestTheFileLeavesAReserveOnTheDisk(t *testing.T) {
	var others atomic.Int64
	others.Store(13 << 20)
	d := openDB(t, Options{space: smallDisk(&others)})
	for piece := range slices.Chunk(chain(t, 30_000), 1000) {
		must(t, d.Append(piece))
	}
	newestOnly(t, d, 30_000, 4000)
	if s := d.Stats(); s.Bytes > 1<<20 || s.MaxBytes != 1<<20 || s.DroppedForSpace != s.First-1 {
		t.Errorf("got %+v", s)
	}
}

func TestAFullDiskCostsOldRecordsUntilThereIsRoomAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var others atomic.Int64
		all, d, peer := chain(t, 30_000), openDB(t, Options{space: smallDisk(&others)}), openDB(t, Options{})
		must(t, d.Append(all))
		must(t, peer.Append(all))
		run, size := maintain(t, d, nil, peerOf(peer)), d.Stats().Bytes
		others.Store(16<<20 - size)
		run(5 * tick)
		newestOnly(t, d, 30_000, 4000)
		if s := d.Stats(); s.Bytes > size/2 || s.DroppedForSpace == 0 {
			t.Errorf("the file had %d bytes: %+v", size, s)
		}
		others.Store(0)
		run(2 * tick)
		sameRecords(t, stored(t, d, all), all)
	})
}

func TestADamagedFileIsKeptUnlessItsSpaceIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var others atomic.Int64
		others.Store(12 << 20)
		all, d := chain(t, 12_000), openDB(t, Options{space: smallDisk(&others)})
		must(t, os.WriteFile(d.path(damagedName), make([]byte, 1<<20), fileMode))
		run := maintain(t, d, nil)
		must(t, d.Append(all[:1000]))
		if run(tick); !exists(d.path(damagedName)) {
			t.Fatal("the damaged file was deleted at once")
		}
		for piece := range slices.Chunk(all, 250) {
			must(t, d.Append(piece))
			run(tick)
		}
		sameRecords(t, stored(t, d, all), all)
	})
}

func TestShedDeletesTheDamagedFileFirstAndEnds(t *testing.T) {
	d := openDB(t, Options{})
	must(t, d.Append(chain(t, 30_000)))
	must(t, os.WriteFile(d.path(damagedName), []byte("old"), fileMode))
	if !d.Shed() || exists(d.path(damagedName)) || d.Stats().First != 1 {
		t.Fatalf("the first call left %+v", d.Stats())
	}
	for size := d.Stats().Bytes; d.Shed(); size = d.Stats().Bytes {
		if now := d.Stats().Bytes; now >= size {
			t.Fatalf("the file went from %d to %d bytes", size, now)
		}
	}
	newestOnly(t, reopen(t, d), 30_000, 256)
}

func TestDiskSpaceIsKnown(t *testing.T) {
	if free, total := diskSpace(t.TempDir()); free <= 0 || free > total {
		t.Errorf("%d of %d bytes are free", free, total)
	}
}
