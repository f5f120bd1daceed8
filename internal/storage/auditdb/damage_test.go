package auditdb

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testseed"
)

// image returns a file that holds records, and that has branch pages and free pages.
func image(t testing.TB, records []*core.Record) []byte {
	d := openDB(t, Options{})
	for piece := range slices.Chunk(records, 900) {
		must(t, d.Append(piece))
	}
	must(t, d.Close())
	data, err := os.ReadFile(d.path(FileName))
	must(t, err)
	return data
}

// survive damages a file that holds all but the last 10 records, and checks that reading and writing go on and return
// only intact records. It returns how many were lost. If running is set, the damage happens under an open DB.
func survive(t *testing.T, all []*core.Record, good, damaged []byte, running bool) (lost int) {
	dir := t.TempDir()
	path := filepath.Join(dir, FileName)
	var d *DB
	if running {
		must(t, os.WriteFile(path, good, fileMode))
		d = openDB(t, Options{Dir: dir})
	}
	must(t, os.WriteFile(path, damaged, fileMode))
	backup := readAll(t, dir)
	intact(t, backup, all)
	if !running {
		d = openDB(t, Options{Dir: dir})
	}
	must(t, d.Append(all[len(all)-10:]))
	records := stored(t, d, all)
	intact(t, records, all)
	if len(records) < 10 || d.Last().GetSeq() != uint64(len(all)) {
		t.Fatalf("the new records are missing from %s", ranges(records))
	}
	lost = max(len(all)-len(records), len(all)-10-len(backup))
	must(t, d.Append(all)) // as a refill does
	sameRecords(t, stored(t, d, all), all)
	return lost
}

// TestEveryPageDamaged zeroes each page, cuts the file there, and flips a random bit in the page and in each byte of
// its header and first element. With -short it tries a sample.
func TestEveryPageDamaged(t *testing.T) {
	random, all := testseed.Rand(t), chain(t, 2010)
	good := image(t, all[:2000])
	type damage struct {
		name    string
		apply   func(data []byte) []byte
		maxLost int
	}
	const leaf = 5 * blockRecords // what one leaf can hold
	var cases []damage
	for at := 0; at < len(good); at += pageSize {
		cases = append(cases,
			damage{fmt.Sprintf("page %d zeroed", at/pageSize), func(b []byte) []byte { clear(b[at : at+pageSize]); return b }, leaf},
			damage{fmt.Sprintf("cut at page %d", at/pageSize), func(b []byte) []byte { return b[:at] }, len(all)})
		flips := []int{random.IntN(pageSize)}
		for i := 0; i < pageHeader+elementSize && native.Uint64(good[at:]) == uint64(at/pageSize); i++ {
			flips = append(flips, i)
		}
		for _, i := range flips {
			bit := random.IntN(8)
			cases = append(cases, damage{fmt.Sprintf("bit %d of byte %d", bit, at+i), func(b []byte) []byte { b[at+i] ^= 1 << bit; return b }, leaf})
		}
	}
	if random.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] }); testing.Short() {
		cases = cases[:6]
	}
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if lost := survive(t, all, good, c.apply(slices.Clone(good)), i%2 == 0); lost > c.maxLost {
				t.Errorf("%d records were lost", lost)
			}
		})
	}
}

