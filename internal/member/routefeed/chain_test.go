package routefeed

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestEachChangeIsEncodedOnceForRoutersOutOfStep(t *testing.T) {
	const groups = 20 // which read in turn
	virtual.Test(t, func(t *testing.T) {
		n, changes, encoded := newNode(t, "open a stands=custom"), 4*groups, uint64(0)
		cursors, seen := slices.Repeat([]core.Cursor{n.End()}, 2*groups), map[*Message]bool{}
		for change := range changes {
			n.do(fmt.Sprint("declare s", change))
			time.Sleep(Heartbeat / groups) // the pace of a mass move
			for i := change % groups; i < len(cursors); i += groups {
				for cursors[i] != n.End() {
					m := coretest.Must(n.Update("", cursors[i], cursors[i]))
					if !seen[m] {
						seen[m], encoded = true, encoded+m.Cursor.Revision-cursors[i].Revision
					}
					cursors[i] = m.Cursor
				}
			}
		}
		if each := float64(encoded) / float64(changes); each > 1 {
			t.Errorf("each change was encoded %.1f times", each)
		}
	})
}

func TestALateRouterJoinsTheChain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := newNode(t, "open a stands=custom")
		start := n.End()
		want := func(who, pattern string, after, end core.Cursor, updates ...int) {
			t.Helper()
			var got []int
			m := coretest.Must(n.Updates(pattern, after, after))
			n.deliver(&Reader{Apply: func(u Update) { got = append(got, len(slices.Concat(u.Parts...))) }}, m.Batches)
			if m.Cursor != end || !slices.Equal(got, updates) {
				t.Errorf("%s got updates of %v routes up to %v, want %v up to %v", who, got, m.Cursor, updates, end)
			}
		}
		declare := func(scope string) core.Cursor { n.do("declare " + scope); return n.End() }
		first, second := declare("s/1"), declare("s/2")
		want("the first router", "", start, second, 2)
		third := declare("s/3")
		want("the first router", "", second, third, 1)
		fourth := declare("s/4")
		want("a late router", "", start, third, 2, 1)
		want("a router beside the chain", "", first, third, 2)
		want("a router with another pattern", "s/*", first, fourth, 3)
		time.Sleep(time.Second)
		want("a slow router", "", start, fourth, 4)
	})
}
