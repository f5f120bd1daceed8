package auditdb

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

const (
	// A block ends at blockRecords records, or with the record that takes it to blockBytes before compression.
	blockRecords = 256
	blockBytes   = 128 << 10
	// maxDecodedBytes is above blockBytes plus the largest record.
	maxDecodedBytes = 1 << 20

	checksumSize = 4
	keySize      = 8
	summarySize  = 29 // without its terms

	// The first byte of a body tells blocks from summaries when the tree above them is lost.
	blockTag   = 'B'
	summaryTag = 'S'
	// allKeysTag ends a summary that also lists prefixes of scopes, processes and results of runs. Releases up to 1.0 list none of them,
	// and ignore a byte after the last key. A further kind of key needs another tag.
	allKeysTag = 'R'
)

var (
	order      = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func keyOf(seq uint64) []byte { return order.AppendUint64(nil, seq) }

func checksum(key, body []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, body)
}

// seal puts a checksum of key and body in front of body.
func seal(key, body []byte) []byte {
	return append(order.AppendUint32(make([]byte, 0, checksumSize+len(body)), checksum(key, body)), body...)
}

func unseal(key, value []byte) (body []byte, err error) {
	if len(value) <= checksumSize || order.Uint32(value) != checksum(key, value[checksumSize:]) {
		return nil, damagef("the value of key %x fails its checksum", key)
	}
	return value[checksumSize:], nil
}

// summary describes a block.
type summary struct {
	first, last          uint64
	minWallNs, maxWallNs int64
	size                 int    // of the block's body
	terms                []byte // the sorted 4-byte keys of its records, and then allKeysTag
}

// block is a run of records as it is stored.
type block struct {
	summary
	body []byte
}

// mayMatch reports whether the block has to be read for a query with these keys.
func (s summary) mayMatch(keys *auditquery.Keys) bool {
	if len(s.terms)%4 == 0 || s.terms[len(s.terms)-1] != allKeysTag {
		return keys.MayMatchExactly(s.has)
	}
	return keys.MayMatch(s.has)
}

func (s summary) has(term uint32) bool {
	n := len(s.terms) / 4
	i := sort.Search(n, func(i int) bool { return order.Uint32(s.terms[4*i:]) >= term })
	return i < n && order.Uint32(s.terms[4*i:]) == term
}

func (s summary) encode() []byte {
	b := order.AppendUint64([]byte{summaryTag}, s.last)
	b = order.AppendUint64(order.AppendUint64(b, uint64(s.minWallNs)), uint64(s.maxWallNs))
	return append(order.AppendUint32(b, uint32(s.size)), s.terms...)
}

func decodeSummary(e entry) (summary, error) {
	b, err := unseal(e.key, e.value)
	if err != nil {
		return summary{}, err
	}
	if len(e.key) != keySize || len(b) < summarySize || b[0] != summaryTag {
		return summary{}, damagef("the value of key %x is not a summary", e.key)
	}
	return summary{
		first: order.Uint64(e.key), last: order.Uint64(b[1:]), minWallNs: int64(order.Uint64(b[9:])), maxWallNs: int64(order.Uint64(b[17:])),
		size: int(order.Uint32(b[25:])), terms: b[summarySize:],
	}, nil
}

// scratch holds the buffers of [encodeBlocks], which are several times as large as its result.
type scratch struct {
	plain, compressed []byte
	hashes            []uint32
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// encodeBlocks splits consecutive records into blocks.
func encodeBlocks(records []*core.Record) (blocks []block) {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	var one []byte
	for len(records) > 0 {
		b := block{summary: summary{first: records[0].Seq, minWallNs: math.MaxInt64, maxWallNs: math.MinInt64}}
		plain, hashes := s.plain[:0], s.hashes[:0]
		for n := 0; len(records) > 0 && n < blockRecords && len(plain) < blockBytes; n, records = n+1, records[1:] {
			r := records[0]
			one = appendRecord(one[:0], r)
			plain = protowire.AppendBytes(plain, one)
			b.last, b.minWallNs, b.maxWallNs = r.Seq, min(b.minWallNs, r.WallNs), max(b.maxWallNs, r.WallNs)
			hashes = auditquery.AppendKeys(hashes, r)
		}
		slices.Sort(hashes)
		for _, h := range slices.Compact(hashes) {
			b.terms = order.AppendUint32(b.terms, h)
		}
		b.terms = append(b.terms, allKeysTag)
		*s = scratch{plain, s2.EncodeBetter(s.compressed, plain), hashes}
		b.body = append([]byte{blockTag}, s.compressed...)
		b.size = len(b.body)
		blocks = append(blocks, b)
	}
	return blocks
}

// decodeBlock returns those records in a block's body that can be parsed.
func decodeBlock(body []byte) (records []*core.Record) {
	if n, err := s2.DecodedLen(body[1:]); err != nil || n > maxDecodedBytes {
		return nil
	}
	plain, err := s2.Decode(nil, body[1:])
	for err == nil && len(plain) > 0 {
		data, n := protowire.ConsumeBytes(plain)
		if n < 0 {
			break
		}
		if r := new(core.Record); proto.Unmarshal(data, r) == nil {
			records = append(records, r)
		}
		plain = plain[n:]
	}
	return records
}

// intactRuns returns the consecutive runs of intact records in a block that may be damaged. If the block fails its
// checksum, each record's own hash decides.
func intactRuns(e entry) (runs [][]*core.Record) {
	records := decodeBlock(e.value[checksumSize:])
	if _, err := unseal(e.key, e.value); err != nil {
		records = slices.DeleteFunc(records, func(r *core.Record) bool { return registry.VerifyChain(nil, []*core.Record{r}) != nil })
	}
	for start, i := 0, 1; i <= len(records); i++ {
		if i == len(records) || !follows(records[i-1], records[i]) {
			runs, start = append(runs, records[start:i:i]), i
		}
	}
	return runs
}

// follows reports whether r is linked to previous.
func follows(previous, r *core.Record) bool {
	return r.Seq == previous.Seq+1 && string(r.PrevHash) == string(previous.Hash)
}
