package apply_test

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// A node that announces itself without some of its addresses keeps those it was added with, and
// adding it again changes nothing.
func TestAnAnnouncementKeepsUnknownAddresses(t *testing.T) {
	b := registrytest.NewFixture(t)
	node := &logpb.Node{Name: "n4", PeerAddress: "10.0.0.4:7413", HttpAddress: "10.0.0.4:7411", GrpcAddress: "10.0.0.4:7412"}
	add := func() {
		t.Helper()
		c := &logpb.Command{Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}}
		if err := registry.CompleteCommand(c); err != nil {
			t.Fatal(err)
		}
		if r := b.Do(c); r.Code != "" {
			t.Fatalf("%+v", r)
		}
	}
	add()
	b.Do(&logpb.Command{Kind: &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{
		Replica: uint64(registry.NodeIDOf("n4")), MaxVersion: registry.ProtocolVersion, Node: &logpb.Node{Name: "n4", PeerAddress: "10.0.0.5:7413"},
	}}})
	n, _ := b.Reg.Node("n4")
	if n.PeerAddress != "10.0.0.5:7413" || n.HTTPAddress != node.HttpAddress || n.GRPCAddress != node.GrpcAddress {
		t.Errorf("%+v", n)
	}
	node.PeerAddress = "10.0.0.5:7413"
	add()
}

// The nodes of a restored registry may have the old names on other machines. After a jump, the nodes keep their addresses.
func TestNewVotersHaveNoOldAddresses(t *testing.T) {
	b := registrytest.NewFixture(t)
	id := registry.NodeIDOf("n1")
	restore := registry.Relocation{Voters: []core.NodeID{id}}
	b.Reg.Relocate(restore)
	if err := b.Machine().IntroduceNode(id, &logpb.Node{Name: "n1", PeerAddress: "old:3", HttpAddress: "old:1", GrpcAddress: "old:2"}); err != nil {
		t.Fatal(err)
	}
	b.Reg.Relocate(registry.Relocation{JumpTo: registry.JumpAhead})
	if n, _ := b.Reg.Node("n1"); n.PeerAddress != "old:3" {
		t.Errorf("after a jump: %+v", n)
	}
	b.Reg.Relocate(restore)
	if n, _ := b.Reg.Node("n1"); n != (registry.NodeInfo{ID: id, Name: "n1", Stage: registry.NodeVoter}) {
		t.Errorf("after a restoration: %+v", n)
	}
}

// A repeated replacement succeeds. Replacing a removed node by one that the cluster does not have must not.
func TestReplacingARemovedNodeNeedsItsSuccessor(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Machine().State.RemovedNodes = map[string]uint64{"old": uint64(registry.NodeIDOf("old"))}
	node := &logpb.Node{Id: uint64(registry.NodeIDOf("new")), Name: "new", PeerAddress: "10.0.0.4:7413"}
	replace := func() *core.Result {
		return b.Do(&logpb.Command{Kind: &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: "old", By: node}}})
	}
	if r := replace(); r.Code != string(core.CodeNotFound) || !strings.Contains(r.Message, "was removed already") {
		t.Errorf("before the successor was added: %v", r)
	}
	b.Do(&logpb.Command{Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}})
	if r := replace(); r.Code != "" {
		t.Errorf("after the successor was added: %v", r)
	}
}
