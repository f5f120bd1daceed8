package lease

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// Requests are lost, repeated and reordered, and the registry soon forgets its replies.
func TestTheLatestIntentOfEachSelectorPrevails(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		w, want := newLateWorld(t), map[string]int32{}
		w.g.Limit(core.MaxViewBytes, registry.Limits{Replies: 6})
		for range 60 {
			selector := &logpb.Selector{Id: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(r, "scope")}
			switch action := rapid.IntRange(0, 5).Draw(r, "action"); {
			case action == 0:
				want[selector.Id] = rapid.Int32Range(0, 9).Draw(r, "priority")
				if err := w.m.Stand(selector, want[selector.Id]); err != nil {
					r.Fatal(err)
				}
			case action == 1:
				delete(want, selector.Id)
				w.m.Withdraw(selector)
			case action == 2 || len(w.copies) == 0:
				w.requests()
			case action == 3:
				w.apply(rapid.SampledFrom(w.copies).Draw(r, "unanswered"))
			default:
				w.deliver(w.copies[len(w.copies)-1-rapid.IntRange(0, len(w.copies)-1).Draw(r, "age")])
			}
		}
		for range 3 {
			w.m.Attached(0)
			w.settle()
		}
		for _, c := range slices.Backward(w.copies) {
			w.apply(c)
		}
		s, _ := w.g.Session(w.m.Session())
		got := map[string]int32{}
		for _, stand := range s.Stands {
			got[stand.Selector.Id] = stand.Priority
		}
		if !maps.Equal(got, want) {
			r.Fatalf("the registry has the priorities %v, want %v", got, want)
		}
	})
}

func TestIntentsTravelTogetherWithinTheLimitOfAStream(t *testing.T) {
	w := newLateWorld(t)
	for i := range 100 {
		if err := w.m.Stand(&logpb.Selector{Id: fmt.Sprint("s/", i)}, 0); err != nil {
			t.Fatal(err)
		}
	}
	var rounds []int
	for all := w.requests(); len(all) > 0; all = w.requests() {
		rounds = append(rounds, len(all))
		for _, c := range all {
			w.deliver(c)
		}
	}
	if !slices.Equal(rounds, []int{40, 40, 20}) {
		t.Errorf("the rounds had %v requests", rounds)
	}
}

func TestOneRefusedResultDoesNotCountAgainstTheOthers(t *testing.T) {
	w := newLateWorld(t)
	w.m.Finish("late", 1, nil)
	w.m.Finish("timely", 2, nil)
	var sizes []int
	got := map[string]string{}
	for all := w.requests(); len(all) > 0; all = w.requests() {
		for _, c := range all {
			answer, finished := &core.Result{}, c.GetResign().Finished
			if sizes = append(sizes, len(finished)); finished[0].Scope == "late" {
				answer = &core.Result{Code: string(core.CodeNotLeader), Message: "refused"}
			}
			w.m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: c.RequestId, Result: answer}})
		}
		for _, change := range w.m.TakeOutput().Changes {
			got[change.Token.Scope] = change.Reason
		}
	}
	if !slices.Equal(sizes, []int{2, 1, 1}) || !maps.Equal(got, map[string]string{"late": "refused", "timely": ""}) {
		t.Errorf("requests with %v results were reported as %q", sizes, got)
	}
}
