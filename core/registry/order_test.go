package registry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAnOrderFollowsItsListAndReadsOnlyWhatHasChanged(t *testing.T) {
	const size, mostChanges, readsPerChange = 1000, 4, 32
	r, reads, made := rand.New(rand.NewPCG(1, 0)), 0, 0
	id := func(item *string) string { reads++; return *item }
	newItem := func() *string { made++; return new(fmt.Sprint(r.IntN(size), "/", made)) }
	var items []*string
	for range size {
		items = append(items, newItem())
	}
	o := newOrder(items, id, nil)
	for step := range 200 {
		items = slices.Clone(items)
		for range r.IntN(mostChanges + 1) {
			switch at, last := r.IntN(len(items)), len(items)-1; r.IntN(3) {
			case 0:
				items = append(items, newItem())
			case 1:
				items[at] = new(*items[at])
			default:
				items[at] = items[last]
				items = items[:last]
			}
		}
		reads = 0
		if o = newOrder(items, id, o); reads > mostChanges*readsPerChange {
			t.Fatalf("step %d: %d ids were read", step, reads)
		}
		var want []string
		after := []string{"", *items[0]}[step%2]
		for _, item := range items {
			if *item > after {
				want = append(want, *item)
			}
		}
		slices.Sort(want)
		if got := o.firstIDs(after, len(items), func(*string) bool { return true }); !slices.Equal(got, want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
	}
}
