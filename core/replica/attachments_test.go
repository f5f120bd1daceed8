package replica

import (
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
)

func TestAConnectionIsTrackedUntilItsLastSessionLeaves(t *testing.T) {
	const conn = 7
	a := newAttachments()
	a.attach(0, 1, conn)
	a.attach(0, 2, conn)
	a.remove(1)
	if got := core.SortedKeys(a.byConn[conn]); !slices.Equal(got, []core.SessionID{2}) {
		t.Errorf("the connection has the sessions %v; want [2]", got)
	}
	a.remove(2)
	if len(a.byConn) != 0 {
		t.Errorf("connections without sessions remain: %v", a.byConn)
	}
}