// Damage to bbolt's own structure costs no record. bbolt would recurse or allocate without end on some of these.
func TestADamagedTreeLosesNothing(t *testing.T) {
	all := chain(t, 2010)
	good := image(t, all[:2000])
	tr, err := readTree(bytes.NewReader(good))
	must(t, err)
	root, err := tr.node(tr.root, nil)
	must(t, err)
	branch := native.Uint64(root.entries[0].value)
	blocks, err := tr.node(branch, nil)
	if err != nil || blocks.leaf {
		t.Fatalf("the blocks have no branch page: %v", err)
	}
	for name, apply := range map[string]func(b []byte){
		"both meta pages zeroed": func(b []byte) { clear(b[:2*pageSize]) },
		"the root zeroed":        func(b []byte) { clear(b[tr.root*pageSize:][:pageSize]) },
		"a branch is its own child": func(b []byte) {
			native.PutUint64(b[int(branch)*pageSize+pageHeader+len(blocks.entries)*elementSize-8:], branch)
		},
		"a page has 4 billion overflow pages": func(b []byte) { native.PutUint32(b[branch*pageSize+12:], 1<<32-2) },
		"the free list has 2^40 entries": func(b []byte) {
			native.PutUint16(b[tr.freelist*pageSize+10:], 0xFFFF)
			native.PutUint64(b[tr.freelist*pageSize+pageHeader:], 1<<40)
		},
	} {
		t.Run(name, func(t *testing.T) {
			damaged := slices.Clone(good)
			apply(damaged)
			for _, running := range []bool{false, true} {
				if lost := survive(t, all, good, damaged, running); lost != 0 {
					t.Errorf("%d records were lost (running: %t)", lost, running)
				}
			}
		})
	}
}

func TestAFlippedBitLeavesASmallGapAndTheOldFile(t *testing.T) {
	all, dir := chain(t, 2000), t.TempDir()
	data := image(t, all)
	flipped := slices.Clone(all[99].Hash)
	flipped[0] ^= 1
	data = bytes.ReplaceAll(data, all[99].Hash, flipped)
	must(t, os.WriteFile(filepath.Join(dir, FileName), data, fileMode))
	d := openDB(t, Options{Dir: dir})
	want := slices.Concat(all[:99], all[101:]) // record 101 holds the same hash
	sameRecords(t, readAll(t, dir), want)
	sameRecords(t, stored(t, d, all), want)
	if s := d.Stats(); s.Damaged != 1 || !slices.Equal(s.Gaps, []Gap{{100, 101}}) {
		t.Errorf("got %+v", s)
	}
	if kept, err := os.ReadFile(d.path(damagedName)); err != nil || !bytes.Equal(kept, data) || exists(d.path(oldName)) {
		t.Errorf("the damaged file was not kept as it was: %v", err)
	}
}

func TestARepairContinuesAfterACrash(t *testing.T) {
	all := chain(t, 2000)
	old := image(t, all)
	for name, files := range map[string]map[string][]byte{
		"after the rename":    {oldName: old},
		"creating the file":   {oldName: old, FileName + ".new": []byte("half")},
		"during the copy":     {oldName: old, FileName: image(t, all[1500:])},
		"with further damage": {oldName: old, FileName: []byte("damaged")},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for name, data := range files {
				must(t, os.WriteFile(filepath.Join(dir, name), data, fileMode))
			}
			sameRecords(t, readAll(t, dir), all)
			sameRecords(t, stored(t, openDB(t, Options{Dir: dir}), all), all)
		})
	}
}

func TestAFaultInBboltIsAnError(t *testing.T) {
	d := openDB(t, Options{})
	must(t, d.Append(chain(t, 2000)))
	tx, err := d.file.bolt.Begin(false)
	must(t, err)
	defer func() { must(t, tx.Rollback()) }()
	if os.Truncate(d.path(FileName), 2*pageSize) != nil {
		t.Skip("this system cannot truncate a mapped file")
	}
	if err := guarded(func() error { tx.Bucket([]byte(blocksBucket)); return nil }); err == nil {
		t.Error("reading beyond the end of the file did not fail")
	}
}

// FuzzDamage overwrites a part of a file.
func FuzzDamage(f *testing.F) {
	all := chain(f, 1510)
	good := image(f, all[:1500])
	f.Add(uint32(4*pageSize+10), []byte{0xFF, 0xFF})
	f.Fuzz(func(t *testing.T, at uint32, data []byte) {
		damaged := slices.Clone(good)
		copy(damaged[at%uint32(len(good)):], data)
		survive(t, all, good, damaged, false)
	})
}
