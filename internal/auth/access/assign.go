package access

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// maxAssigns is the maximum length of [Grant.Assigns].
const maxAssigns = 64

// MayAssign returns nil if the caller's member may place all of the scopes while it leads coordinator. Each scope must
// match [Grant.Assigns] of a grant that covers coordinator.
func (c Caller) MayAssign(coordinator *logpb.ScopeSpec, scopes []string) error {
	if c.Member == "" {
		return c.denied(string(RoleMember), "")
	}
	known := facts{id: coordinator.GetId(), kind: coordinator.GetKind(), labels: coordinator.GetLabels()}
	var patterns []string
	for _, g := range c.validGrants() {
		if g.matches(known) {
			patterns = append(patterns, g.Assigns...)
		}
	}
	for _, id := range scopes {
		if !slices.ContainsFunc(patterns, func(pattern string) bool { return core.MatchScope(pattern, id) }) {
			return c.denied(fmt.Sprintf("a grant to assign %s as the leader of %s", clip(id), clip(known.id)),
				fmt.Sprintf("add {id: %s, assigns: [%q]} to this member's scopes in access.grants", clip(known.id), clip(above(id))))
		}
	}
	return nil
}

func (g Grant) checkAssigns() error {
	if len(g.Assigns) > maxAssigns {
		return fmt.Errorf("assigns: %d entries; at most %d are allowed", len(g.Assigns), maxAssigns)
	}
	for i, pattern := range g.Assigns {
		if err := core.CheckScopePattern(pattern); err != nil && pattern != EveryScope {
			return fmt.Errorf("assigns[%d]: %s", i, core.AsRefusal(err).Message)
		}
	}
	return nil
}
