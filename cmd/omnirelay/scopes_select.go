package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// selected reads the scopes that ids and patterns select, with everything that was acknowledged before.
func (a *asker) selected(ctx context.Context, selectors ...string) (*controlpb.ListScopesResponse, error) {
	return a.readSelected(ctx, selectors, true)
}

func (a *asker) readSelected(ctx context.Context, selectors []string, linearizable bool) (*controlpb.ListScopesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	return selectScopes(selectors, func(after string) (*controlpb.ListScopesResponse, error) {
		page, request := &controlpb.ListScopesResponse{}, &controlpb.ListScopesRequest{After: after, Linearizable: linearizable}
		return page, a.explain(ctx, a.call(ctx, controlpb.LeadershipRegistryService_ListScopes_FullMethodName, request, page, nil))
	})
}

// selectScopes returns the scopes that ids and patterns select, at the revision of the first page. Lists are sorted, so it skips the
// pages between them. An invalid id or pattern selects nothing.
func selectScopes(selectors []string, pageAfter func(string) (*controlpb.ListScopesResponse, error)) (*controlpb.ListScopesResponse, error) {
	selectors = slices.DeleteFunc(slices.Clone(selectors), func(s string) bool { return core.CheckScopePattern(s) != nil })
	before := func(selector string) string { return selector[:len(selector)-1] } // sorts before all that it selects
	slices.SortFunc(selectors, func(a, b string) int { return strings.Compare(before(a), before(b)) })

	all, after, more := &controlpb.ListScopesResponse{}, "", true
	ids, patterns := map[string]bool{}, []string{}
	for _, selector := range selectors {
		if strings.HasSuffix(selector, "*") {
			patterns = append(patterns, selector)
		} else {
			ids[selector] = true
		}
		for after = max(after, before(selector)); more && (ids[selector] && after < selector || !ids[selector] && core.MatchScope(selector, after)); {
			page, err := pageAfter(after)
			if err != nil {
				return nil, err
			}
			all.Revision, all.Scopes = cmp.Or(all.Revision, page.GetRevision()), append(all.Scopes, page.GetScopes()...)
			after, more = page.GetNext(), page.GetNext() != ""
		}
	}
	all.Scopes = slices.DeleteFunc(all.Scopes, func(s *controlpb.Scope) bool {
		return !ids[s.GetId()] && !slices.ContainsFunc(patterns, func(pattern string) bool { return core.MatchScope(pattern, s.GetId()) })
	})
	return all, nil
}
