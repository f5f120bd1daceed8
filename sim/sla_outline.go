package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// outline remembers the scopes of whichever replica was last ahead of the others. It does the job of the mirrors in a
// large world, where the checks would otherwise look at every scope whenever another replica gets ahead.
type outline struct {
	revision uint64
	source   *registry.Registry
	scopes   []*logpb.Scope
}

// follow makes the outline show g, and returns the scopes that differ.
func (o *outline) follow(g *registry.Registry) difference {
	d, now := difference{from: o.revision}, g.State().Scopes
	both := min(len(now), len(o.scopes))
	for i, sc := range now[:both] {
		if had := o.scopes[i]; had != sc && (g == o.source || !sameCalmLeadership(had, sc)) {
			d.scopes = append(d.scopes, had.Spec.Id, sc.Spec.Id)
		}
	}
	for _, sc := range slices.Concat(o.scopes[both:], now[both:]) {
		d.scopes = append(d.scopes, sc.Spec.Id)
	}
	o.revision, o.source, o.scopes = g.Revision(), g, append(o.scopes[:0], now...)
	d.scopes = slices.Compact(d.scopes) // halves the list before the slow sort
	slices.Sort(d.scopes)
	d.scopes = slices.Compact(d.scopes)
	return d
}

// sameCalmLeadership reports whether two replicas' messages show one leadership with nothing pending. A fence
// belongs to one scope, and a [Deployment] never changes a specification.
func sameCalmLeadership(a, b *logpb.Scope) bool {
	calm := func(sc *logpb.Scope) bool {
		return sc.Leader != 0 && sc.Ask == nil && sc.Assigned == nil && len(sc.Rests) == 0
	}
	return a.Fence == b.Fence && a.Leader == b.Leader && calm(a) && calm(b)
}
