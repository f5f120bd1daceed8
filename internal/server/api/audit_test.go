package api

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// longTrail serves a trail whose history is full. The stored part begins at record 11, lacks 101 to 200, and overlaps
// the history. It returns all records that can be served.
func longTrail(t *testing.T) (st *site, stored *apitest.Trail, all []*core.Record) {
	stored = &apitest.Trail{}
	st = newSite(t, withAPI, func(o *settings) { o.Audit, o.Window = stored, time.Minute })
	st.node.Overrun()
	st.node.Declare("job")
	st.node.Join("m1")
	st.node.View(func(g *registry.Registry, _ replica.Status) { all = slices.Clone(g.History().Records()) })
	for seq := uint64(11); seq < all[0].Seq; seq++ {
		if seq <= 100 || seq > 200 {
			stored.Records = append(stored.Records, &core.Record{
				Seq: seq, Scope: []string{"job", "other"}[seq%2], MemberId: fmt.Sprint("m", seq%3), CorrelationId: fmt.Sprint("c", seq), WallNs: int64(seq) * 1e9,
			})
		}
	}
	older := slices.Clone(stored.Records)
	stored.Records = append(stored.Records, all[:50]...)
	return st, stored, append(older, all...)
}

func TestAuditFromStorage(t *testing.T) {
	virtual.Run(t, "paging finds exactly the matching records", func(t *testing.T) {
		st, stored, all := longTrail(t)
		firstInMemory := stored.Records[len(stored.Records)-50].Seq
		rng := rand.New(rand.NewPCG(1, 1))
		for range 60 {
			r := &controlpb.ReadAuditRequest{SkipMissing: true, Limit: new(1 + rng.Uint32N(400)), Before: new(firstInMemory + rng.Uint64N(300))}
			for _, change := range []func(){
				func() { r.After = new(rng.Uint64N(firstInMemory + 100)) },
				func() { r.Scope, r.Before = "job", nil },
				func() { r.MemberId, r.Before = "m1", nil },
				func() { r.Since = timestamppb.New(time.Unix(rng.Int64N(1000), 0)) },
				func() { r.Until = timestamppb.New(time.Unix(1000+rng.Int64N(1000), 0)) },
			} {
				if rng.IntN(3) == 0 {
					change()
				}
			}
			q, _ := service.AuditQuery(r)
			var got, want []uint64
			for _, record := range all {
				if q.Matches(record) {
					want = append(want, record.Seq)
				}
			}
			for more := true; more; {
				answer, err := st.server.ReadAudit(t.Context(), r)
				if err != nil || len(answer.Records) > q.Limit {
					t.Fatalf("%v: %d records, %v", r, len(answer.GetRecords()), err)
				}
				var page []uint64
				for _, record := range answer.Records {
					page = append(page, record.Seq)
				}
				if q.Descending {
					got, r.Before, more = append(page, got...), answer.NextBefore, answer.NextBefore != nil
				} else {
					got, r.After, more = append(got, page...), answer.NextAfter, answer.NextAfter != nil
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%+v: got %d records, want %d", q, len(got), len(want))
			}
		}
	})

	virtual.Run(t, "over HTTP", func(t *testing.T) {
		st, _, all := longTrail(t)
		for query, want := range map[string]string{
			"correlationId=c50&before=300":                                     "200 [50]",
			"memberId=m1&after=10&limit=2":                                     "200 [13 16] next 16",
			"since=1970-01-01T00:00:20Z&until=1970-01-01T00:00:22Z&before=300": "200 [20 21]",
			"since=0001-01-01T00:00:00Z&until=9999-01-01T00:00:00Z&before=12":  "200 [11]",
			"after=98":                                  "200 [99 100] next 100",
			"after=99&limit=2&skipMissing=true":         "200 [100 201] next 201",
			"after=0&limit=1&skipMissing=true":          "200 [11] next 11",
			"after=18446744073709551615":                "200 []",
			"before=0":                                  "200 []",
			"after=0":                                   "410 after: records up to 10 are no longer kept; the oldest is 11",
			"after=100":                                 "410 after: records 101 to 200 are missing",
			"after=60&correlationId=c300":               "410 after: records 101 to 200 are missing",
			"memberId=a%20b":                            "400 memberId",
			"since=yesterday":                           "400 since",
			"correlationId=" + strings.Repeat("x", 129): "400 correlationId",
			"since=2026-01-02T00:00:00Z&until=2026-01-01T00:00:00Z": "400 until",
		} {
			resp, text := st.get("/control/audit?" + query)
			if resp.StatusCode != http.StatusOK {
				p := read[wire.Problem](t, text)
				if got := fmt.Sprintf("%d %s: %s", resp.StatusCode, p.Field, p.Detail); !strings.HasPrefix(got, want) {
					t.Errorf("%s: %s, want %s", query, got, want)
				}
				continue
			}
			var answer controlpb.ReadAuditResponse
			if err := protojson.Unmarshal([]byte(text), &answer); err != nil {
				t.Fatal(err)
			}
			var seqs []uint64
			for _, r := range answer.Records {
				seqs = append(seqs, r.Seq)
			}
			got := fmt.Sprint("200 ", seqs)
			if answer.NextAfter != nil {
				got += fmt.Sprint(" next ", answer.GetNextAfter())
			}
			trail := fmt.Sprintf(`"trail":{"firstSeq":11,"firstOccurredAt":"1970-01-01T00:00:11Z","lastSeq":%d,"missing":100,"gaps":[{"firstSeq":101,"lastSeq":200}]}`, all[len(all)-1].Seq)
			if got != want || !strings.Contains(text, trail) {
				t.Errorf("%s: %s with %v, want %s with %s", query, got, answer.Trail, want, trail)
			}
		}
	})

	virtual.Run(t, "a correlation header is not a filter", func(t *testing.T) {
		st, _, _ := longTrail(t)
		if _, text := st.do(st.reader(), http.MethodGet, "/control/audit?limit=3", map[string]string{"X-Correlation-Id": "of-this-request"}, nil); len(recordsIn(t, text)) != 3 {
			t.Error(text)
		}
	})

	virtual.Run(t, "unreadable storage", func(t *testing.T) {
		st, stored, _ := longTrail(t)
		stored.Err = errors.New("secret path")
		if resp, text := st.get("/control/audit?scope=other"); resp.StatusCode != http.StatusServiceUnavailable || strings.Contains(text, "secret") {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
		if _, text := st.get("/control/audit?limit=3"); len(recordsIn(t, text)) != 3 {
			t.Errorf("the newest records need no storage: %s", text)
		}
	})
}

func TestRecordsBetweenStorageAndHistoryAreAGap(t *testing.T) {
	stored := auditquery.Extent{First: 1, Last: 10, Gaps: []auditquery.Gap{{First: 3, Last: 3}, {First: 9, Last: 10}}}
	got := auditquery.JoinExtents(stored, auditquery.Extent{First: 20, Last: 30})
	if got.First != 1 || got.Last != 30 || !slices.Equal(got.Gaps, []auditquery.Gap{{First: 3, Last: 3}, {First: 9, Last: 19}}) {
		t.Errorf("%+v", got)
	}
}
