package archive

import (
	"cmp"
	"context"
	"math"
	"slices"
)

// expired returns the entries of some series that are no longer needed, oldest first. The entries must be in the order of
// [readCatalog].
//
// A run that has lost its lease may still be working, so any file without a receipt may be about to get one. Two rules keep such
// runs from deleting the backups on which the other relies:
//   - The attempts at one backup share its number. Only the last of them counts as verified, and only the others are deleted
//     for lack of a receipt. Failed attempts therefore leave two files at most.
//   - Any other file expires only because of verified backups that are newer, and all runs agree on that order.
func expired(entries []*entry, own []string, keep int) (old []*entry) {
	type candidate struct {
		*entry
		fence      uint64 // of the first verified backup from this one on, which orders it among other series
		superseded bool   // by another attempt with the same number
	}
	var candidates []candidate // newest first
	series := bySeries(entries)
	for _, name := range own {
		fence, number := uint64(math.MaxUint64), 0
		for _, e := range slices.Backward(series[name]) {
			if e.receipt != nil {
				fence = min(fence, e.receipt.Run.Fence)
			}
			if candidates = append(candidates, candidate{e, fence, e.number == number}); e.size > 0 {
				number = e.number
			}
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.fence, a.fence) })
	newer, newerWithoutGaps := 0, false
	for _, c := range candidates {
		hasGaps := c.receipt != nil && c.receipt.Missing > 0
		switch {
		case c.unreadable != nil:
		case c.size == 0, c.receipt == nil && c.superseded, newer >= keep && (hasGaps || newerWithoutGaps):
			old = append(old, c.entry)
		case c.receipt != nil && !c.superseded:
			newer, newerWithoutGaps = newer+1, newerWithoutGaps || !hasGaps
		}
	}
	slices.Reverse(old)
	return old
}

// remove deletes entries, and returns their number. One file that cannot be deleted does not keep the others.
func remove(ctx context.Context, p place, entries []*entry) (removed int, err error) {
	for _, e := range entries {
		if failed := e.remove(ctx, p); failed != nil {
			err = failed
		} else {
			removed++
		}
	}
	return removed, err
}

// remove deletes the receipt last, so that an interruption leaves nothing that looks like an attempt.
func (e *entry) remove(ctx context.Context, p place) error {
	for _, name := range slices.Sorted(slices.Values(e.files)) {
		if err := p.Remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
