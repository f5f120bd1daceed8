package transition

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	joining = logpb.Node_STAGE_JOINING
	voter   = logpb.Node_STAGE_VOTER
	leaving = logpb.Node_STAGE_LEAVING
)

// nodeWhere returns such a node, or nil.
func (s *State) nodeWhere(such func(*logpb.Node) bool) *logpb.Node {
	for _, id := range core.SortedKeys(s.Nodes) {
		if such(s.Nodes[id]) {
			return s.Nodes[id]
		}
	}
	return nil
}

func (s *State) node(name string) *logpb.Node {
	return s.nodeWhere(func(n *logpb.Node) bool { return n.Name == name })
}

func (s *State) removed(name string) bool {
	_, is := s.RemovedNodes[name]
	return is
}

// clashes reports whether n reuses the name of a removed or leaving node, or differs from the node with its name or id.
func (s *State) clashes(n *logpb.Node) bool {
	had := s.node(n.Name)
	if had == nil {
		return s.removed(n.Name) || s.Nodes[n.Id] != nil || slices.Contains(s.Voters, n.Id)
	}
	return had.Stage == leaving || identity(had) != identity(n)
}

func identity(n *logpb.Node) [5]any {
	return [5]any{n.GetId(), n.GetName(), n.GetPeerAddress(), n.GetHttpAddress(), n.GetGrpcAddress()}
}

// keepsNodes checks that a command changed no node.
func (s *Step) keepsNodes() {
	s.want(maps.EqualFunc(s.Before.Nodes, s.After.Nodes, func(x, y *logpb.Node) bool { return proto.Equal(x, y) }), "", "changed a node")
}

// requested checks that the table holds a node as the command asked, with the requester, and that the registrar is told.
func (s *Step) requested(n *logpb.Node, stage logpb.Node_Stage, replaces string) {
	now, c := s.After.node(n.Name), s.command
	s.want(identity(now) == identity(n) && now.Stage == stage && now.Replaces == replaces && s.Outcome.Nodes, "", "left the node {%v}", now)
	s.want(now.GetCorrelationId() == c.CorrelationId && now.GetActor() == c.Actor && now.GetWhy() == c.Why, "", "did not keep the requester")
}

func (s *Step) addNode(n *logpb.Node) {
	if s.code() == core.CodeLimit || !s.accepted("", refusal{s.Before.clashes(n), core.CodeConflict}) || s.Before.node(n.Name) != nil {
		s.keepsNodes()
		return
	}
	s.requested(n, joining, "")
}

func (s *Step) replaceNode(c *logpb.ReplaceNode) {
	b := s.Before
	old, by := b.node(c.Name), b.node(c.By.Name)
	done := by != nil && (b.removed(c.Name) || old != nil && by.Replaces == c.Name)
	rival := b.nodeWhere(func(n *logpb.Node) bool { return n.Replaces == c.Name && n.Stage != leaving })
	if s.code() == core.CodeLimit || !s.accepted("",
		refusal{b.clashes(c.By), core.CodeConflict},
		refusal{!done && old == nil, core.CodeNotFound},
		refusal{!done && (rival != nil || old.GetStage() != voter || by.GetStage() == voter), core.CodeConflict},
	) || done {
		s.keepsNodes()
		return
	}
	if by == nil {
		s.requested(c.By, joining, c.Name)
	} else {
		s.requested(by, by.Stage, c.Name)
	}
}

func (s *Step) removeNode(c *logpb.RemoveNode) {
	b := s.Before
	n := b.node(c.Name)
	done := b.removed(c.Name) || n.GetStage() == leaving
	left, heard := 0, 0
	for _, id := range b.Voters {
		if other := b.Nodes[id]; id != n.GetId() && (other == nil || other.Stage == voter) {
			if left++; slices.Contains(c.Reachable, id) {
				heard++
			}
		}
	}
	if !s.accepted("",
		refusal{!done && n == nil, core.CodeNotFound},
		refusal{n.GetStage() == voter && 2*heard <= left, core.CodeConflict},
	) || done {
		s.keepsNodes()
		return
	}
	s.requested(n, leaving, "")
}

func (s *Step) moveRegistrar(c *logpb.MoveRegistrar) {
	to := s.Before.node(c.To)
	s.keepsNodes()
	moved := s.accepted("",
		refusal{c.To != "" && to == nil, core.CodeNotFound},
		refusal{to != nil && to.Stage != voter, core.CodeConflict},
	)
	move, want := s.Outcome.Move, s.earlier.Move
	if moved {
		want = &registry.RegistrarMove{To: core.NodeID(to.GetId())}
	}
	s.want(move == want || move != nil && want != nil && *move == *want, "", "told the registrar %v", move)
}
