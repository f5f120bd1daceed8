package tables

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The reply window agrees with a list that never forgets a request.
func TestReplyWindowForgetsByType(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newReplyWindow(&logpb.State{})
		w.Limit = rapid.IntRange(1, 6).Draw(t, "limit")
		executed := map[string]uint64{}
		for index := uint64(1); index <= 40; index++ {
			id := fmt.Sprint("r", rapid.IntRange(0, 25).Draw(t, "request"))
			at, before := executed[id]
			// A retry carries its original base, which precedes its execution.
			base := index - 1
			if before {
				base = rapid.Uint64Range(0, at-1).Draw(t, "base")
			}
			switch r := w.lookup(id, base, index); {
			case r == nil && before:
				t.Fatalf("%s, executed at %d, passes again at %d with base %d", id, at, index, base)
			case r == nil:
				w.Add(id, index, &core.Result{Revision: index})
				executed[id] = index
			case r.Code == "" && r.Revision != at:
				t.Fatalf("%s was replied to with that of %d, not %d", id, r.Revision, at)
			case r.Code != "" && !before:
				t.Fatalf("%s is new and was refused: %v", id, r)
			}
			if len(w.ByRequest) > w.Limit || len(w.ByRequest) != len(w.state.Replies) {
				t.Fatalf("%d replies are kept, %d in order, of %d", len(w.ByRequest), len(w.state.Replies), w.Limit)
			}
		}
	})
}
