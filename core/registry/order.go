package registry

import (
	"iter"
	"slices"
	"sort"
	"strings"
)

// order sorts a list of immutable messages by id, without moving them.
type order[M comparable] struct {
	items     []M
	id        func(M) string
	positions []int32 // in items; later orders may share it
}

// newOrder sorts items. The registry keeps an item at its position for as long as it can, so newOrder reads only the ids of the
// items that differ from those of an earlier order. That may be nil, or come from any other list.
func newOrder[M comparable](items []M, id func(M) string, earlier *order[M]) *order[M] {
	o := &order[M]{items: items, id: id}
	if earlier == nil {
		earlier = &order[M]{}
	}
	type entry struct {
		id string // read once, because the items are scattered in memory
		at int32
	}
	var added []entry
	stays := make([]bool, len(earlier.items))
	for i, item := range items {
		if i < len(stays) && (item == earlier.items[i] || id(item) == id(earlier.items[i])) {
			stays[i] = true
		} else {
			added = append(added, entry{id(item), int32(i)})
		}
	}
	if len(added) == 0 && len(items) == len(earlier.items) { // as for most pages of a list
		o.positions = earlier.positions
		return o
	}
	slices.SortFunc(added, func(a, b entry) int { return strings.Compare(a.id, b.id) })

	o.positions = make([]int32, 0, len(items))
	left := earlier.positions
	keep := func(n int) {
		for _, at := range left[:n] {
			if stays[at] {
				o.positions = append(o.positions, at)
			}
		}
		left = left[n:]
	}
	for _, e := range added {
		keep(earlier.countUpTo(left, e.id))
		o.positions = append(o.positions, e.at)
	}
	keep(len(left))
	return o
}

// countUpTo counts the sorted positions whose ids are at most last.
func (o *order[M]) countUpTo(positions []int32, last string) int {
	return sort.Search(len(positions), func(i int) bool { return o.id(o.items[positions[i]]) > last })
}

// after yields the items with higher ids, in order.
func (o *order[M]) after(id string) iter.Seq[M] {
	return func(yield func(M) bool) {
		for _, at := range o.positions[o.countUpTo(o.positions, id):] {
			if !yield(o.items[at]) {
				return
			}
		}
	}
}

// first returns the first n items with higher ids that wanted accepts.
func (o *order[M]) first(after string, n int, wanted func(M) bool) (found []M) {
	for item := range o.after(after) {
		if len(found) >= n {
			break
		}
		if wanted(item) {
			found = append(found, item)
		}
	}
	return found
}

// firstIDs is like first, but returns the ids.
func (o *order[M]) firstIDs(after string, n int, wanted func(M) bool) (ids []string) {
	found := o.first(after, n, wanted)
	ids = slices.Grow(ids, len(found))
	for _, item := range found {
		ids = append(ids, o.id(item))
	}
	return ids
}
