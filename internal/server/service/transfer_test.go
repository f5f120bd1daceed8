package service_test

import (
	"testing"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestATransferSaysThatItsSuccessorAlreadyLeads(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.declare("job")
		n := w.nodes[0]
		n.member("worker-1").open("worker-1", "job")
		n.member("worker-2").open("worker-2", "job")
		c := n.client(transport.RoleAdmin).registry
		for i, step := range []struct {
			member, process string
			already         bool
		}{{"worker-1", "", true}, {"worker-2", "", false}, {"worker-1", "session-1", true}, {"", "", false}, {"", "session-1", true}} {
			answer, err := c.Transfer(w.ctx(), &controlpb.TransferRequest{Scope: "job", ToMember: step.member, ToProcess: step.process})
			if err != nil || answer.AlreadyLeads != step.already {
				t.Errorf("step %d: got %v, %v", i, answer, err)
			}
		}
	})
}
