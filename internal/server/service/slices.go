package service

import (
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// A node applies no entry and renews no lease while a read holds its registry. A read that grows with the number of scopes
// therefore works on a copy, such as a [registry.Census]. If it needs the registry's indexes, it uses inSlices.

// MaxSlice is how many scopes, sessions or keys a read examines before it releases the registry: a few milliseconds' worth.
// It is more than a page has, so a page of plain items shows one revision.
const MaxSlice = 2048

// holder calls its argument while it holds the registry, or fails.
type holder func(func(*registry.Registry, replica.Status)) error

// viewStale is a holder that never fails, because it accepts a copy that may be stale.
func (s *Server) viewStale(f func(*registry.Registry, replica.Status)) error {
	s.o.Source.View(f)
	return nil
}

// inSlices reads items in order, and releases the registry whenever it has examined [MaxSlice] things. Each item shows one revision.
//
// The first slice calls items. Every slice calls begin, whose result reads one item and returns how many further things it has examined.
func inSlices[T any](hold holder, items func(*registry.Registry) []T, begin func(*registry.Registry) func(T) (further int)) error {
	var left []T
	for first := true; first || len(left) > 0; first = false {
		err := hold(func(g *registry.Registry, _ replica.Status) {
			if first {
				left = items(g)
			}
			read := begin(g)
			for examined := 0; examined < MaxSlice && len(left) > 0; left = left[1:] {
				examined += 1 + read(left[0])
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eachInSlices is like inSlices for items that are known already, and a copy that may be stale.
func eachInSlices[T any](s *Server, items []T, begin func(*registry.Registry) func(T) (further int)) {
	if len(items) > 0 {
		_ = inSlices(s.viewStale, func(*registry.Registry) []T { return items }, begin)
	}
}

// partOf returns the items argument of inSlices for a part of a list. It stores the revision at which the response starts.
func partOf(p part, ids []string, revision *uint64) func(*registry.Registry) []string {
	return func(g *registry.Registry) []string {
		if p.first {
			*revision = g.Revision()
		}
		return ids
	}
}

// listing copies the scopes and sessions.
func (s *Server) listing() (all *registry.Listing) {
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) { all = g.List() })
	return all
}
