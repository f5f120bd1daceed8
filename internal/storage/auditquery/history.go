package auditquery

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Recent returns the records that the registry has in memory between the sequence numbers of q. They can be searched after the
// registry is released. The extent is that of all its records; if it has none, the extent begins with the next record.
func Recent(h *registry.History, q Query) ([]*core.Record, Extent) {
	all := h.Records()
	if len(all) == 0 {
		last, _ := h.Head()
		return nil, Extent{First: last + 1, Last: last}
	}
	extent := Extent{First: h.First().Seq, Last: h.Last().Seq, FirstWallNs: h.First().WallNs}
	if q.After >= extent.First {
		all, _ = h.AfterSeq(q.After, len(all))
	}
	end, _ := slices.BinarySearchFunc(all, q.Before, func(r *core.Record, seq uint64) int { return cmp.Compare(r.Seq, seq) })
	return slices.Clone(all[:end]), extent
}

// Search searches records that are in memory, oldest first.
func Search(all []*core.Record, q Query) (page Page) {
	for i := range all {
		r := all[i]
		if q.Descending {
			r = all[len(all)-1-i]
		}
		if !q.Matches(r) {
			continue
		}
		if len(page.Records) == q.Limit {
			page.StoppedAt = page.Records[q.Limit-1].Seq
			break
		}
		page.Records = append(page.Records, r)
	}
	return page
}

// JoinExtents puts the stored records that are older than the history before it.
func JoinExtents(stored, history Extent) Extent {
	if stored.First == 0 || stored.First >= history.First {
		return history
	}
	all := Extent{First: stored.First, FirstWallNs: stored.FirstWallNs, Last: history.Last}
	for _, g := range stored.Gaps {
		if g.First < history.First {
			all.Gaps = append(all.Gaps, Gap{First: g.First, Last: min(g.Last, history.First-1)})
		}
	}
	if n := len(all.Gaps); n > 0 && all.Gaps[n-1].Last == stored.Last {
		all.Gaps[n-1].Last = history.First - 1
	} else if stored.Last+1 < history.First {
		all.Gaps = append(all.Gaps, Gap{First: stored.Last + 1, Last: history.First - 1})
	}
	return all
}
