package shardset

import (
	"fmt"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// record changes a state as a registry that keeps four records would.
func record(s *logpb.State, kind core.EventKind, scope string) {
	if kind == core.EventScopeDeclared {
		s.Scopes = append(s.Scopes, &logpb.Scope{Spec: &logpb.ScopeSpec{Id: scope}})
	}
	s.Scopes = slices.DeleteFunc(s.Scopes, func(sc *logpb.Scope) bool { return kind == core.EventScopeRetired && sc.Spec.Id == scope })
	s.History = append(s.History[max(0, len(s.History)-3):], &core.Record{Kind: uint32(kind), Scope: scope, PrevHash: s.AuditHead})
	s.NextAuditSeq, s.AuditHead = s.NextAuditSeq+1, fmt.Appendf(nil, "%s%d%s", s.AuditHead, kind, scope)
}

func wantMissing(t *testing.T, c *Cache, s *logpb.State, name string, want ...int) *controlpb.ShardSummary {
	t.Helper()
	summary, err := c.Summary(name, func(look func(*logpb.State)) error { look(s); return nil })
	if got := Missing(summary, 3); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s lacks %v, want %v: %v", name, got, want, err)
	}
	return summary
}

func TestASummaryIsKeptUntilItsSetChanges(t *testing.T) {
	c, s := &Cache{}, &logpb.State{}
	record(s, core.EventScopeDeclared, Scope("a", 1))
	first := wantMissing(t, c, s, "a", 0, 2)
	record(s, core.EventElected, Scope("a", 1))
	record(s, core.EventScopeDeclared, Scope("b", 0))
	wantMissing(t, c, s, "b", 1, 2)
	if wantMissing(t, c, s, "a", 0, 2) != first {
		t.Error("an election or another set has discarded the summary")
	}
	record(s, core.EventScopeRetired, Scope("a", 1))
	wantMissing(t, c, s, "b", 1, 2)
	wantMissing(t, c, s, "a", 0, 1, 2)
	record(s, core.EventScopeDeclared, Scope("a", 2))
	for range 4 { // the declaration leaves the history
		record(s, core.EventElected, Scope("b", 0))
	}
	wantMissing(t, c, s, "a", 0, 1)
}

func TestAReplacedRegistryDiscardsTheSummaries(t *testing.T) {
	for records := range 3 {
		c, s, other := &Cache{}, &logpb.State{}, &logpb.State{}
		record(s, core.EventScopeDeclared, Scope("a", 1))
		wantMissing(t, c, s, "a", 0, 2)
		for range records {
			record(other, core.EventElected, "job")
		}
		wantMissing(t, c, other, "a", 0, 1, 2)
	}
}

func TestAStrayThatBecomesPermanentRaisesTheCount(t *testing.T) {
	c, s := &Cache{}, &logpb.State{}
	for shard := range 4 {
		record(s, core.EventScopeDeclared, Scope("a", shard))
	}
	for _, want := range []uint32{3, 4} {
		s.Scopes[3].OnDemand = want == 3
		if got := wantMissing(t, c, s, "a").GetScopes(); got != want {
			t.Errorf("the count is %d, want %d", got, want)
		}
	}
}
