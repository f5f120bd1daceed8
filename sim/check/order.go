package check

import (
	"cmp"
	"slices"
)

// fits reports whether an observation is right after so many steps.
type fits func(steps int, o *operation) bool

// orderable reports whether each operation can take effect between its call and its return, with the steps in the order of
// their numbers, and each observation where it fits.
//
// No search is needed. An observation changes nothing, so it can take effect as soon as it fits. While none fits, only the
// next step can follow.
func orderable(ops []operation, fit fits) bool {
	uncalled := make([]*operation, len(ops))
	for i := range ops {
		if uncalled[i] = &ops[i]; ops[i].back < ops[i].call {
			return false
		}
	}
	unreturned := slices.Clone(uncalled)
	slices.SortFunc(uncalled, func(a, b *operation) int { return cmp.Compare(a.call, b.call) })
	slices.SortFunc(unreturned, func(a, b *operation) int { return cmp.Compare(a.back, b.back) })

	var open []*operation // called, but not in effect yet
	steps := 0
	for _, due := range unreturned {
		for len(uncalled) > 0 && uncalled[0].call <= due.back {
			open, uncalled = append(open, uncalled[0]), uncalled[1:]
		}
		for {
			open = slices.DeleteFunc(open, func(o *operation) bool { return o.step == 0 && fit(steps, o) })
			if !slices.Contains(open, due) {
				break
			}
			next := slices.IndexFunc(open, func(o *operation) bool { return o.step == steps+1 })
			if next < 0 {
				return false
			}
			open, steps = slices.Delete(open, next, next+1), steps+1
		}
	}
	return true
}
