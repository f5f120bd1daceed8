package tables

import (
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// FamilyZone is one zone of a family of scopes that are spread together. They have the same kind and the same namespace.
// Scopes without a namespace must have the same path, which is their id up to the last slash.
type FamilyZone struct{ kind, namespace, path, label, zone string }

// ZoneOf returns the zone of a session for this scope. It is empty if the scope has no placement.
func (s *Scope) ZoneOf(x *Session) string { return x.Labels[s.Spec.Placement.GetLabel()] }

// Spreads reports whether the scope's placement spreads its family over zones.
func (s *Scope) Spreads() bool { return s.Spec.Placement.GetSpread() }

// FamilyZoneOf returns a session's zone within the family of a scope, which must have a placement.
func (g *Tables) FamilyZoneOf(sc *Scope, x *Session) FamilyZone {
	z := FamilyZone{kind: sc.Spec.Kind, namespace: sc.Spec.Labels[core.LabelNamespace], label: sc.Spec.Placement.Label, zone: sc.ZoneOf(x)}
	if id := sc.Spec.Id; z.namespace == "" && g.Follows(rule.FamiliesByPath) {
		z.path = id[:strings.LastIndexByte(id, '/')+1]
	}
	return z
}

// CountSpread adds a led scope to the count of its zone (sign 1), or subtracts it (sign -1).
func (g *Tables) CountSpread(sc *Scope, sign int) {
	if sc.LeaderSession == nil || !sc.Spreads() {
		return
	}
	z := g.FamilyZoneOf(sc, sc.LeaderSession)
	g.Spread[z] += sign
	if g.Spread[z] == 0 {
		delete(g.Spread, z)
	}
}

// RecountSpread counts the families again, because a new protocol version may define them differently.
func (g *Tables) RecountSpread() {
	clear(g.Spread)
	for _, p := range g.State.Scopes {
		g.CountSpread(g.Scopes[p.Spec.Id], 1)
	}
}
