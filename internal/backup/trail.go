package backup

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// trailPage is how many audit records are read at once.
const trailPage = 1_000

// trailReader returns the audit records behind the one with the number after, up to trailPage of
// them; none: these were the last.
type trailReader func(ctx context.Context, after uint64) ([]*core.Record, error)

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

// summary is what is told of a trail that was found whole.
type summary struct {
	first, last uint64 // numbers of its records; 0: there are none
	hash        []byte // of the last one
}

func (s summary) String() string {
	if s.last == 0 {
		return "no records"
	}
	return fmt.Sprintf("%d records, %d to %d, the last with hash %x", s.last-s.first+1, s.first, s.last, s.hash)
}

// each visits the trail from its first record to its last, in order, at most trailPage records at once. It
// checks the chain end to end, and that it ends where the registry says.
func (t *trail) each(ctx context.Context, visit func([]*core.Record) error) (s summary, err error) {
	var last *core.Record
	for {
		records, err := t.next(ctx, max(t.after, s.last))
		if err != nil {
			return s, err
		}
		if len(records) == 0 {
			break
		}
		if err := registry.VerifyChain(last, records); err != nil {
			return s, err
		}
		if s.first == 0 {
			s.first = records[0].Seq
		}
		last = records[len(records)-1]
		s.last, s.hash = last.Seq, last.Hash
		if err := visit(records); err != nil {
			return s, err
		}
	}
	if head := t.head(); last != nil && !bytes.Equal(s.hash, head.GetHash()) {
		return s, fmt.Errorf("the audit trail ends with record %d (%x), but the registry's last record is %d (%x); if the store lost writes, run leaderd fence jump first",
			s.last, s.hash, head.GetSeq(), head.GetHash())
	}
	return s, nil
}

// skipGaps has the trail begin behind its last gap, and reports whether there is one. A node that was long
// away lacks records for good, and so may all that are at hand.
func (t *trail) skipGaps(ctx context.Context) (found bool, err error) {
	for last := uint64(0); ; {
		records, err := t.next(ctx, last)
		if err != nil || len(records) == 0 {
			return found, err
		}
		for _, r := range records {
			if last != 0 && r.Seq > last+1 {
				t.after, found = r.Seq-1, true
			}
			last = r.Seq
		}
	}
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
