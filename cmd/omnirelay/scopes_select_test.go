package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testseed"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// selectFrom selects from sorted ids, which come in pages of three.
func selectFrom(t *testing.T, declared, selectors []string) (ids []string, pages int) {
	answer, err := selectScopes(selectors, func(after string) (*controlpb.ListScopesResponse, error) {
		pages++
		page := &controlpb.ListScopesResponse{}
		first, _ := slices.BinarySearch(declared, after+"\x00")
		for _, id := range declared[first:min(first+3, len(declared))] {
			page.Scopes = append(page.Scopes, &controlpb.Scope{Id: id})
		}
		if first+3 < len(declared) {
			page.Next = &declared[first+2]
		}
		return page, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range answer.GetScopes() {
		ids = append(ids, s.GetId())
	}
	return ids, pages
}

func TestSkippingPagesLosesNoSelectedScope(t *testing.T) {
	random := testseed.Rand(t)
	name := func() string {
		segments := []string{"a", "a-b", "a0", "ab", "b", "z"}
		id := segments[random.IntN(len(segments))]
		for range random.IntN(3) {
			id += "/" + segments[random.IntN(len(segments))]
		}
		return id
	}
	for range 2000 {
		var declared []string
		for range random.IntN(60) {
			declared = append(declared, name())
		}
		declared = slices.Compact(slices.Sorted(slices.Values(declared)))
		selectors := []string{"", "not valid"}
		for range random.IntN(6) {
			selectors = append(selectors, name()+[]string{"", "/*"}[random.IntN(2)])
		}
		want := slices.DeleteFunc(slices.Clone(declared), func(id string) bool {
			return !slices.ContainsFunc(selectors, func(s string) bool { return core.MatchScope(s, id) })
		})
		if got, pages := selectFrom(t, declared, selectors); !slices.Equal(got, want) || pages > len(declared)/3+1 {
			t.Fatalf("%q of %q: got %q from %d pages, want %q", selectors, declared, got, pages, want)
		}
	}
}

func TestAFewScopesCostAFewPages(t *testing.T) {
	var declared []string
	for i := range 900 {
		declared = append(declared, fmt.Sprintf("set-%03d/%d", i/3, i%3))
	}
	if got, pages := selectFrom(t, declared, []string{"set-250/*", "set-007/1"}); len(got) != 4 || pages > 3 {
		t.Errorf("got %q from %d pages; want 4 scopes from at most 3", got, pages)
	}
}
