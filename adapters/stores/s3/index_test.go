package s3

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// An index and its objects hold what a map would, whatever is written and dropped.
func TestIndexHoldsWhatWasWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.Custom(func(t *rapid.T) string {
			return fmt.Sprintf("%s/%02d", rapid.SampledFrom([]string{"a", "e", "s"}).Draw(t, "kind"), rapid.IntRange(0, 30).Draw(t, "number"))
		})
		x := &index{StoredIndex: &logpb.StoredIndex{Server: "s"}}
		named := 0
		objects, model := map[string]*logpb.StoredCells{}, map[string]string{}
		for i := range rapid.IntRange(1, 40).Draw(t, "changes") {
			c := &store.Change{Server: "s"}
			if rapid.IntRange(0, 2).Draw(t, "drops") == 0 {
				from, to := name.Draw(t, "from"), name.Draw(t, "to")
				c.Drop = [][2]string{{min(from, to), max(from, to)}}
				maps.DeleteFunc(model, func(name, _ string) bool { return name >= min(from, to) && name < max(from, to) })
			}
			for _, n := range rapid.SliceOfNDistinct(name, 0, 6, rapid.ID).Draw(t, "names") {
				if len(c.Drop) > 0 && n >= c.Drop[0][0] && n < c.Drop[0][1] {
					continue // never both
				}
				value := fmt.Sprintf("%*d", rapid.SampledFrom([]int{1, indexBytes / 3, batchBytes / 3}).Draw(t, "size"), i)
				c.Write = append(c.Write, store.Cell{Name: n, Value: []byte(value)})
				model[n] = value
			}
			before := proto.CloneOf(x.StoredIndex)
			next, ok := x.next(c, nil)
			if !ok {
				t.Fatal("the change was not made")
			}
			maps.Copy(objects, spill(next, func() string { named++; return fmt.Sprint(named) }))
			if !proto.Equal(before, x.StoredIndex) {
				t.Fatal("the index of before was changed")
			}
			for _, gone := range unnamed(next, slices.Collect(maps.Keys(objects))) {
				delete(objects, gone)
			}
			x = &index{StoredIndex: next}
			compare(t, x, objects, model, name.Draw(t, "low"), name.Draw(t, "high"))
		}
	})
}

func compare(t *rapid.T, x *index, objects map[string]*logpb.StoredCells, model map[string]string, a, b string) {
	r := store.Range{From: min(a, b), To: max(a, b), Most: rapid.IntRange(1, 50).Draw(t, "most"), Bytes: rapid.SampledFrom([]int{1, indexBytes, 10 * batchBytes}).Draw(t, "bytes")}
	found, err := x.gather(r, func() bool { return false }, func(object string) (*logpb.StoredCells, error) {
		if objects[object] == nil {
			return nil, errNone
		}
		return objects[object], nil
	})
	if err != nil {
		t.Fatal(err)
	}
	size := 0
	for _, n := range slices.Sorted(maps.Keys(model)) {
		if n < r.From || n >= r.To {
			continue
		}
		if len(found) == 0 {
			if size == 0 || size+len(model[n]) <= r.Bytes && r.Most > 0 {
				t.Fatalf("%s is missing", n)
			}
			return
		}
		if found[0].Name != n || string(found[0].Value) != model[n] {
			t.Fatalf("%s instead of %s", found[0].Name, n)
		}
		size, found, r.Most = size+len(model[n]), found[1:], r.Most-1
	}
	if len(found) > 0 {
		t.Fatalf("%s was dropped", found[0].Name)
	}
}
