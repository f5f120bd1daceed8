package summary

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// FindSharedAddresses adds to each set the addresses that several of its live workers publish. A standby counts, because it
// would get calls too.
func (s *Summary) FindSharedAddresses(sessions []registry.SessionStatus, now time.Time) {
	bySet := map[string]map[string][]*registry.SessionStatus{}
	for _, set := range s.Sets {
		bySet[set.Name] = map[string][]*registry.SessionStatus{}
	}
	for i := range sessions {
		w := &sessions[i]
		if w.Address == "" || w.Noted || w.SuspendedAt != 0 {
			continue
		}
		for _, stand := range w.Stands {
			sel := stand.GetSelector()
			byAddress := bySet[cmp.Or(sel.GetNamespace(), sel.GetLabels()[core.LabelNamespace])]
			if byAddress != nil && sel.GetKind() == core.KindShard {
				byAddress[w.Address] = slices.Compact(append(byAddress[w.Address], w))
			}
		}
	}
	for _, set := range s.Sets {
		for address, workers := range bySet[set.Name] {
			if n := livingTogether(workers, now); n > 1 {
				set.SharedAddresses, set.SharingWorkers = withExample(set.SharedAddresses, address), set.SharingWorkers+n
			}
		}
	}
}

// livingTogether counts the workers that are known to have run at the same time. A restarted worker finds the session of its dead
// predecessor, so it counts only once that session would have been marked unresponsive.
func livingTogether(workers []*registry.SessionStatus, now time.Time) (n uint32) {
	var ttl time.Duration
	for _, w := range workers {
		ttl = max(ttl, w.TTL)
	}
	for _, w := range workers {
		if now.Sub(time.Unix(0, w.ResponsiveSinceWall)) > core.NoteAfter(ttl)+ttl/10+time.Second { // with time for drift and for the write
			n++
		}
	}
	return n
}
