package wire

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxMoves is the highest limit that a rebalance request may set. defaultMoves applies if it sets none.
const (
	maxMoves     = 256
	defaultMoves = 64
)

// AddNodeCommand converts a request to add a node into a log command.
func AddNodeCommand(r *controlpb.AddNodeRequest) (*logpb.Command, error) {
	c, err := commandOf(r)
	node, nodeErr := newNode("node", r.GetNode())
	c.Kind = &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}
	return c, cmp.Or(err, nodeErr)
}

// RemoveNodeCommand converts a request to remove a node into a log command.
func RemoveNodeCommand(r *controlpb.RemoveNodeRequest) (*logpb.Command, error) {
	c, err := ofNamed("name", r.GetName(), r)
	c.Kind = &logpb.Command_RemoveNode{RemoveNode: &logpb.RemoveNode{Name: r.GetName()}}
	return c, err
}

// ReplaceNodeCommand converts a request to replace a node into a log command.
func ReplaceNodeCommand(r *controlpb.ReplaceNodeRequest) (*logpb.Command, error) {
	c, err := ofNamed("name", r.GetName(), r)
	by, byErr := newNode("by", r.GetBy())
	c.Kind = &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: r.GetName(), By: by}}
	return c, cmp.Or(err, byErr)
}

// MoveRegistrarCommand converts a request to move the registrar into a log command.
func MoveRegistrarCommand(r *controlpb.MoveRegistrarRequest) (*logpb.Command, error) {
	c, err := commandOf(r)
	c.Kind = &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: r.GetTo()}}
	return c, err
}

// RebalanceCommands converts a rebalance request. Each move becomes a separate command, so it returns the fields
// that those commands share and the maximum number of moves.
func RebalanceCommands(r *controlpb.RebalanceRequest) (base *logpb.Command, limit int, err error) {
	if r.Limit != nil && (r.GetLimit() == 0 || r.GetLimit() > maxMoves) {
		return nil, 0, core.Invalid("limit", "is %d, want 1 to %d", r.GetLimit(), maxMoves)
	}
	base, err = commandOf(r)
	err = cmp.Or(err, core.CheckText("correlationId", base.CorrelationId, core.MaxCorrelationID)) // or each move would be refused
	return base, cmp.Or(int(r.GetLimit()), defaultMoves), err
}

// newNode converts a node that is to be added.
func newNode(field string, n *controlpb.NewNode) (*logpb.Node, error) {
	if n.GetName() == "" {
		return nil, core.Invalid(field+".name", "is empty; give the node a unique name")
	}
	if n.GetPeerAddress() == "" {
		return nil, core.Invalid(field+".peerAddress", "is empty; want the host:port at which other nodes reach this node")
	}
	return &logpb.Node{Name: n.GetName(), PeerAddress: n.GetPeerAddress(), HttpAddress: n.GetHttpAddress(), GrpcAddress: n.GetGrpcAddress()}, nil
}
