package auditquery

import "github.com/omnirelay/leadership/core/registry"

// SearchHistory searches the records that the registry has in memory. If it has none, the extent begins with the next
// record.
func SearchHistory(h *registry.History, q Query) (page Page, extent Extent) {
	all := h.Records()
	if len(all) == 0 {
		last, _ := h.Head()
		return page, Extent{First: last + 1, Last: last}
	}
	extent = Extent{First: h.First().Seq, Last: h.Last().Seq, FirstWallNs: h.First().WallNs}
	if q.After >= extent.First {
		all, _ = h.AfterSeq(q.After, len(all))
	}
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
	return page, extent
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
