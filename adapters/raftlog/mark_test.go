package raftlog

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/logframe"
)

func markOptions(dir string) Options {
	o := options(dir)
	o.Store = "postgres"
	return o
}

// markAt is the mark of step n: its content depends on n alone.
func markAt(n uint64) *store.Mark {
	return &store.Mark{
		ClusterId: "mesh.test", Identity: fmt.Sprintf("server-%d", n/40), Generation: n / 100, Index: n * 3, Chain: recordHash(n * 3),
		Term: 1 + n/10, NextFence: 7 + n*2, NextSession: 5 + n, Round: n / 10,
	}
}

func mustOpenMark(t testing.TB, dir string) (*Log, log.Boot) {
	t.Helper()
	l, boot, err := Open(markOptions(dir))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	return l, boot
}

// writeMarks stores the marks of steps 1 to n and a session, and returns the state.
func writeMarks(t testing.TB, dir string, n uint64) []byte {
	t.Helper()
	l, _ := mustOpenMark(t, dir)
	for i := uint64(1); i <= n; i++ {
		if err := l.Persist(log.Batch{Mark: markAt(i)}); err != nil {
			t.Fatalf("mark %d: %v", i, err)
		}
	}
	if err := l.SetSession(77); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
	return files(t, dir)[stateName]
}

func TestMarkIsKept(t *testing.T) {
	dir := memoryDir(t)
	l, boot := mustOpenMark(t, dir)
	if boot.Mark != nil || boot.HardState != nil {
		t.Errorf("a new directory holds %+v", boot)
	}
	mustClose(t, l)
	writeMarks(t, dir, 250)
	l, boot = mustOpenMark(t, dir)
	defer mustClose(t, l)
	if !proto.Equal(boot.Mark, markAt(250)) || l.LastSession() != 77 {
		t.Errorf("mark %v, session %d", boot.Mark, l.LastSession())
	}
	if boot.HardState != nil || boot.Snapshot != nil || len(boot.Entries) > 0 || boot.LastRecord != nil {
		t.Errorf("beside the mark there is %+v", boot)
	}
}

// Marks that may not follow the one of step 50, and batches that are none.
func TestMarkNeverGoesBack(t *testing.T) {
	with := func(change func(*store.Mark)) log.Batch {
		m := markAt(50)
		change(m)
		return log.Batch{Mark: m}
	}
	for want, batch := range map[string]log.Batch{
		"mark: generation 0 after 1":                                   {},
		"mark: index 149 after 150 in generation 0":                    with(func(m *store.Mark) { m.Index-- }),
		"mark: term 5 after 6 in generation 0":                         with(func(m *store.Mark) { m.Term-- }),
		"mark: next session 54 after 55":                               with(func(m *store.Mark) { m.NextSession-- }),
		"mark: round 4 after 5":                                        with(func(m *store.Mark) { m.Round-- }),
		"mark: next fence 106 after 107":                               with(func(m *store.Mark) { m.NextFence-- }),
		"mark: next fence 1 after 107":                                 with(func(m *store.Mark) { m.Generation++; m.NextFence = 1 }),
		"mark: entry 150 differs from the one seen":                    with(func(m *store.Mark) { m.Chain = recordHash(1) }),
		`mark: it belongs to cluster "other", but this is "mesh.test"`: with(func(m *store.Mark) { m.ClusterId = "other" }),
		"bytes too long":                                               with(func(m *store.Mark) { m.Identity = strings.Repeat("x", sector) }),
		errOnlyMark.Error():                                            {HardState: hardState(1, 1, 2), Entries: []*raftpb.Entry{entry(2, 1, nil)}},
		errOnlyMark.Error() + " ":                                      {Mark: markAt(51), Checkpoint: snapshot(5, 1, nil)},
	} {
		dir := memoryDir(t)
		steps := uint64(50)
		if strings.Contains(want, "generation 0 after 1") {
			steps, batch = 100, log.Batch{Mark: markAt(99)}
		}
		writeMarks(t, dir, steps)
		l, _ := mustOpenMark(t, dir)
		if err := l.Persist(batch); err == nil || !strings.Contains(err.Error(), strings.TrimSpace(want)) {
			t.Errorf("%v, want %q", err, want)
		}
		if again := l.Persist(log.Batch{Mark: markAt(steps + 1)}); !errors.Is(again, errShut) {
			t.Errorf("after %q: %v, want it shut", want, again)
		}
		mustCloseShut(t, l)
		l, boot := mustOpenMark(t, dir)
		if !proto.Equal(boot.Mark, markAt(steps)) {
			t.Errorf("after %q the mark is %v", want, boot.Mark)
		}
		mustClose(t, l)
	}
}

// In a later generation the log may be shorter; its fences are never smaller.
func TestLaterGenerationMayBeShorter(t *testing.T) {
	l, _ := mustOpenMark(t, memoryDir(t))
	defer mustClose(t, l)
	later := markAt(50)
	later.Generation, later.Index, later.Term, later.NextSession = 9, 1, 1, 1
	for _, m := range []*store.Mark{markAt(50), markAt(50), later} {
		if err := l.Persist(log.Batch{Mark: m}); err != nil {
			t.Error(err)
		}
	}
}

func TestRaftLogTakesNoMark(t *testing.T) {
	l := mustOpen(t, memoryDir(t))
	defer mustCloseShut(t, l)
	if err := l.Persist(log.Batch{Mark: markAt(1)}); !errors.Is(err, errNoMark) {
		t.Errorf("%v, want %v", err, errNoMark)
	}
}

