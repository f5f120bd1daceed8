package service

import (
	"cmp"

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

// selection is a part of a list whose items have yet to be read.
type selection struct {
	ids      []string
	next     *string
	revision uint64 // of the copy from which the ids come; 0 if the caller named one scope
}

// selectPart returns the ids that a part of a list has in a copy. take makes that copy, and its result selects the first n ids.
func (s *Server) selectPart(p part, take func(*registry.Registry) func(after string, n int) []string) (sel selection) {
	var first func(string, int) []string
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) { first, sel.revision = take(g), g.Revision() })
	sel.ids, sel.next = pageOf(first(p.after, p.size+1), p.size)
	return sel
}

// items returns the argument of inSlices. For the first part it stores the revision of the response, which nothing in the
// response is older than. A caller that follows the events from there therefore misses no change.
func (sel selection) items(p part, revision *uint64) func(*registry.Registry) []string {
	return func(g *registry.Registry) []string {
		if p.first {
			*revision = cmp.Or(sel.revision, g.Revision())
		}
		return sel.ids
	}
}
