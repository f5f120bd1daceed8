package health

import (
	"fmt"
	"strings"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// namesShown is how many scopes a trouble names.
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

func ids(scopes []*controlpb.Scope) (all []string) {
	for _, s := range scopes {
		all = append(all, s.GetId())
	}
	return all
}

// scopeNames is "a", "a, b and c", or "19 scopes (a, b, c, ...)".
func scopeNames(names []string) string {
	if len(names) <= namesShown {
		return list(names)
	}
	return fmt.Sprintf("%d scopes (%s, ...)", len(names), strings.Join(names[:namesShown], ", "))
}

// subject names scopes, followed by the singular or the plural of a verb.
func subject(names []string, one, many string) string {
	if len(names) == 1 {
		return names[0] + " " + one
	}
	return scopeNames(names) + " " + many
}

// count is a number, followed by the singular or the plural of a phrase.
func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
