package storetrail

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// memory is a store that counts its reads.
type memory struct {
	tb        testing.TB
	cells     store.Memory
	client    store.Client
	records   []*core.Record
	chain     string // distinguishes the hashes of different trails
	reads     int
	failAfter int // reads fail when there have been more; 0: never
}

func newMemory(tb testing.TB) *memory {
	m := &memory{tb: tb, cells: store.Memory{Identity: "memory"}, client: store.Client{Cluster: "c", KeepWholeTrail: true}}
	lead := &store.Lead{ClusterId: "c", Identity: "memory", Term: 1, Last: 1}
	m.must(&store.Call{Append: &store.Append{Lead: lead, Entries: []*store.Entry{{Index: 1, Term: 1}}}})
	return m
}

func (m *memory) Do(_ context.Context, c *store.Call) *store.Reply {
	if c.Trail != nil {
		if m.reads++; m.failAfter > 0 && m.reads > m.failAfter {
			return &store.Reply{Status: store.Failed, Text: "no answer"}
		}
	}
	return m.client.Do(&m.cells, c)
}

func (m *memory) must(c *store.Call) *store.Reply {
	m.tb.Helper()
	r := m.client.Do(&m.cells, c)
	if r.Status != store.OK {
		m.tb.Fatal(r.Text)
	}
	return r
}

// publish adds records in cells of 100. Record n is from second n, and only record 7 is about the scope "quiet". Every tenth record
// is an election with its number as the fencing token, and the one before it reports a forged token.
func (m *memory) publish(first, last uint64) {
	m.tb.Helper()
	for first <= last {
		p := &store.Publish{Term: 1, After: m.must(&store.Call{Confirm: &store.Confirm{}}).Published}
		for ; first <= last && len(p.Records) < 100; first++ {
			r := &core.Record{
				Seq: first, Scope: fmt.Sprint("s", first%5), MemberId: fmt.Sprint("m", first/1500), CorrelationId: fmt.Sprint("c", first),
				WallNs: int64(first) * 1e9, PrevHash: fmt.Append(nil, m.chain, first-1), Hash: fmt.Append(nil, m.chain, first),
			}
			switch first % 10 {
			case 0:
				r.Kind, r.Fence = uint32(core.EventElected), first
			case 9:
				r.Kind, r.Fence = uint32(core.EventSplitBrain), math.MaxUint64
			}
			if first == 7 {
				r.Scope = "quiet"
			}
			if first == 8 {
				r.Scope, r.Subject = "rare/1", "process=rare"
			}
			p.Records = append(p.Records, r)
		}
		m.must(&store.Call{Publish: p})
		m.records = append(m.records, p.Records...)
	}
}

func (m *memory) trail(maxBytes int64, maxAge time.Duration, registrar bool) *Trail {
	return New(Options{Store: m, MaxBytes: maxBytes, MaxAge: maxAge, IsRegistrar: func() bool { return registrar }})
}

func (m *memory) oldest() uint64 {
	return m.must(&store.Call{Trail: &store.Trail{Limit: 1, SkipDamaged: true}}).Records[0].Seq
}

func syncAt(tb testing.TB, trail *Trail, second int64) auditquery.Extent {
	tb.Helper()
	if err := trail.Sync(tb.Context(), time.Unix(second, 0)); err != nil {
		tb.Fatal(err)
	}
	extent, _ := trail.Stats()
	return extent
}

func everything() auditquery.Query {
	return auditquery.Query{Before: math.MaxUint64, UntilNs: math.MaxInt64, Limit: 1000}
}

// searchAll pages through a search, and checks that each page is bounded and makes progress.
func (m *memory) searchAll(trail *Trail, q auditquery.Query) (seqs []uint64) {
	m.tb.Helper()
	for {
		m.reads = 0
		page, err := trail.Search(m.tb.Context(), q)
		if err != nil || m.reads > maxReads || len(page.Records) > q.Limit || page.StoppedAt != 0 && (page.StoppedAt <= q.After || page.StoppedAt >= q.Before) {
			m.tb.Fatalf("%+v: %d records and %d reads, stopped at %d: %v", q, len(page.Records), m.reads, page.StoppedAt, err)
		}
		for _, r := range page.Records {
			seqs = append(seqs, r.Seq)
		}
		switch {
		case page.StoppedAt == 0:
			return seqs
		case q.Descending:
			q.Before = page.StoppedAt
		default:
			q.After = page.StoppedAt
		}
	}
}

func TestSearchesFindExactlyTheMatchingRecords(t *testing.T) {
	m := newMemory(t)
	m.publish(1, 2000)
	m.publish(2301, 5000)
	indexed, partly := m.trail(1<<30, 0, true), m.trail(1<<30, 0, true)
	syncAt(t, indexed, 0)
	m.reads, m.failAfter = 0, 2
	if err := partly.Sync(t.Context(), time.Unix(0, 0)); err == nil {
		t.Fatal("a failed read was not reported")
	}
	m.failAfter = 0

	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 60 {
		q := everything()
		q.Descending, q.Limit = rng.IntN(2) == 0, 200+rng.IntN(800)
		for _, change := range []func(){
			func() { q.After = rng.Uint64N(3000) },
			func() { q.Before = 2000 + rng.Uint64N(3100) },
			func() { q.Scope = fmt.Sprint("s", rng.IntN(5)) },
			func() { q.Member = fmt.Sprint("m", rng.IntN(4)) },
			func() { q.SinceNs, q.UntilNs = rng.Int64N(2500)*1e9, (2500+rng.Int64N(2500))*1e9 },
		} {
			if rng.IntN(3) == 0 {
				change()
			}
		}
		var want []uint64
		for _, r := range m.records {
			if q.Matches(r) {
				want = append(want, r.Seq)
			}
		}
		if q.Descending {
			slices.Reverse(want)
		}
		if got := m.searchAll([]*Trail{indexed, partly}[i%2], q); !slices.Equal(got, want) {
			t.Fatalf("query %d, %+v: got %d records, want %d", i, q, len(got), len(want))
		}
	}
}

