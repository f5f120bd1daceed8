package client

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// fallBehind makes a node stop answering its members, after some notices about an overload.
func (n *node) fallBehind(notices ...bool) {
	n.change(func() {
		for a := range n.streams {
			for _, is := range notices {
				a.send(&controlpb.AttachResponse{Kind: &controlpb.AttachResponse_Overloaded{Overloaded: is}})
			}
		}
		n.mute = true
	})
}

func TestAMemberStaysWithAnOverloadedNodeUntilItsSessionEnds(t *testing.T) {
	for name, notices := range map[string][]bool{"no notice": nil, "overloaded": {true}, "no longer": {true, false}} {
		virtual.Run(t, name, func(t *testing.T) {
			r := newRegistry(t, "a")
			nodes := []*node{r.serve(), r.serve()}
			c := newClient(t, "alice", nodes, func(o *Options) { o.TTL = 2 * time.Second })
			next(t, "a call", stand(t, c, "a").begun)
			first := attachedTo(c, nodes...)
			c.caller.nodes.noteAnnounced(first.address) // or the member may dial it again, as it would a load balancer
			first.fallBehind(notices...)
			if time.Sleep(1500 * time.Millisecond); (attachedTo(c, nodes...) == first) != (name == "overloaded") {
				t.Errorf("it is attached to the first node: %v", name != "overloaded")
			}
			if time.Sleep(time.Second); attachedTo(c, nodes...) == first {
				t.Error("it has stayed after losing its session")
			}
		})
	}
}

func TestSlowNodesCostOneConnectionEachUnlessTheyMayBeBalanced(t *testing.T) {
	for name, own := range map[string]bool{"own addresses": true, "load balancers": false} {
		virtual.Run(t, name, func(t *testing.T) {
			var log callLog
			r := newRegistry(t, "a")
			nodes := []*node{r.serve(), r.serve(), r.serve()}
			c := newClient(t, "alice", nodes, log.record)
			next(t, "a call", stand(t, c, "a").begun)
			for _, n := range nodes {
				if n.change(func() { n.mute = true }); own {
					c.caller.nodes.noteAnnounced(n.address)
				}
			}
			time.Sleep(connectFor / 2)
			if conns := log.carrying(controlpb.LeadershipMemberService_Attach_FullMethodName); (len(conns) == len(nodes)) != own {
				t.Errorf("the member has used the connections %v", conns)
			}
		})
	}
}
