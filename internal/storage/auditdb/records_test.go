package auditdb

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// epoch is the time of the first record, and the time at which a synctest bubble starts.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// history makes records with a real registry, in which members of 1,000 scopes come and go.
type history struct {
	t        testing.TB
	registry *registry.Registry
	random   *rand.Rand
	index    uint64
	pending  []*core.Record
}

func newHistory(t testing.TB, seed uint64) *history {
	h := &history{t: t, registry: registry.New(0), random: rand.New(rand.NewPCG(seed, 0))}
	h.apply(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "test", Voters: []uint64{1}}}},
		&logpb.Command{Kind: &logpb.Command_EndFormation{EndFormation: &logpb.EndFormation{Formation: 1}}})
	scopes := []*logpb.ScopeSpec{{Id: "quiet"}, {Id: "rare/1"}}
	for i := range 1000 {
		scopes = append(scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("billing/job-%d", i)})
	}
	h.apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: scopes}}}, open("alice", "quiet"))
	return h
}

func open(member, scope string) *logpb.Command {
	return &logpb.Command{Actor: member, Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: member, Weight: 1, TtlNs: 2e9, Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: scope}}},
	}}}
}

// apply applies one entry, a second after the previous one.
func (h *history) apply(commands ...*logpb.Command) []*core.Record {
	for _, c := range commands {
		id := fmt.Sprintf("%016x", h.random.Uint64())
		c.RequestId, c.CorrelationId, c.Base = id, id, h.index
		must(h.t, registry.CompleteCommand(c))
	}
	entry, err := proto.Marshal(&logpb.Entry{WallNs: epoch.Add(time.Duration(h.index) * time.Second).UnixNano(), Commands: commands})
	must(h.t, err)
	h.index++
	out, err := h.registry.Apply(h.index, 1, entry)
	must(h.t, err)
	if len(out.Records) == 0 && h.index > 1 {
		h.t.Fatalf("entry %d made no record", h.index)
	}
	h.pending = append(h.pending, out.Records...)
	return out.Records
}

// next returns the next n records.
func (h *history) next(n int) (records []*core.Record) {
	for len(h.pending) < n {
		var opens, closes []*logpb.Command
		for i, first := 0, h.random.IntN(1000); i < 16; i++ {
			opens = append(opens, open(fmt.Sprintf("worker-%d", (first+i)%200), fmt.Sprintf("billing/job-%d", (first+61*i)%1000)))
		}
		for _, r := range h.apply(opens...) {
			if core.EventKind(r.Kind) == core.EventElected {
				closes = append(closes, &logpb.Command{Actor: r.MemberId, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: r.Session}}})
			}
		}
		h.apply(closes...)
	}
	records, h.pending = h.pending[:n:n], h.pending[n:]
	return records
}

var shared struct {
	sync.Mutex
	history *history
	records []*core.Record
}

// chain returns the records 1 to n of a history that all tests share.
func chain(t testing.TB, n int) []*core.Record {
	shared.Lock()
	defer shared.Unlock()
	if shared.history == nil {
		shared.history = newHistory(t, 1)
	}
	shared.history.t = t
	shared.records = append(shared.records, shared.history.next(max(0, n-len(shared.records)))...)
	return shared.records[:n:n]
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openDB opens a trail on a disk with unlimited space, and waits for any repair.
func openDB(t testing.TB, o Options) *DB {
	t.Helper()
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	if o.space == nil {
		o.space = func(string) (int64, int64) { return 0, 0 }
	}
	d, err := Open(o)
	must(t, err)
	t.Cleanup(func() { must(t, d.Close()) })
	d.tasks.Wait()
	return d
}

func reopen(t testing.TB, d *DB) *DB {
	t.Helper()
	must(t, d.Close())
	return openDB(t, d.o)
}

func everything() auditquery.Query {
	return auditquery.Query{Before: math.MaxUint64, SinceNs: math.MinInt64, UntilNs: math.MaxInt64, Limit: math.MaxInt}
}

// search follows a query through all of its pages.
func search(t testing.TB, d *DB, q auditquery.Query) (records []*core.Record) {
	t.Helper()
	for {
		page, err := d.Search(t.Context(), q)
		must(t, err)
		if records = append(records, page.Records...); len(page.Records) > q.Limit {
			t.Fatalf("a page has %d records; the limit is %d", len(page.Records), q.Limit)
		}
		switch {
		case page.StoppedAt == 0:
			return records
		case q.Descending:
			q.Before = page.StoppedAt
		default:
			q.After = page.StoppedAt
		}
	}
}

// readAll reads a directory as a backup does.
func readAll(t testing.TB, dir string) (records []*core.Record) {
	t.Helper()
	r := OpenReader(dir)
	defer func() { must(t, r.Close()) }()
	for after := uint64(0); ; after = records[len(records)-1].Seq {
		run, err := r.Records(after, 1000)
		must(t, err)
		if len(run) == 0 {
			return records
		}
		if run[0].Seq <= after || run[len(run)-1].Seq-run[0].Seq != uint64(len(run)-1) {
			t.Fatalf("after record %d come %d records from %d to %d", after, len(run), run[0].Seq, run[len(run)-1].Seq)
		}
		records = append(records, run...)
	}
}

func sameRecords(t testing.TB, got, want []*core.Record) {
	t.Helper()
	// The hash stands for the content wherever the test has not damaged it; see intact.
	if !slices.EqualFunc(got, want, func(a, b *core.Record) bool { return a.Seq == b.Seq && string(a.Hash) == string(b.Hash) }) {
		t.Fatalf("got records %s, want %s", ranges(got), ranges(want))
	}
}

// intact checks that records are unchanged members of all.
func intact(t testing.TB, records, all []*core.Record) {
	t.Helper()
	for _, r := range records {
		if r.Seq < 1 || r.Seq > uint64(len(all)) || string(r.Hash) != string(all[r.Seq-1].Hash) || registry.VerifyChain(nil, []*core.Record{r}) != nil {
			t.Fatalf("record %d was changed: %v", r.Seq, r)
		}
	}
}

func ranges(records []*core.Record) string {
	var runs [][2]uint64
	for _, r := range records {
		if n := len(runs); n > 0 && runs[n-1][1]+1 == r.Seq {
			runs[n-1][1]++
		} else {
			runs = append(runs, [2]uint64{r.Seq, r.Seq})
		}
	}
	return fmt.Sprint(runs)
}

// stored returns all records of a trail, and checks that its extent describes exactly those.
func stored(t testing.TB, d *DB, all []*core.Record) []*core.Record {
	t.Helper()
	search(t, d, everything()) // it may find damage
	d.tasks.Wait()
	records := search(t, d, everything())
	e, err := d.Extent(t.Context())
	must(t, err)
	sameRecords(t, records, slices.DeleteFunc(slices.Clone(all), func(r *core.Record) bool {
		return r.Seq < e.First || r.Seq > e.Last || slices.ContainsFunc(e.Gaps, func(g auditquery.Gap) bool { return g.First <= r.Seq && r.Seq <= g.Last })
	}))
	return records
}
