package storetrail

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

const (
	// segmentRecords and segmentBytes limit a segment, and therefore one read of a search.
	segmentRecords = 1024
	segmentBytes   = 512 << 10
	// retentionSteps is the least number of segments in a full trail. The retention drops whole segments.
	retentionSteps = 16
)

// segment summarises consecutive records.
type segment struct {
	first, last                       uint64
	firstWallNs, minWallNs, maxWallNs int64
	bytes                             int64
	keys                              []uint32 // of its records, sorted
}

// mayMatch reports whether the segment has to be read for q, whose keys are given.
func (s *segment) mayMatch(q *auditquery.Query, keys *auditquery.Keys) bool {
	has := func(key uint32) bool {
		_, found := slices.BinarySearch(s.keys, key)
		return found
	}
	return s.maxWallNs >= q.SinceNs && s.minWallNs < q.UntilNs && keys.MayMatch(has)
}

// index summarises the trail up to indexedTo.
type index struct {
	maxBytes int64
	maxAge   time.Duration

	first       uint64 // of the oldest record; 0: there is none
	firstWallNs int64
	indexedTo   uint64
	published   uint64 // the newest record in the store
	lastHash    []byte // of the last record of the last segment
	segments    []*segment
	bytes       int64
}

// add indexes the next record.
func (x *index) add(r *core.Record) {
	if x.first == 0 {
		x.first, x.firstWallNs = r.Seq, r.WallNs
	}
	if len(x.segments) == 0 || !x.takes(x.newest(), r) {
		x.segments = append(x.segments, &segment{first: r.Seq, firstWallNs: r.WallNs, minWallNs: r.WallNs, maxWallNs: r.WallNs})
	}
	s, size := x.newest(), int64(proto.Size(r))
	s.last, s.bytes = r.Seq, s.bytes+size
	s.minWallNs, s.maxWallNs = min(s.minWallNs, r.WallNs), max(s.maxWallNs, r.WallNs)
	for _, key := range auditquery.AppendKeys(make([]uint32, 0, 8), r) {
		if at, found := slices.BinarySearch(s.keys, key); !found {
			s.keys = slices.Insert(s.keys, at, key)
		}
	}
	x.indexedTo, x.lastHash, x.bytes = r.Seq, r.Hash, x.bytes+size
}

func (x *index) newest() *segment { return x.segments[len(x.segments)-1] }

// takes reports whether r may be added to s.
func (x *index) takes(s *segment, r *core.Record) bool {
	return r.Seq == s.last+1 && r.Seq-s.first < segmentRecords && s.bytes < min(segmentBytes, x.maxBytes/retentionSteps) &&
		(x.maxAge <= 0 || time.Duration(r.WallNs-s.minWallNs) <= x.maxAge/retentionSteps)
}

// contradicts reports whether r follows another record than the one that was indexed last.
func (x *index) contradicts(r *core.Record) bool {
	return len(x.segments) > 0 && r.Seq == x.newest().last+1 && !bytes.Equal(r.PrevHash, x.lastHash)
}

// beginAt forgets the records before seq.
func (x *index) beginAt(seq uint64, wallNs int64) {
	if seq <= x.first {
		return
	}
	x.first, x.firstWallNs, x.indexedTo = seq, wallNs, max(x.indexedTo, seq-1)
	n := 0
	for ; n < len(x.segments) && x.segments[n].last < seq; n++ {
		x.bytes -= x.segments[n].bytes
	}
	x.segments = slices.Delete(x.segments, 0, n)
}

// expired returns how many of the oldest segments the retention drops, up to about maxRecords records. The newest
// segment always stays.
func (x *index) expired(now time.Time, maxRecords uint64) (n int) {
	size, records := x.bytes, uint64(0)
	for ; n < len(x.segments)-1 && records < maxRecords; n++ {
		s := x.segments[n]
		if size <= x.maxBytes && (x.maxAge <= 0 || now.Sub(time.Unix(0, s.maxWallNs)) <= x.maxAge) {
			break
		}
		size, records = size-s.bytes, records+s.last-s.first+1
	}
	return n
}

// extent takes the records that are not indexed yet to be complete.
func (x *index) extent() auditquery.Extent {
	if x.first == 0 {
		return auditquery.Extent{}
	}
	e := auditquery.Extent{First: x.first, FirstWallNs: x.firstWallNs, Last: x.first - 1}
	extend := func(first, last uint64) {
		if first > e.Last+1 {
			e.Gaps = append(e.Gaps, auditquery.Gap{First: e.Last + 1, Last: first - 1})
		}
		e.Last = last
	}
	for _, s := range x.segments {
		extend(s.first, s.last)
	}
	if x.published > x.indexedTo {
		extend(x.indexedTo+1, x.published)
	}
	return e
}
