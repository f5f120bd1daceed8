package wire

import (
	"cmp"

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
	node, nodeErr := newNode("node", r.GetNode())
	c.Kind = &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}
	return c, cmp.Or(err, nodeErr)
}

// RemoveNodeCommand converts a request.
func RemoveNodeCommand(r *controlpb.RemoveNodeRequest) (*logpb.Command, error) {
	c, err := ofNamed("name", r.GetName(), r)
	c.Kind = &logpb.Command_RemoveNode{RemoveNode: &logpb.RemoveNode{Name: r.GetName()}}
	return c, err
}

// ReplaceNodeCommand converts a request.
func ReplaceNodeCommand(r *controlpb.ReplaceNodeRequest) (*logpb.Command, error) {
	c, err := ofNamed("name", r.GetName(), r)
	by, byErr := newNode("by", r.GetBy())
	c.Kind = &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: r.GetName(), By: by}}
	return c, cmp.Or(err, byErr)
}

// MoveRegistrarCommand converts a request.
func MoveRegistrarCommand(r *controlpb.MoveRegistrarRequest) (*logpb.Command, error) {
	c, err := commandOf(r)
	c.Kind = &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: r.GetTo()}}
	return c, err
}

// RebalanceCommands returns the common part of a request's commands, each of which moves one
// scope, and the limit of their number.
func RebalanceCommands(r *controlpb.RebalanceRequest) (base *logpb.Command, limit int, err error) {
	if r.Limit != nil && (r.GetLimit() == 0 || r.GetLimit() > MaxMoves) {
		return nil, 0, core.Invalid("limit", "is %d, want 1 to %d", r.GetLimit(), MaxMoves)
	}
	base, err = commandOf(r)
	return base, cmp.Or(int(r.GetLimit()), DefaultMoves), err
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