func TestLongTrail(t *testing.T) {
	m := newMemory(t)
	m.publish(1, 101_000)
	trail := m.trail(1<<30, 0, true)
	if e := syncAt(t, trail, 0); e.First != 1 || e.Last != 101_000 {
		t.Fatalf("the trail is %+v; only the retention may trim it", e)
	}
	q := everything()
	q.Scope, q.Descending = "quiet", true
	if got := m.searchAll(trail, q); !slices.Equal(got, []uint64{7}) || m.reads > 1 {
		t.Errorf("found %v with %d reads", got, m.reads)
	}
	pattern, process := everything(), everything()
	pattern.Scope, process.Member, process.Process = "rare/*", "m0", "rare"
	for _, q := range []auditquery.Query{pattern, process} {
		if got := m.searchAll(trail, q); !slices.Equal(got, []uint64{8}) || m.reads > 1 {
			t.Errorf("%+v found %v with %d reads", q, got, m.reads)
		}
	}

	// Without an index, the search takes several calls.
	unindexed := m.trail(1<<30, 0, true)
	if err := unindexed.checkOldest(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := m.searchAll(unindexed, q); !slices.Equal(got, []uint64{7}) {
		t.Errorf("found %v without an index", got)
	}

	// An old election is found by bisection.
	for _, fence := range []uint64{10, 1020, 50_500, 77_770, 101_000} {
		q := everything()
		q.LastFence, q.Descending, q.Limit, m.reads = fence, true, 1, 0
		q.Wanted = func(r *core.Record) bool { return r.Fence == fence }
		if page, err := unindexed.Search(t.Context(), q); err != nil || len(page.Records) != 1 || m.reads > 10 {
			t.Errorf("found %d elections with token %d in %d reads: %v", len(page.Records), fence, m.reads, err)
		}
	}
}

// The audit trail is trimmed to its limits.
func TestRetention(t *testing.T) {
	m := newMemory(t)
	const maxBytes = 40_000
	registrar, follower := m.trail(maxBytes, 0, true), m.trail(maxBytes, 0, false)
	m.publish(1, 3000)
	if syncAt(t, follower, 0); m.oldest() != 1 {
		t.Fatal("a follower trimmed the trail")
	}
	for last := uint64(3000); last < 6000; last += 500 {
		m.publish(last+1, last+500)
		e := syncAt(t, registrar, 0)
		if _, size := registrar.Stats(); size > maxBytes || size < maxBytes*7/8 || m.oldest() > e.First || m.oldest()+100 <= e.First {
			t.Fatalf("%d bytes of %d, from record %d; the store begins at %d", size, maxBytes, e.First, m.oldest())
		}
	}
	if e := syncAt(t, follower, 60); e.First != m.oldest() || len(e.Gaps) > 0 {
		t.Errorf("the follower reports %+v; the store begins at %d", e, m.oldest())
	}

	// Records expire while nothing is written.
	aging := m.trail(1<<30, 320*time.Second, true)
	if e := syncAt(t, aging, 6000); e.First > 5680 || e.First < 5660 {
		t.Errorf("the trail begins at %d, want shortly before 5680", e.First)
	}
	if e := syncAt(t, aging, 1e6); e.First < 5980 || e.Last != 6000 || m.oldest() != 5901 {
		t.Errorf("after all has expired, the trail is %+v and the store begins at %d", e, m.oldest())
	}
}

func TestDamagedCellIsAGap(t *testing.T) {
	m := newMemory(t)
	m.publish(1, 300)
	if _, err := m.cells.Change(&store.Change{Server: "memory", Write: []store.Cell{{Name: fmt.Sprintf("a/%016x", 200), Value: []byte("x")}}}); err != nil {
		t.Fatal(err)
	}
	trail := m.trail(1<<30, 0, true)
	if e := syncAt(t, trail, 0); e.Last != 300 || !slices.Equal(e.Gaps, []auditquery.Gap{{First: 101, Last: 200}}) {
		t.Errorf("the trail is %+v", e)
	}
	if got := m.searchAll(trail, everything()); len(got) != 200 {
		t.Errorf("found %d records, want 200", len(got))
	}
}

func TestReplacedTrailIsIndexedAgain(t *testing.T) {
	for _, last := range []uint64{50, 400} {
		m := newMemory(t)
		m.publish(20, 300)
		trail := m.trail(1<<30, 0, true)
		syncAt(t, trail, 0)
		other := newMemory(t)
		other.chain = "other"
		other.publish(1, last)
		*m = *other
		q := everything()
		q.Scope = "quiet"
		if e := syncAt(t, trail, 0); e.First != 1 || e.Last != last || !slices.Equal(m.searchAll(trail, q), []uint64{7}) {
			t.Errorf("replaced by 1 to %d, the trail is %+v", last, e)
		}
	}
}
