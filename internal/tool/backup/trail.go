package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// trailPage is how many audit records are read at once.
const trailPage = 1_000

// trailReader returns the audit records behind the one with the number after, up to trailPage of
// them; none: these were the last.
type trailReader = func(ctx context.Context, after uint64) ([]*core.Record, error)

// trail is the audit trail of a registry behind the record with the number after: what was written down, and
// then what only the registry has.
type trail struct {
	after  uint64
	page   trailReader    // nil: nothing was written down
	newest []*core.Record // consecutive, up to the last that the registry made
}

// relocate relocates a registry and returns its newest audit records. It makes one for each leader, which
// may be more than its history keeps.
func relocate(g *registry.Registry, move registry.Relocation) []*core.Record {
	before := slices.Clone(g.History().Records())
	return append(before, g.Relocate(move)...)
}

// summary describes a trail that was verified.
type summary struct {
	first, last uint64 // numbers of its records; 0: there are none
	hash        []byte // of the last one
	missing     uint64 // how many records between first and last it lacks
	firstGap    uint64 // the first of them
}

func (s summary) String() string {
	if s.last == 0 {
		return "no records"
	}
	return fmt.Sprintf("%d records, %d to %d, the last with hash %x", s.last-s.first+1-s.missing, s.first, s.last, s.hash)
}

func (s summary) reportGaps(out io.Writer) {
	if s.missing > 0 {
		fmt.Fprintf(out, "Warning: The audit trail has gaps. %d records, starting with record %d, are missing or do not match their hashes.\n", s.missing, s.firstGap)
	}
}

// each visits the trail in order, in runs of at most trailPage consecutive records. It checks the chain between the
// gaps, and that it ends where the registry says.
func (t *trail) each(ctx context.Context, visit func([]*core.Record) error) (s summary, err error) {
	var last *core.Record
	for records := []*core.Record(nil); ; {
		if len(records) == 0 {
			if records, err = t.next(ctx, max(t.after, s.last)); err != nil {
				return s, err
			}
		}
		if len(records) == 0 {
			break
		}
		n := 1
		for n < len(records) && records[n].Seq == records[n-1].Seq+1 {
			n++
		}
		run := records[:n]
		if last != nil && run[0].Seq > last.Seq+1 {
			s.missing, s.firstGap, last = s.missing+run[0].Seq-last.Seq-1, cmp.Or(s.firstGap, last.Seq+1), nil
		}
		if err := registry.VerifyChain(last, run); err != nil {
			return s, err
		}
		last, records = run[n-1], records[n:]
		s.first, s.last, s.hash = cmp.Or(s.first, run[0].Seq), last.Seq, last.Hash
		if err := visit(run); err != nil {
			return s, err
		}
	}
	if head := t.head(); last != nil && !bytes.Equal(s.hash, head.GetHash()) {
		return s, fmt.Errorf("the audit trail ends with record %d (%x), but the registry's last record is %d (%x); if the store lost writes, run leaderd fence jump first",
			s.last, s.hash, head.GetSeq(), head.GetHash())
	}
	return s, nil
}

// head is the last record that the registry made; nil: none.
func (t *trail) head() *core.Record {
	if len(t.newest) == 0 {
		return nil
	}
	return t.newest[len(t.newest)-1]
}

func (t *trail) next(ctx context.Context, after uint64) ([]*core.Record, error) {
	if t.page != nil {
		records, err := t.page(ctx, after)
		// Those behind the head were made since the registry was read.
		records = slices.DeleteFunc(records, func(r *core.Record) bool { return r.Seq > t.head().GetSeq() })
		if err != nil || len(records) > 0 {
			return records, err
		}
	}
	records := t.newest[sort.Search(len(t.newest), func(i int) bool { return t.newest[i].Seq > after }):]
	return records[:min(len(records), trailPage)], nil
}
