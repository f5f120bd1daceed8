package archive

import (
	"context"
	"slices"
)

// maxSeries limits a place, because nothing prunes an earlier series. Nodes that do not share their directory begin one
// whenever another node has taken the previous backup.
const maxSeries = 50

// countSeries counts the series that have a verified backup.
func countSeries(entries []*entry) int {
	verified := map[string]bool{}
	for _, e := range entries {
		if e.receipt != nil {
			verified[e.series] = true
		}
	}
	return len(verified)
}

// lineage is what a registry knows of its own backups.
type lineage struct {
	jumpedTo uint64
	current  runID
	success  runID // the latest run that succeeded; zero if none has
	failure  runID // the run before the current one, if it failed or was interrupted
	retry    bool  // failure and current belong to the same period
}

// predecessor returns the backup that a registry continues, or nil if it must begin a new series. A cluster that was
// rebuilt remembers no run of the series, one that was rolled back does not remember the latest, and one that was
// restored has made a fence jump. The entries must be in the order of [readCatalog].
func (l lineage) predecessor(entries []*entry) *entry {
	newest := map[string]*entry{}
	for _, e := range entries {
		// Runs that overlap give their backups the same number.
		if n := newest[e.series]; e.receipt != nil && (n == nil || e.number > n.number || e.receipt.Run.Fence >= n.receipt.Run.Fence) {
			newest[e.series] = e
		}
	}
	for _, run := range []runID{l.current, l.failure, l.success} {
		for _, e := range entries {
			if e == newest[e.series] && run != (runID{}) && e.receipt.Run == run && e.receipt.JumpedTo == l.jumpedTo {
				return e
			}
		}
	}
	return nil
}

// expired returns the entries of a series that are no longer needed. The entries must be in the order of [readCatalog].
//
// An entry expires only because of verified backups that are newer. Runs that overlap agree on that order, so they
// cannot delete each other's reasons. An entry without a receipt may be about to get one, so it is treated as if its
// trail had no gaps.
func expired(entries []*entry, series string, keep int) (old []*entry) {
	newer, newerWithoutGaps := 0, false
	for _, e := range slices.Backward(entries) {
		if e.series != series {
			continue
		}
		hasGaps := e.receipt != nil && e.receipt.Missing > 0
		if newer >= keep && (hasGaps || newerWithoutGaps) {
			old = append(old, e)
		}
		if e.receipt != nil {
			newer, newerWithoutGaps = newer+1, newerWithoutGaps || !hasGaps
		}
	}
	return old
}

// prune deletes the expired backups of a series, and returns their number. One file that cannot be deleted does not keep
// the others.
func prune(ctx context.Context, p place, cluster, series string, keep int) (pruned int, err error) {
	entries, _, err := readCatalog(ctx, p, cluster)
	if err != nil {
		return 0, err
	}
	for _, e := range expired(entries, series, keep) {
		if failed := e.remove(ctx, p); failed != nil {
			err = failed
		} else {
			pruned++
		}
	}
	return pruned, err
}

func (e *entry) remove(ctx context.Context, p place) error {
	for _, name := range e.files {
		if err := p.Remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
