package registry

import (
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
)

func renews(s *Subscription, g *Registry) bool {
	items, _ := s.PollAt(0, 0, g, 100)
	return slices.ContainsFunc(items, func(item StreamItem) bool { return item.Kind == core.EventRenewed })
}

// A reader that learns of a leader from a new snapshot, not from its election, is told of its renewals.
func TestRenewalsGoOnAfterAResync(t *testing.T) {
	b := newRegistryBench(t)
	b.g.Limit(core.MaxViewBytes, Limits{History: 1})
	s := NewSubscription(Filter{}, nil).WithRenewals()
	if renews(s, b.g) {
		t.Fatal("a renewal without a leader")
	}
	b.open("a")
	b.declare("s", "t")
	if !renews(s, b.g) {
		t.Error("no renewal after the new snapshot")
	}
}

// The leaders of a copy that is behind the reader may be ones that the reader has seen go.
func TestACopyBehindTheReaderRenewsNobody(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	b.declare("s")
	s := NewSubscription(Filter{}, &core.Cursor{Revision: b.g.Revision() + 1}).WithRenewals()
	if renews(s, b.g) {
		t.Error("a renewal from behind the cursor")
	}
	b.open("b")
	if !renews(s, b.g) {
		t.Error("no renewal once the copy has caught up")
	}
}
