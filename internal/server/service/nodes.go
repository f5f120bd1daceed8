package service

import (
	"context"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// ListNodes tells which nodes keep the registry, and how far changes of them are.
func (s *Server) ListNodes(context.Context, *controlpb.ListNodesRequest) (*controlpb.ListNodesResponse, error) {
	answer := &controlpb.ListNodesResponse{Store: s.o.Store}
	err := s.Read(func(g *registry.Registry, st replica.Status) {
		answer.Revision, answer.Removed = g.Revision(), g.RemovedNodes()
		for _, n := range g.Nodes() {
			answer.Nodes = append(answer.Nodes, withReachability(nodeProto(n, &st), g))
		}
	})
	return answer, err
}

// storeRaft is the store that the nodes keep themselves.
const storeRaft = "raft"

// keepsNodes refuses to change the nodes of a registry that another server keeps.
func (s *Server) keepsNodes(err error, what string) error {
	if err == nil && s.o.Store != storeRaft {
		return &core.Error{Code: core.CodeUnsupported, Message: fmt.Sprintf(
			"this registry is stored in %s, so the configuration files define its nodes; %s", s.o.Store, what)}
	}
	return err
}

// AddNode adds a registry node. For administrators.
func (s *Server) AddNode(ctx context.Context, r *controlpb.AddNodeRequest) (*controlpb.AddNodeResponse, error) {
	may := func(c access.Caller) error {
		return s.keepsNodes(c.MayAdmin(), "add the new node to mesh.leadership.peers on every node, and restart them one at a time")
	}
	result, err := ofOperator(ctx, s, may, wire.AddNodeCommand, r)
	return &controlpb.AddNodeResponse{Revision: result.GetRevision()}, err
}

// RemoveNode removes a registry node. For administrators.
func (s *Server) RemoveNode(ctx context.Context, r *controlpb.RemoveNodeRequest) (*controlpb.RemoveNodeResponse, error) {
	may := func(c access.Caller) error {
		return s.keepsNodes(c.MayAdmin(), "stop the node, remove it from mesh.leadership.peers on the other nodes, and restart them one at a time")
	}
	result, err := ofOperator(ctx, s, may, wire.RemoveNodeCommand, r)
	return &controlpb.RemoveNodeResponse{Revision: result.GetRevision()}, err
}

// ReplaceNode adds a node and removes another. For administrators.
func (s *Server) ReplaceNode(ctx context.Context, r *controlpb.ReplaceNodeRequest) (*controlpb.ReplaceNodeResponse, error) {
	may := func(c access.Caller) error {
		return s.keepsNodes(c.MayAdmin(), "start another node with the same id, and it will read the registry from the store")
	}
	result, err := ofOperator(ctx, s, may, wire.ReplaceNodeCommand, r)
	return &controlpb.ReplaceNodeResponse{Revision: result.GetRevision()}, err
}

// MoveRegistrar hands the log on. For operators.
func (s *Server) MoveRegistrar(ctx context.Context, r *controlpb.MoveRegistrarRequest) (*controlpb.MoveRegistrarResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.MoveRegistrarCommand, r)
	return &controlpb.MoveRegistrarResponse{Revision: result.GetRevision()}, err
}

// nodeProto converts a node that keeps the registry, with what the status of the asked
// node says of it.
func nodeProto(n registry.NodeInfo, st *replica.Status) *controlpb.Node {
	p := &controlpb.Node{Name: n.Name, Stage: n.Stage.String(), Registrar: n.ID == st.Registrar,
		PeerAddress: n.PeerAddress, HttpAddress: n.HTTPAddress, GrpcAddress: n.GRPCAddress, Replaces: n.Replaces}
	for _, progress := range st.Nodes {
		if progress.ID == n.ID {
			p.Match, p.Reachable = &progress.Match, &progress.Active
		}
	}
	return p
}
