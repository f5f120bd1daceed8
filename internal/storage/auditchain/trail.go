// Package auditchain puts an audit trail together from its stored copies, reads it in order, and verifies its hash chain.
package auditchain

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

// PageSize is how many audit records are read at once.
const PageSize = 1_000

// Reader returns the audit records behind the one with the number after, up to PageSize of
// them; none: these were the last.
type Reader = func(ctx context.Context, after uint64) ([]*core.Record, error)

// Trail is the audit trail of a registry behind the record with the number after: what was written down, and
// then what only the registry has.
type Trail struct {
	After  uint64
	Page   Reader         // nil: nothing was written down
	Newest []*core.Record // consecutive, up to the last that the registry made
}

// Summary describes a trail that was verified.
type Summary struct {
	First, Last uint64 // numbers of its records; 0: there are none
	Hash        []byte // of the last one
	Missing     uint64 // how many records between first and last it lacks
	FirstGap    uint64 // the first of them
}

func (s Summary) String() string {
	if s.Last == 0 {
		return "no records"
	}
	return fmt.Sprintf("%d records, %d to %d, the last with hash %x", s.Last-s.First+1-s.Missing, s.First, s.Last, s.Hash)
}

// ReportGaps prints a warning if records are missing.
func (s Summary) ReportGaps(out io.Writer) {
	if s.Missing > 0 {
		fmt.Fprintf(out, "Warning: The audit trail has gaps. %d records, starting with record %d, are missing or do not match their hashes.\n", s.Missing, s.FirstGap)
	}
}

// Each visits the trail in order, in runs of at most PageSize consecutive records. It checks the chain between the
// gaps, and that it ends where the registry says.
func (t *Trail) Each(ctx context.Context, visit func([]*core.Record) error) (s Summary, err error) {
	var last *core.Record
	for records := []*core.Record(nil); ; {
		if len(records) == 0 {
			if records, err = t.next(ctx, max(t.After, s.Last)); err != nil {
				return s, err
			}
		}
		if len(records) == 0 {
			break
		}
		run := FirstRun(records)
		if last != nil && run[0].Seq > last.Seq+1 {
			s.Missing, s.FirstGap, last = s.Missing+run[0].Seq-last.Seq-1, cmp.Or(s.FirstGap, last.Seq+1), nil
		}
		if err := registry.VerifyChain(last, run); err != nil {
			return s, err
		}
		last, records = run[len(run)-1], records[len(run):]
		s.First, s.Last, s.Hash = cmp.Or(s.First, run[0].Seq), last.Seq, last.Hash
		if err := visit(run); err != nil {
			return s, err
		}
	}
	if head := t.head(); last != nil && !bytes.Equal(s.Hash, head.GetHash()) {
		return s, fmt.Errorf("the audit trail ends with record %d (%x), but the registry's last record is %d (%x); if the store lost writes, run leaderd fence jump first",
			s.Last, s.Hash, head.GetSeq(), head.GetHash())
	}
	return s, nil
}

// head is the last record that the registry made; nil: none.
func (t *Trail) head() *core.Record {
	if len(t.Newest) == 0 {
		return nil
	}
	return t.Newest[len(t.Newest)-1]
}

func (t *Trail) next(ctx context.Context, after uint64) ([]*core.Record, error) {
	if t.Page != nil {
		records, err := t.Page(ctx, after)
		// Those behind the head were made since the registry was read.
		records = slices.DeleteFunc(records, func(r *core.Record) bool { return r.Seq > t.head().GetSeq() })
		if err != nil || len(records) > 0 {
			return records, err
		}
	}
	records := t.Newest[sort.Search(len(t.Newest), func(i int) bool { return t.Newest[i].Seq > after }):]
	return records[:min(len(records), PageSize)], nil
}

// FirstRun returns the records up to the first break in their sequence numbers.
func FirstRun(records []*core.Record) []*core.Record {
	for i := 1; i < len(records); i++ {
		if records[i].Seq != records[i-1].Seq+1 {
			return records[:i]
		}
	}
	return records
}
