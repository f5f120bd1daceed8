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