// The longest names and numbers fit into the state together.
func TestTheLargestMarkFits(t *testing.T) {
	const most = math.MaxUint64
	o := Options{Dir: memoryDir(t), ClusterID: strings.Repeat("c", core.MaxMemberID), NodeID: most, Store: "postgres"}
	l, _, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, l)
	m := &store.Mark{ClusterId: o.ClusterID, Identity: strings.Repeat("s", store.MaxServerName), Chain: recordHash(1), Witness: true,
		Generation: most, Index: most, Term: most, NextFence: most, NextSession: most, Shown: most, Round: most}
	l.lock.name, l.state.Sequence = most, most/2
	if err := errors.Join(l.SetSession(most), l.Persist(log.Batch{Mark: m})); err != nil {
		t.Error(err)
	}
}

// Each case spoils a directory that holds the mark of ten steps.
func TestMarkRefusals(t *testing.T) {
	compareRefusals(t, "testdata/markrefusals.txt", markOptions, func(dir string) { writeMarks(t, dir, 10) }, []refusalCase{
		{"a mark for raft", nil, func(o *Options) { o.Store = "" }},
		{"a mark for another store", nil, func(o *Options) { o.Store = "etcd" }},
		{"another node", nil, func(o *Options) { o.NodeID = 3 }},
		{"another cluster", nil, func(o *Options) { o.ClusterID = "mesh.other" }},
		{"the log gone", func(dir string) { remove(t, dir, folderName) }, nil},
		{"the state gone", func(dir string) { remove(t, dir, folderName, stateName) }, nil},
		{"both copies damaged", func(dir string) { flip(t, dir, stateName, 60); flip(t, dir, stateName, block+60) }, nil},
	})
}

// Damage to one copy of a mark never brings back an older mark. The file is refused only if no copy is left.
func TestDamageToAMark(t *testing.T) {
	dir := memoryDir(t)
	l, _ := mustOpenMark(t, dir)
	must(t, l.Persist(log.Batch{Mark: markAt(19)}), l.Persist(log.Batch{Mark: markAt(20)}))
	sound := files(t, dir)[stateName] // before Close writes the state again
	mustClose(t, l)
	_, length, err := logframe.State.Header(sound)
	must(t, err)
	size := logframe.HeaderBytes + int(length)
	all := damagesOf(sound, 1)
	for at := range size {
		for _, at := range []int{at, block + at} {
			all = append(all, damage{"flipped", at, changed(sound, at, sound[at]^1<<(at%8))})
		}
	}
	for _, d := range all {
		overwrite(t, dir, stateName, d.data)
		l, boot, err := Open(markOptions(dir))
		if len(d.data) < size {
			if !says(err, markRemedy) || !errors.Is(err, log.ErrNeedsOperator) {
				t.Fatalf("%s at %d: %v", d.kind, d.at, err)
			}
			continue
		}
		if err != nil || !proto.Equal(boot.Mark, markAt(20)) {
			t.Fatalf("%s at %d: mark %v, %v", d.kind, d.at, boot.Mark, err)
		}
		if _, copies, err := readState(l.folder); err != nil || copies.damage != nil {
			t.Fatalf("%s at %d: not repaired: %v, %v", d.kind, d.at, err, copies.damage)
		}
		mustClose(t, l)
	}
}

// runMarkChild continues the marks where the directory ends, until it is killed.
func runMarkChild(dir string) int {
	l, boot, err := Open(markOptions(dir))
	if err != nil {
		fmt.Println("open", err)
		return 1
	}
	end := boot.Mark.GetIndex() / 3
	for i := end + 1; i <= end+childSteps; i++ {
		if err := l.Persist(log.Batch{Mark: markAt(i)}); err != nil {
			fmt.Println("failed", i, err)
			return 1
		}
		fmt.Println("ack", i)
	}
	return 0
}

// A writer of marks is killed by SIGKILL again and again: the mark found is the last
// one acknowledged, or the one that was under way.
func TestKilledMarkWriter(t *testing.T) {
	dir := t.TempDir()
	rng := rand.New(rand.NewPCG(9, 10))
	t.Setenv(childMark, "1")
	for round := range 15 {
		c := startChild(t, dir, "")
		for acks := 1 + rng.IntN(10); acks > 0; acks-- {
			if !c.next(t) {
				t.Fatalf("round %d: the writer ended: %s %s", round, c.failed, c.stderr)
			}
		}
		time.Sleep(time.Duration(rng.IntN(2000)) * time.Microsecond) // the random moment itself
		if err := c.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		c.finish(t)
		l, boot := mustOpenMark(t, dir)
		end := boot.Mark.GetIndex() / 3
		if end < c.acked || end > c.acked+1 || !proto.Equal(boot.Mark, markAt(end)) {
			t.Fatalf("round %d: %d acknowledged, found %v", round, c.acked, boot.Mark)
		}
		mustClose(t, l)
	}
}

// BenchmarkPersistMark is what stands between an answer of the store and what rests
// on it.
func BenchmarkPersistMark(b *testing.B) {
	l, _ := mustOpenMark(b, b.TempDir())
	defer mustClose(b, l)
	i := uint64(0)
	for b.Loop() {
		i++
		if err := l.Persist(log.Batch{Mark: markAt(i)}); err != nil {
			b.Fatal(err)
		}
	}
}
