package registry

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Nodes may use more than the members' share of the session table. A member that restarts must still get its session.
func TestAFullSessionTableAdmitsASessionThatAddsNothing(t *testing.T) {
	s := newScript(t, "open a stands=custom quota=a")
	s.g.heldBytes += memberSessionBytes
	s.refused("open b stands=custom quota=b", core.CodeLimit, "all sessions")
	s.ok("open a stands=custom quota=a replaces=1")
}

func TestNodeNamesAreHostNames(t *testing.T) {
	for name, want := range map[string]bool{
		"a": true, "az.09-AZ": true, "Z": true, strings.Repeat("a", core.MaxNodeName): true,
		"": false, "-a": false, "a-": false, ".a": false, "a.": false, strings.Repeat("a", core.MaxNodeName+1): false,
		"a/a": false, "a:a": false, "a@a": false, "a[a": false, "a`a": false, "a{a": false, "a_a": false,
	} {
		if err := checkNodeName("name", name); (err == nil) != want {
			t.Errorf("%q: got %v; valid: %t", name, err, want)
		}
	}
}

// A repeated replacement succeeds. Replacing a removed node by one that the cluster does not have must not.
func TestReplacingARemovedNodeNeedsItsSuccessor(t *testing.T) {
	b := newRegistryBench(t)
	b.g.state.RemovedNodes = map[string]uint64{"old": uint64(NodeIDOf("old"))}
	node := &logpb.Node{Id: uint64(NodeIDOf("new")), Name: "new", PeerAddress: "10.0.0.4:7413"}
	replace := func() *core.Result {
		return b.do(&logpb.Command{Kind: &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: "old", By: node}}})
	}
	if r := replace(); r.Code != string(core.CodeNotFound) || !strings.Contains(r.Message, "was removed already") {
		t.Errorf("before the successor was added: %v", r)
	}
	b.do(&logpb.Command{Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}})
	if r := replace(); r.Code != "" {
		t.Errorf("after the successor was added: %v", r)
	}
}

func TestAJumpGoesAboveATokenThatEqualsTheClock(t *testing.T) {
	const clock = 1 << 40
	for above, want := range map[uint64]uint64{clock - 1: clock, clock: clock + JumpAhead, clock + 1: clock + 1 + JumpAhead} {
		if got := JumpTo(above, clock<<10); got != want {
			t.Errorf("above %d: got %d, want %d", above, got, want)
		}
	}
}
