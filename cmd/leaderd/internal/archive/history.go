package archive

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// history is what a registry knows of its own past.
type history struct {
	jumpedTo uint64
	current  runID
	success  runID // the latest run that succeeded; zero if none has
	retried  runID // the previous run, if it failed or was interrupted in the current run's period
	// hasRecord reports whether the audit trail has a record.
	hasRecord func(context.Context, auditRecord) (bool, error)
}

// descendsFrom reports whether the registry has come from a backup's state, without a fence jump. A rebuilt or restored cluster
// has jumped, and a rolled-back one lacks the record. The runs that the registry remembers need no record, which the trail may
// have dropped.
func (h history) descendsFrom(ctx context.Context, r *receipt) (bool, error) {
	switch {
	case r.JumpedTo != h.jumpedTo || r.Run == runID{}:
		return false, nil
	case r.Run == h.success || r.Run == h.retried:
		return true, nil
	}
	return h.hasRecord(ctx, r.Record)
}

// ownSeries returns the series that the registry may prune, and their newest verified backup, if any. The first series has no
// backup yet. Its name follows from the registry, so that all attempts to begin it find each other's files.
func (h history) ownSeries(ctx context.Context, entries []*entry) (own []string, latest *entry, _ error) {
	used := map[string]bool{} // a series holds more than failed attempts at its first backup
	series := bySeries(entries)
	for _, name := range slices.Sorted(maps.Keys(series)) {
		used[name] = slices.ContainsFunc(series[name], func(e *entry) bool { return e.receipt != nil || e.unreadable != nil || e.number > 1 })
		newest := newestVerified(series[name])
		if newest == nil {
			continue
		}
		if is, err := h.descendsFrom(ctx, newest.receipt); err != nil {
			return nil, nil, fmt.Errorf("cannot read the audit trail: %w", err)
		} else if is {
			if own = append(own, name); latest == nil || newest.receipt.Run.Fence > latest.receipt.Run.Fence {
				latest = newest
			}
		}
	}
	for n := 0; ; n++ {
		sum := sha256.Sum256(fmt.Append(nil, h.jumpedTo, n))
		if name := fmt.Sprintf("%x", sum[:4]); !used[name] {
			return append([]string{name}, own...), latest, nil
		}
	}
}

// newestVerified returns the verified backup of a series' latest run, which runs that overlap need not give the highest number. It
// returns nil if there is none, or if a backup that may be newer has an unreadable receipt, because it could be another cluster's.
func newestVerified(series []*entry) (newest *entry) {
	for _, e := range series {
		if e.receipt != nil && (newest == nil || e.receipt.Run.Fence >= newest.receipt.Run.Fence) {
			newest = e
		}
	}
	if newest == nil || slices.ContainsFunc(series, func(e *entry) bool { return e.unreadable != nil && e.number >= newest.number }) {
		return nil
	}
	return newest
}

// missesLastBackup reports whether the place certainly lacks the registry's last backup, and any later one. A backup from
// before a fence jump does not count, because it may have been pruned before the restore.
func (h history) missesLastBackup(entries []*entry) bool {
	return h.success != runID{} && h.success.Fence >= h.jumpedTo && !slices.ContainsFunc(entries, func(e *entry) bool {
		return e.unreadable != nil || e.receipt != nil && e.receipt.JumpedTo == h.jumpedTo && e.receipt.Run.Fence >= h.success.Fence
	})
}
