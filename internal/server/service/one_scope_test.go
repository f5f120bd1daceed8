package service_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Allocations stand for the work: the index of candidacies needs one for each session.
func TestReadingOneScopeDoesNotIndexAllSessions(t *testing.T) {
	const sessions = 200
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, func(s settings) { s.options.SessionsPerMember = sessions + 1 })
		n, ctx := w.nodes[0], w.ctx()
		w.declare("own")
		open, _ := wire.OpenSessionCommand(openRequest("node-1", "own"))
		open.RequestId = "own"
		if _, err := n.Do(ctx, open); err != nil {
			t.Fatal(err)
		}
		read := func(scope string) *controlpb.Scope {
			answer, err := n.service.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: scope})
			if err != nil {
				t.Fatal(err)
			}
			return answer.Scopes[0]
		}
		app := n.member("all")
		for i := range sessions {
			app.open("all", fmt.Sprint("app/", i))
		}
		synctest.Wait()
		for _, scope := range []string{"app/0", "own"} {
			if allocations := testing.AllocsPerRun(20, func() { read(scope) }); allocations >= sessions {
				t.Errorf("reading %s takes %v allocations", scope, allocations)
			}
		}
		if app.open("all", "own"); read("own").GetLedByNode().GetWaitingMember() != "all" {
			t.Error("a new candidate is not reported")
		}
	})
}
