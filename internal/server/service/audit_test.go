package service

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

func TestOnlyTheNearestGapsAreListed(t *testing.T) {
	e := auditquery.Extent{First: 1, Last: 5000}
	for seq := uint64(10); seq <= 3000; seq += 10 {
		e.Gaps = append(e.Gaps, auditquery.Gap{First: seq, Last: seq})
	}
	for first, q := range map[uint64]auditquery.Query{510: {After: 500}, 2010: {After: 4000}, 1000: {Before: 2000, Descending: true}, 10: {Before: 5, Descending: true}} {
		if trail := trailProto(e, q); trail.Missing != 300 || len(trail.Gaps) != maxGaps || trail.Gaps[0].FirstSeq != first {
			t.Errorf("%+v: %d missing, %d gaps from %v, want from %d", q, trail.Missing, len(trail.Gaps), trail.Gaps[0], first)
		}
	}
}

func TestLargeRecordsShortenThePage(t *testing.T) {
	why := strings.Repeat("x", 1000)
	page := auditquery.Page{Records: []*core.Record{{Seq: 1, Why: why}, {Seq: 2, Why: why}, {Seq: 3, Why: why}}}
	for maxBytes, want := range map[int]int{1: 1, 2500: 2} {
		if got := fitted(page, maxBytes); len(got.Records) != want || got.StoppedAt != uint64(want) {
			t.Errorf("%d bytes: %d records, stopped at %d", maxBytes, len(got.Records), got.StoppedAt)
		}
	}
}
