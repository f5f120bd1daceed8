package summary

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// First picks the first N of many scopes, without sorting them all.
type First struct {
	N     int
	Order func(a, b string) int // compares ids
	Seen  int                   // how many scopes were added

	kept []registry.CensusEntry
	last string // no later id is among the first; empty until that is known
}

// ByImportance puts global-control first and shards last, so that a large set hides no other scope.
func ByImportance(a, b string) int {
	rank := func(id string) int {
		switch {
		case id == core.GlobalControl:
			return 0
		case !strings.HasPrefix(id, core.KindShard+"/"):
			return 1
		}
		return 2
	}
	return cmp.Or(rank(a)-rank(b), strings.Compare(a, b))
}

// Add offers a scope.
func (f *First) Add(e *registry.CensusEntry) {
	if f.Seen++; f.N == 0 || f.last != "" && f.Order(e.Scope.Spec.Id, f.last) > 0 {
		return
	}
	if f.kept = append(f.kept, *e); len(f.kept) == 2*f.N {
		f.last = f.Sorted()[f.N-1].Scope.Spec.Id
	}
}

// Sorted returns the first scopes.
func (f *First) Sorted() []registry.CensusEntry {
	slices.SortFunc(f.kept, func(a, b registry.CensusEntry) int { return f.Order(a.Scope.Spec.Id, b.Scope.Spec.Id) })
	f.kept = f.kept[:min(len(f.kept), f.N)]
	return f.kept
}

// Omitted counts the scopes that are not among the first.
func (f *First) Omitted() int { return max(0, f.Seen-f.N) }
