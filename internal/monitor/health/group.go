package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// namesShown is how many scopes, members or processes a trouble names.
const namesShown = 3

// groupBy collects the items that have the same key, in the order of their first appearance.
func groupBy[T any](items []T, key func(T) string) (groups [][]T) {
	index := map[string]int{}
	for _, item := range items {
		k := key(item)
		if _, known := index[k]; !known {
			index[k], groups = len(groups), append(groups, nil)
		}
		groups[index[k]] = append(groups[index[k]], item)
	}
	return groups
}

// each returns one text for each item.
func each[T any](items []T, text func(T) string) (all []string) {
	for _, item := range items {
		all = append(all, text(item))
	}
	return all
}

func ids(scopes []*controlpb.Scope) []string { return each(scopes, (*controlpb.Scope).GetId) }

// subjectOf returns the set of a shard, or else the scope itself.
func subjectOf(scope string) string { return cmp.Or(summary.SetOf(scope), scope) }

// setsAndScopes returns each [subjectOf] some scopes once.
func setsAndScopes(scopes []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(each(scopes, subjectOf))))
}

// someOf is "a", "a, b and c", or "19 scopes (a, b, c, ...)".
func someOf(things string, names []string) string { return firstOf(len(names), things, names) }

// firstOf is like [someOf] for n things, of which only the first are named.
func firstOf(n int, things string, names []string) string {
	if n <= namesShown {
		return list(names)
	}
	return fmt.Sprintf("%d %s (%s, ...)", n, things, strings.Join(names[:min(len(names), namesShown)], ", "))
}

// subject names scopes, followed by the singular or the plural of a verb.
func subject(names []string, one, many string) string {
	if len(names) == 1 {
		return names[0] + " " + one
	}
	return someOf("scopes", names) + " " + many
}

// count is a number, followed by the singular or the plural of a phrase.
func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
