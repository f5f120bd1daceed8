package health

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// StuckDrains finds at most limit draining members with scopes that nobody else can lead.
func StuckDrains(census *registry.Census, limit int) (found []*controlpb.Finding) {
	draining := census.Draining()
	for _, id := range core.SortedKeys(draining) {
		if len(found) < limit && draining[id].Stuck > 0 {
			found = append(found, DrainStuck.finding(id, "the drain of "+id+" waits, because no other member can lead some of its scopes",
				"start another candidate, or cancel the drain"))
		}
	}
	return found
}
