package wire

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// MaxMoves bounds the moves of one Rebalance. DefaultMoves is the limit if the request has
// none.
const (
	MaxMoves     = 256
	DefaultMoves = 64
)

// AddNodeCommand converts a request.
func AddNodeCommand(r *controlpb.AddNodeRequest) (*logpb.Command, error) {
	c, err := commandOf(r)
	if err != nil {
		return nil, err
	}
	node, err := newNode("node", r.GetNode())
	c.Kind = &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}
	return c, err
}

// RemoveNodeCommand converts a request.
func RemoveNodeCommand(r *controlpb.RemoveNodeRequest) (*logpb.Command, error) {
	c, err := ofNamed("name", r.GetName(), r)
	if err != nil {
		return nil, err
	}
	c.Kind = &logpb.Command_RemoveNode{RemoveNode: &logpb.RemoveNode{Name: r.GetName()}}
	return c, nil
}

// ReplaceNodeCommand converts a request.
func ReplaceNodeCommand(r *controlpb.ReplaceNodeRequest) (*logpb.Command, error) {
	c, err := ofNamed("name", r.GetName(), r)
	if err != nil {
		return nil, err
	}
	by, err := newNode("by", r.GetBy())
	c.Kind = &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: r.GetName(), By: by}}
	return c, err
}

// MoveRegistrarCommand converts a request.
func MoveRegistrarCommand(r *controlpb.MoveRegistrarRequest) (*logpb.Command, error) {
	c, err := commandOf(r)
	if err != nil {
		return nil, err
	}
	c.Kind = &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: r.GetTo()}}
	return c, nil
}

// RebalanceCommands returns the common part of a request's commands, each of which moves one
// scope, and the limit of their number.
func RebalanceCommands(r *controlpb.RebalanceRequest) (base *logpb.Command, limit int, err error) {
	if r.Limit != nil && (r.GetLimit() == 0 || r.GetLimit() > MaxMoves) {
		return nil, 0, core.Invalid("limit", "is %d, want 1 to %d", r.GetLimit(), MaxMoves)
	}
	limit = DefaultMoves
	if r.Limit != nil {
		limit = int(r.GetLimit())
	}
	base, err = commandOf(r)
	return base, limit, err
}

// newNode converts a node that is to be added.
func newNode(field string, n *controlpb.NewNode) (*logpb.Node, error) {
	if n.GetName() == "" {
		return nil, core.Invalid(field+".name", "is empty; every node has a name of its own")
	}
	if n.GetPeerAddress() == "" {
		return nil, core.Invalid(field+".peerAddress", "is empty; want host:port, where the other nodes reach it")
	}
	return &logpb.Node{Name: n.GetName(), PeerAddress: n.GetPeerAddress(), HttpAddress: n.GetHttpAddress(), GrpcAddress: n.GetGrpcAddress()}, nil
}
