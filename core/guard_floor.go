package core

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

const (
	// everyScope is the pattern of the floor that applies to all scopes.
	everyScope = "*"
	// maxFloors limits the floors of single prefixes. Further prefixes use the floor of every scope.
	maxFloors = 1_024
	// A prefix is trimmed alone if it has at least one in this many marks.
	busyPrefixShare = 8
)

// IsFloor reports whether a key of [Guard.Marks] names a floor instead of a scope. The key "job/*" holds the
// lowest fencing token for scopes without a mark whose ids start with "job/", and "*" holds that for all scopes.
func IsFloor(key string) bool {
	prefix, found := strings.CutSuffix(key, "/*")
	return key == everyScope || found && checkName("scope", prefix, MaxScopeSegment) == nil
}

// Floors returns a copy of the floors, which is empty until the guard has forgotten marks.
func (g *Guard) Floors() map[string]uint64 { return maps.Clone(g.floors) }

// prefixOf returns the first name of a scope id, or "" if the id has only one.
func prefixOf(scope string) string { return scope[:max(strings.IndexByte(scope, '/'), 0)] }

func (g *Guard) floor(scope string) uint64 {
	if len(g.floors) == 0 {
		return 0
	}
	return max(g.floors[everyScope], g.floors[prefixOf(scope)+"/*"])
}

// MakeRoom forgets marks until another scope fits, and returns their scopes. [Guard.Admit] calls it when needed.
// Call it first to learn which stored marks you may delete, after you have stored [Guard.Floors].
func (g *Guard) MakeRoom() (forgotten []string) {
	for len(g.marks) >= g.limit {
		prefix, alone := g.busiestPrefix()
		pattern := prefix + "/*"
		if !alone || prefix == "" || g.floors[pattern] == 0 && len(g.floors) >= maxFloors {
			pattern = everyScope
		}
		candidates := slices.DeleteFunc(slices.Clone(g.marks), func(m guardMark) bool { return alone && prefixOf(m.scope) != prefix })
		for _, m := range dispensable(candidates) {
			g.floors[pattern] = max(g.floors[pattern], m.fence)
			g.remove(m.scope)
			forgotten = append(forgotten, m.scope)
		}
	}
	return forgotten
}

// busiestPrefix returns the prefix with the most marks, and whether it has enough to make room alone. A stream of
// short-lived scopes under one prefix then leaves the leaders of all other prefixes undisturbed.
func (g *Guard) busiestPrefix() (busiest string, alone bool) {
	counts, most := map[string]int{}, 0
	for _, m := range g.marks {
		prefix := prefixOf(m.scope)
		if counts[prefix]++; counts[prefix] > most {
			busiest, most = prefix, counts[prefix]
		}
	}
	return busiest, most*busyPrefixShare >= len(g.marks)
}

// dispensable returns a quarter of marks: of the half that was used least recently, those with the lowest tokens.
// The first rule keeps the marks of active leaders. The second keeps a wrong, huge token out of the floor, where
// it would lock out the leaders of other scopes.
func dispensable(marks []guardMark) []guardMark {
	slices.SortFunc(marks, func(a, b guardMark) int { return cmp.Or(cmp.Compare(a.used, b.used), cmp.Compare(a.fence, b.fence)) })
	marks = marks[:(len(marks)+1)/2]
	slices.SortFunc(marks, func(a, b guardMark) int { return cmp.Compare(a.fence, b.fence) })
	return marks[:(len(marks)+1)/2]
}

func (g *Guard) remove(scope string) {
	i, last := g.index[scope], len(g.marks)-1
	g.marks[i], g.index[g.marks[last].scope] = g.marks[last], i
	g.marks = slices.Delete(g.marks, last, last+1)
	delete(g.index, scope)
}
