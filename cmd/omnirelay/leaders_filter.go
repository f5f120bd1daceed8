package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

var errNoMatch = errors.New("no declared scope matches")

// undeclared reports whether err says that --scope selects nothing.
func undeclared(err error) bool {
	return isRefusal(err, core.CodeNotFound) || errors.Is(err, errNoMatch)
}

// filtersLeaders reports whether leaders status was given a pattern or --vacant.
func (a *asker) filtersLeaders() bool { return a.vacant || strings.Contains(a.scope, "*") }

// filteredScopes lists the scopes that --scope and --vacant select.
func (a *asker) filteredScopes(ctx context.Context) (*list, error) {
	answer, err := a.scopesMatching(ctx, a.scope)
	if err != nil {
		return a.scopeList(nil, a.scopeState), err
	}
	all := len(answer.Scopes)
	answer.Scopes = slices.DeleteFunc(answer.Scopes, func(s *controlpb.Scope) bool { return a.vacant && (s.GetLeader() != nil || s.GetIdle()) })
	l := a.scopeList(answer, a.shardState)
	if a.vacant {
		l.foot = fmt.Sprintf("%d of %s vacant", len(l.rows), plural(all, "scope"))
	}
	return l, nil
}

// shardState is like [printer.scopeState], but also marks a shard that is not open.
func (p *printer) shardState(s *controlpb.Scope) string {
	if s.GetOpening() {
		return strings.TrimSuffix("is not open yet, and "+p.scopeState(s), ", and -")
	}
	return p.scopeState(s)
}

// printMatchingLeaders prints the tokens of the scopes that match the pattern in --scope.
func (a *asker) printMatchingLeaders(ctx context.Context) error {
	if err := core.CheckScopePattern(a.scope); err != nil {
		return err
	}
	answer, err := a.ListLeaders(ctx, &controlpb.ListLeadersRequest{After: strings.TrimSuffix(a.scope, "*")})
	if err != nil {
		return err
	}
	answer.Tokens = slices.DeleteFunc(answer.Tokens, func(t *controlpb.LeadershipToken) bool { return !core.MatchScope(a.scope, t.GetScope()) })
	return a.print(answer)
}

// scopesMatching takes an id, a pattern, or "" for all scopes.
func (a *asker) scopesMatching(ctx context.Context, pattern string) (*controlpb.ListScopesResponse, error) {
	if !strings.Contains(pattern, "*") {
		return a.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: pattern})
	}
	if err := core.CheckScopePattern(pattern); err != nil {
		return nil, err
	}
	all, err := a.readSelected(ctx, []string{pattern}, false)
	if err != nil {
		return nil, err
	}
	if len(all.Scopes) == 0 {
		return nil, fmt.Errorf("%w %s", errNoMatch, pattern)
	}
	return all, nil
}
