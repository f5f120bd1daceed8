package health

import (
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// StuckDrains finds at most limit draining members with scopes that nobody else can lead.
func StuckDrains(g *registry.Registry, limit int) (found []*controlpb.Finding) {
	for _, id := range g.Draining() {
		if len(found) < limit && g.Member(id).Stuck > 0 {
			found = append(found, DrainStuck.finding(id, "the drain of "+id+" waits, because no other member can lead some of its scopes",
				"start another candidate, or cancel the drain"))
		}
	}
	return found
}
