package copies

import (
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestAHandoverCountsOnlyIfAFaultBreaksIt(t *testing.T) {
	for kind, want := range map[core.EventKind][]time.Duration{core.EventSteppedDown: nil, core.EventExpired: {5 * sec}} {
		w := New(Options{Seed: 1})
		leader, successor := &appCopy{role: service, ttl: 4 * sec}, &appCopy{role: service, ttl: 4 * sec}
		w.progress.byName["successor"] = successor
		w.noteLeader(leader, core.Token{Scope: "s", Fence: 1})
		w.Now = int64(sec)
		w.noteLoss(core.Token{Scope: "s", Fence: 1}, core.ReasonResigned)
		w.Now = int64(6 * sec)
		w.noteRecord(&core.Record{Kind: uint32(kind), Scope: "s", Fence: 2, MemberId: "successor"})
		w.noteLeader(leader, core.Token{Scope: "s", Fence: 3})
		if !slices.Equal(w.result.Failovers, want) {
			t.Errorf("after %v, the failovers are %v, want %v", kind, w.result.Failovers, want)
		}
	}
}
