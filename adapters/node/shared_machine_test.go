package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestOneNodeKnowsWhichVotersShareAMachine(t *testing.T) {
	all, nodes := configs(t, "a", "b", "c"), make([]*node.Node, 3)
	startOn := func(i int, machine string) {
		t.Setenv("LEADERD_MACHINE", machine)
		nodes[i] = start(t, all[i])
	}
	// notes waits until a's status has the machines, and returns its notes.
	notes := func(machines string) string {
		var status *controlpb.ReadStatusResponse
		poll.Until(t, "the machines "+machines, func() bool {
			status, _ = controlpb.NewLeadershipMeshServiceClient(nodes[0].Client()).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
			var got []string
			for _, n := range status.GetNodes() {
				got = append(got, n.GetMachine())
			}
			return status.GetStale() == "" && strings.Join(got, " ") == machines
		})
		return strings.Join(health.Advisor{}.Judge([]health.View{{Name: "a", Status: status}}, time.Now()).Notes, "\n")
	}
	for i, machine := range []string{"one", "two", "two"} {
		startOn(i, machine)
	}
	if got := notes("one two two"); !strings.Contains(got, "2 of the 3 voters (b, c) share the machine two") {
		t.Errorf("got the notes %q", got)
	}
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	startOn(2, "three")
	if got := notes("one two three"); strings.Contains(got, "share") {
		t.Errorf("after c has moved, got the notes %q", got)
	}
}
