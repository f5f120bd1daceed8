package fence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// registry is who leads, as its gRPC client shows it.
type registry struct {
	led  map[string]uint64
	last int64
	next *controlpb.ListLeadersResponse // a second page
	err  error
}

func (r registry) ListLeaders(_ context.Context, q *controlpb.ListLeadersRequest, _ ...grpc.CallOption) (*controlpb.ListLeadersResponse, error) {
	if !q.GetLinearizable() || q.GetScope() != "" {
		return nil, errors.New("want a linearizable read of all scopes")
	}
	if r.err != nil || q.GetAfter() != "" {
		return r.next, r.err
	}
	page := &controlpb.ListLeadersResponse{LastFence: uint64(r.last)}
	for scope, fence := range r.led {
		page.Tokens = append(page.Tokens, &controlpb.LeadershipToken{Scope: scope, FenceToken: int64(fence)})
	}
	if r.next != nil {
		page.Next = new("a")
	}
	return page, nil
}

var _ Registry = controlpb.LeadershipRegistryServiceClient(nil)

// A guard that keeps nothing starts from what the registry says.
func TestTheRegistryIsAsked(t *testing.T) {
	g := newGuard(t, Options{Registry: registry{led: map[string]uint64{"s": 6}, last: 9}})
	stale(t, g.Admit(t.Context(), "s", 5), 5, 6)
	ok(t, g.Admit(t.Context(), "s", 6))
	// Of a scope that nobody led, all that was given is over. An event may be older than that.
	stale(t, g.Admit(t.Context(), "vacant", 9), 9, 10)
	ok(t, g.Observe("vacant", 4))
	stale(t, g.Admit(t.Context(), "vacant", 9), 9, 10)
	ok(t, g.Admit(t.Context(), "vacant", 10))

	fails := errors.New("no registrar")
	if _, err := New(t.Context(), Options{Registry: registry{err: fails}}); !errors.Is(err, fails) {
		t.Errorf("started without an answer: %v", err)
	}
}

// Kept marks and the registry's: the higher counts.
func TestTheRegistryBesideKeptMarks(t *testing.T) {
	disk := &shelf{marks: map[string]uint64{"a": 7, "b": 7, "c": 20}}
	g := newGuard(t, Options{Marks: disk, Registry: registry{led: map[string]uint64{"a": 9}, last: 12}})
	for scope, required := range map[string]uint64{"a": 9, "b": 13, "c": 20, "new": 13} {
		stale(t, g.Admit(t.Context(), scope, required-1), required-1, required)
	}
	ok(t, g.Admit(t.Context(), "a", 9))
	if disk.marks["a"] != 9 {
		t.Errorf("what is kept: %v", disk.marks)
	}
}

func TestTheRegistrysAnswerIsChecked(t *testing.T) {
	many := map[string]uint64{}
	for i := range core.MaxGuardScopes + 1 {
		many[fmt.Sprintf("s%d", i)] = 1
	}
	for name, r := range map[string]registry{
		"scope":    {led: map[string]uint64{"a b": 1}, last: 1},
		"no fence": {led: map[string]uint64{"s": 0}, last: 1},
		"huge":     {led: map[string]uint64{"s": MaxFence + 1}, last: int64(MaxFence + 1)},
		"too many": {led: many, last: 1},
	} {
		if _, err := New(t.Context(), Options{Registry: r}); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	// The second page is of a later moment: who was elected meanwhile is as good as a vacancy was.
	led, last, err := leaders(t.Context(), registry{led: map[string]uint64{"a": 9}, last: 11, next: &controlpb.ListLeadersResponse{LastFence: 13,
		Tokens: []*controlpb.LeadershipToken{{Scope: "b", FenceToken: 13}, {Scope: "c", FenceToken: 11}}}})
	if err != nil || last != 11 || !maps.Equal(led, map[string]uint64{"a": 9, "c": 11}) {
		t.Errorf("two pages: %v, %d, %v", led, last, err)
	}
}
