package registry

import (
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A node that announces itself without some of its addresses keeps those it was added with, and
// adding it again changes nothing.
func TestAnAnnouncementKeepsUnknownAddresses(t *testing.T) {
	b := newRegistryBench(t)
	node := &logpb.Node{Name: "n4", PeerAddress: "10.0.0.4:7413", HttpAddress: "10.0.0.4:7411", GrpcAddress: "10.0.0.4:7412"}
	add := func() {
		t.Helper()
		c := &logpb.Command{Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}}
		if err := CompleteCommand(c); err != nil {
			t.Fatal(err)
		}
		if r := b.do(c); r.Code != "" {
			t.Fatalf("%+v", r)
		}
	}
	add()
	b.do(&logpb.Command{Kind: &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{
		Replica: uint64(NodeIDOf("n4")), MaxVersion: ProtocolVersion, Node: &logpb.Node{Name: "n4", PeerAddress: "10.0.0.5:7413"},
	}}})
	n, _ := b.g.Node("n4")
	if n.PeerAddress != "10.0.0.5:7413" || n.HTTPAddress != node.HttpAddress || n.GRPCAddress != node.GrpcAddress {
		t.Errorf("%+v", n)
	}
	node.PeerAddress = "10.0.0.5:7413"
	add()
}

// The nodes of a restored registry may have the old names on other machines. Those of a jump stay
// where they are.
func TestNewVotersHaveNoOldAddresses(t *testing.T) {
	b := newRegistryBench(t)
	id := NodeIDOf("n1")
	restore := Relocation{Voters: []core.NodeID{id}}
	b.g.Relocate(restore)
	if err := b.g.introduceNode(id, &logpb.Node{Name: "n1", PeerAddress: "old:3", HttpAddress: "old:1", GrpcAddress: "old:2"}); err != nil {
		t.Fatal(err)
	}
	b.g.Relocate(Relocation{JumpTo: JumpAhead})
	if n, _ := b.g.Node("n1"); n.PeerAddress != "old:3" {
		t.Errorf("after a jump: %+v", n)
	}
	b.g.Relocate(restore)
	if n, _ := b.g.Node("n1"); n != (NodeInfo{ID: id, Name: "n1", Stage: NodeVoter}) {
		t.Errorf("after a restoration: %+v", n)
	}
}
