//go:build unix

package logtest

import (
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/internal/storage/storetrail"
)

// auditTrail searches a trail that has a gap, trims it by size and by age, and replaces the trimmed log.
func auditTrail(b *bench) {
	w := registrar(b.client(), 1)
	var all []*core.Record
	publish := func(first uint64, n int) {
		p := &store.Publish{Term: w.lead.Term, Records: w.records(first, n)}
		if len(all) > 0 {
			p.After = all[len(all)-1].Seq
		}
		w.must(&store.Call{Publish: p})
		all = append(all, p.Records...)
	}
	for first := uint64(1); first < 3000; first += 100 {
		if first != 1001 {
			publish(first, 100)
		}
	}
	open := func(maxBytes int64, maxAge time.Duration) *storetrail.Trail {
		trail := storetrail.New(storetrail.Options{Store: b.client().store, MaxBytes: maxBytes, MaxAge: maxAge, IsRegistrar: func() bool { return true }})
		check(trail.Sync(b.ctx, time.Unix(0, 3000))) // the time of a record is its number
		return trail
	}
	oldest := func() uint64 { return w.must(&store.Call{Trail: &store.Trail{Limit: 1}}).Records[0].Seq }

	trail := open(1<<30, 0)
	extent, size := trail.Stats()
	if extent.First != 1 || extent.Last != 3000 || !slices.Equal(extent.Gaps, []auditquery.Gap{{First: 1001, Last: 1100}}) {
		failf("the trail is %+v, want 1 to 3000 without 1001 to 1100", extent)
	}
	b.searchTrail(trail, all)

	w.want(store.Refused, &store.Call{TrimTrail: &store.TrimTrail{Term: w.lead.Term + 1, To: 500}})
	if first := oldest(); first != 1 {
		failf("a refused call trimmed the trail to %d", first)
	}
	trail = open(size/2, 0)
	if first := oldest(); first < 1400 || first > 1700 {
		failf("at half its size, the trail begins at %d, want about 1550", first)
	}
	extent, _ = trail.Stats()
	b.searchTrail(trail, slices.DeleteFunc(slices.Clone(all), func(r *core.Record) bool { return r.Seq < extent.First }))
	open(1<<30, 500*time.Nanosecond)
	if first := oldest(); first != 2401 {
		failf("with records before 2500 expired, the trail begins at %d, want 2401", first)
	}

	w.must(&store.Call{TrimTrail: &store.TrimTrail{Term: w.lead.Term, To: math.MaxUint64}})
	publish(3001, 1)
	if first := oldest(); first != 2901 {
		failf("trimmed as far as possible, the trail begins at %d, want 2901, which was published with the newest record", first)
	}
	lead := proto.CloneOf(w.lead)
	lead.Term++
	snapshot := &store.Snapshot{Index: lead.Last, Term: lead.Term, Chain: lead.Chain, Data: []byte("state")}
	w.must(&store.Call{Replace: &store.Replace{Guard: store.PositionOf(w.lead), Lead: lead, Snapshot: snapshot, Published: 2950}})
	if got := w.must(&store.Call{Trail: &store.Trail{Limit: 1000}}).Records; len(got) != 50 {
		failf("the trimmed and replaced trail has %d records, want 2901 to 2950", len(got))
	}
}

// searchTrail compares searches with the records that should be kept.
func (b *bench) searchTrail(trail *storetrail.Trail, kept []*core.Record) {
	for _, change := range []func(*auditquery.Query){
		func(q *auditquery.Query) { q.Scope = "shard/logtest/03" },
		func(q *auditquery.Query) { q.Member, q.Descending = "m1", true },
		func(q *auditquery.Query) { q.CorrelationID = "c-2222" },
		func(q *auditquery.Query) { q.SinceNs, q.UntilNs = 950, 1950 },
	} {
		q := auditquery.Query{Before: math.MaxUint64, UntilNs: math.MaxInt64, Limit: 700}
		change(&q)
		want := slices.DeleteFunc(slices.Clone(kept), func(r *core.Record) bool { return !q.Matches(r) })
		var got []*core.Record
		for rest, more := q, true; more; {
			page, err := trail.Search(b.ctx, rest)
			check(err)
			got, more = append(got, page.Records...), page.StoppedAt != 0
			if q.Descending {
				rest.Before = page.StoppedAt
			} else {
				rest.After = page.StoppedAt
			}
		}
		if q.Descending {
			slices.Reverse(got)
		}
		if !slices.EqualFunc(got, want, func(a, b *core.Record) bool { return proto.Equal(a, b) }) {
			failf("the search %+v found %d records, want %d, or they differ", q, len(got), len(want))
		}
	}
}
