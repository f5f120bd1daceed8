package auditchain

import (
	"bytes"
	"context"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// maxSeq is above the number of every genuine record. A forged number beyond it must not end the search.
const maxSeq = 1 << 53

// Salvage returns the audit trail that ends with newest. It takes the earlier records from whichever source has them
// intact, and leaves a gap where none does. If a record does not follow its predecessor, either may be forged, so both
// are left out. The trail can be read once.
func Salvage(newest []*core.Record, sources ...Reader) *Trail {
	var held *core.Record // the latest record, which waits for the check of its successor
	suspect, done := false, len(newest) == 0
	page := func(ctx context.Context, _ uint64) (good []*core.Record, _ error) {
		for len(good) == 0 && !done {
			run, err := earliestRun(ctx, held.GetSeq(), sources)
			if err != nil {
				return nil, err
			}
			if run = slices.DeleteFunc(run, func(r *core.Record) bool { return r.Seq >= newest[0].Seq }); len(run) == 0 {
				run, done = newest[:1], true
			}
			for i, r := range run {
				broken := held != nil && r.Seq == held.Seq+1 && registry.VerifyChain(held, run[i:i+1]) != nil
				if held != nil && !suspect && !broken {
					good = append(good, held)
				}
				held, suspect = r, broken
			}
		}
		return good, nil
	}
	return &Trail{Page: page, Newest: newest}
}

// Contains reports whether the trail that [Salvage] would read has an intact record with this number and hash.
func Contains(ctx context.Context, seq uint64, hash []byte, newest []*core.Record, sources ...Reader) (bool, error) {
	var err error
	if len(newest) > 0 && seq > 0 && seq < newest[0].Seq {
		newest, err = earliestRun(ctx, seq-1, sources)
	}
	return slices.ContainsFunc(newest, func(r *core.Record) bool { return r.Seq == seq && bytes.Equal(r.Hash, hash) }), err
}

// earliestRun returns the run of intact records that starts soonest after a sequence number.
func earliestRun(ctx context.Context, after uint64, sources []Reader) (earliest []*core.Record, _ error) {
	for _, source := range sources {
		run, err := intactRun(ctx, after, source)
		switch {
		case err != nil:
			return nil, err
		case len(run) > 0 && run[0].Seq == after+1:
			return run, nil
		case len(run) > 0 && (earliest == nil || run[0].Seq < earliest[0].Seq):
			earliest = run
		}
	}
	return earliest, nil
}

// intactRun returns the next consecutive records of a source that match their hashes.
func intactRun(ctx context.Context, after uint64, source Reader) (run []*core.Record, _ error) {
	for len(run) == 0 {
		page, err := source(ctx, after)
		if err != nil || len(page) == 0 {
			return nil, err
		}
		for i, r := range page {
			if len(run) > 0 && r.Seq != run[len(run)-1].Seq+1 {
				break
			}
			if r.Seq > after && registry.VerifyChain(nil, page[i:i+1]) == nil {
				run = append(run, r)
			}
		}
		after = max(after+1, min(page[len(page)-1].Seq, maxSeq))
	}
	return run, nil
}
