package auditdb

import (
	"hash/crc32"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// summaryOfRelease1 lists the keys of a record as releases up to 1.0 do.
func summaryOfRelease1(r *core.Record) (s summary) {
	var keys []uint32
	for field, text := range []string{r.Scope, r.MemberId, r.CorrelationId} {
		keys = append(keys, crc32.Update(uint32(field), castagnoli, []byte(text)))
	}
	for _, key := range slices.Sorted(slices.Values(keys)) {
		s.terms = order.AppendUint32(s.terms, key)
	}
	return s
}

func TestSummariesSkipBlocksForPatternsAndProcesses(t *testing.T) {
	r := &core.Record{Seq: 1, Scope: "a/b/c/d/e", MemberId: "m", Session: 7, Subject: "process=p", CorrelationId: "c"}
	current, old := encodeBlocks([]*core.Record{r})[0].summary, summaryOfRelease1(r)
	for _, c := range []struct {
		q                  auditquery.Query
		readNew, readOlder bool
	}{
		{auditquery.Query{Scope: r.Scope, Member: "m", CorrelationID: "c"}, true, true},
		{auditquery.Query{Scope: "a/*", Member: "m", Process: "p"}, true, true},
		{auditquery.Query{Scope: "a/b/c/d/*"}, true, true},
		{auditquery.Query{Scope: "a/x/*"}, false, true},
		{auditquery.Query{Member: "m", Process: "q"}, false, true},
		{auditquery.Query{Member: "n", Process: "p"}, false, false},
		{auditquery.Query{Scope: "a/b"}, false, false},
	} {
		if keys := c.q.Keys(); current.mayMatch(&keys) != c.readNew || old.mayMatch(&keys) != c.readOlder {
			t.Errorf("%+v reads a new block: %t, and an old one: %t", c.q, current.mayMatch(&keys), old.mayMatch(&keys))
		}
	}
}

func TestSummariesSkipBlocksWithoutTheResultOfARun(t *testing.T) {
	failed := &core.Record{Seq: 1, Kind: uint32(core.EventSteppedDown), Scope: "job", Subject: "result=failed"}
	run, other := encodeBlocks([]*core.Record{failed})[0].summary, encodeBlocks([]*core.Record{{Seq: 1, Scope: "job"}})[0].summary
	otherTag := summary{terms: append(summaryOfRelease1(failed).terms, allKeysTag+1)}
	for _, results := range [][]string{{core.RunFailed}, {core.RunSucceeded}, {core.RunSucceeded, core.RunFailed}} {
		q := auditquery.Query{RunResults: results}
		if keys := q.Keys(); run.mayMatch(&keys) != slices.Contains(results, core.RunFailed) || other.mayMatch(&keys) {
			t.Errorf("%q reads a block with a failed run: %t, and one without runs: %t", results, run.mayMatch(&keys), other.mayMatch(&keys))
		} else if !summaryOfRelease1(failed).mayMatch(&keys) || !otherTag.mayMatch(&keys) {
			t.Errorf("%q skips a block whose summary may list no results", results)
		}
	}
}
