package auditdb

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/omnirelay/leadership/core"
)

const (
	blocksBucket = "blocks"
	indexBucket  = "index"
	headerBucket = "header"
	headerKey    = "header"

	// format is the first byte of the header's body. Later formats must keep it there.
	format = 1
)

// errFormat is wrapped by the error for a file that a newer build wrote.
var errFormat = errors.New("unknown format")

// view reads the trail as one transaction left it.
type view struct {
	tree
	extent Extent
}

func encodeHeader(e Extent) []byte {
	b := order.AppendUint64(order.AppendUint64([]byte{format}, e.First), e.Last)
	for _, g := range e.Gaps {
		b = order.AppendUint64(order.AppendUint64(b, g.First), g.Last)
	}
	return b
}

func readView(file io.ReaderAt) (v view, err error) {
	if v.tree, err = readTree(file); err != nil {
		return v, err
	}
	b, err := v.get(headerBucket, []byte(headerKey))
	switch {
	case err != nil:
		return v, err
	case b[0] != format:
		return v, fmt.Errorf("%s has %w %d, and this build reads format %d; run the newer build that wrote it", FileName, errFormat, b[0], format)
	case len(b) < 17 || len(b)%16 != 1:
		return v, damagef("the header has %d bytes", len(b))
	}
	v.extent = Extent{First: order.Uint64(b[1:]), Last: order.Uint64(b[9:])}
	for b = b[17:]; len(b) > 0; b = b[16:] {
		v.extent.Gaps = append(v.extent.Gaps, Gap{order.Uint64(b), order.Uint64(b[8:])})
	}
	return v, nil
}

// summaries visits the summaries of the blocks, starting with the block that holds the nearest record from seq on. It
// checks them against the extent, so a block cannot vanish unnoticed. If visit returns errStop, summaries returns nil.
func (v view) summaries(seq uint64, backwards bool, visit func(summary) error) error {
	want := v.extent.nearest(seq, backwards)
	if want == 0 {
		return nil
	}
	err := v.scan(indexBucket, keyOf(want), backwards, func(e entry) error {
		s, err := decodeSummary(e)
		if err != nil {
			return err
		}
		if want < s.first || want > s.last {
			return errStop
		}
		if want = v.extent.nearest(s.last+1, false); backwards {
			want = v.extent.nearest(s.first-1, true)
		}
		if err = visit(s); err != nil || want == 0 {
			want = 0
			return cmp.Or(err, errStop)
		}
		return nil
	})
	if err == nil && want != 0 {
		err = damagef("the index lacks record %d", want)
	}
	return err
}

func (v view) block(s summary) (block, error) {
	body, err := v.get(blocksBucket, keyOf(s.first))
	if err == nil && (len(body) != s.size || body[0] != blockTag) {
		err = damagef("block %d does not match its summary", s.first)
	}
	return block{s, body}, err
}

func (v view) records(s summary) ([]*core.Record, error) {
	b, err := v.block(s)
	if err != nil {
		return nil, err
	}
	records := decodeBlock(b.body)
	if n := len(records); n == 0 || records[0].Seq != s.first || uint64(n) != s.last-s.first+1 {
		return nil, damagef("block %d does not hold records %[1]d to %d", s.first, s.last)
	}
	return records, nil
}

// blockOf returns the records of the block that holds seq, and the record seq itself. Both are nil if it is not stored.
func (v view) blockOf(seq uint64) (records []*core.Record, r *core.Record, err error) {
	if !v.extent.holds(seq) {
		return nil, nil, nil
	}
	err = v.summaries(seq, false, func(s summary) (err error) {
		if records, err = v.records(s); err != nil {
			return err
		}
		r = records[seq-s.first]
		return errStop
	})
	return records, r, err
}

// newest returns the newest stored record, or nil.
func (v view) newest() (*core.Record, error) {
	_, r, err := v.blockOf(v.extent.nearest(v.extent.Last, true))
	return r, err
}

// oldestWallNs returns the time of the oldest stored record, or 0.
func (v view) oldestWallNs() (ns int64, err error) {
	err = v.summaries(1, false, func(s summary) error {
		ns = s.minWallNs
		return errStop
	})
	return ns, err
}
