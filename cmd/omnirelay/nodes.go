package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// nodeVerbs are those of `mesh nodes`.
var nodeVerbs = []verb{{
	use: "list", short: "List the nodes and the progress of node changes",
	long: `Lists the nodes that store the registry. A learner is catching up and becomes a voter when it has. A leaving
node is being removed. LOG and REACHABLE are the view of the registrar, the node that leads the log.`,
	example: "  omnirelay mesh nodes list --watch",
	flags:   "watch", run: lists((*asker).nodes),
}, {
	use: "add NODE --peer HOST:PORT", short: "Add a node, and wait until it is a voter",
	long: `Adds a node as a learner, which becomes a voter when it has caught up with the log. Start leaderd on the new
node with join: true, before or after this command. If you interrupt the command, the change continues.
Repeat the command to resume waiting.`,
	example: "  omnirelay mesh nodes add node-4 --peer 10.0.0.4:7413 --http 10.0.0.4:7411 --grpc 10.0.0.4:7412",
	roles:   adminRoles, timeout: 10 * time.Minute, until: "the node is a voter",
	flags: "peer! http grpc no-wait",
	run:   func(a *asker, ctx context.Context) error { return a.bring(ctx, a.name, "") },
}, {
	use: "replace NODE --by NEW --peer HOST:PORT", short: "Replace a running or failed node with a new one, and wait",
	long: `Adds the node NEW, and removes NODE in the same step that makes NEW a voter, so the number of voters never
drops. The name NODE can never be used again. If you interrupt the command, the change continues. Repeat the
command to resume waiting.`,
	example: "  omnirelay mesh nodes replace node-2 --by node-5 --peer 10.0.0.5:7413 --why 'its disk is gone'",
	roles:   adminRoles, timeout: 10 * time.Minute, until: "the new node is a voter and the old one is removed",
	flags: "by! peer! http grpc no-wait", names: (*asker).nodes,
	run: func(a *asker, ctx context.Context) error { return a.bring(ctx, a.by, a.name) },
}, {
	use: "remove NODE", short: "Remove a running or failed node, and wait",
	long: `Removes a node from the cluster. Its name can never be used again, so a machine that returns needs a new
name. If the node's own member leads scopes, drain it first. Repeating the command changes nothing.`,
	example: "  omnirelay mesh nodes remove node-2 --why 'decommissioned'",
	roles:   adminRoles, timeout: 10 * time.Minute, until: "the node is removed",
	flags: "no-wait", names: (*asker).nodes, run: (*asker).remove,
}, {
	use: "move-registrar", short: "Make another node the registrar, and wait",
	long: `The registrar is the node that leads the log and expires leases. Move it before you stop its node, so that
the cluster does not have to wait for an election timeout. No scope changes its leader. Without --to, any
other node takes over. With an external store, a node other than --to may take over; the command then fails.`,
	example: "  omnirelay mesh nodes move-registrar --to node-2",
	roles:   operateRoles, timeout: 10 * time.Minute, until: "another node is the registrar",
	flags: "to no-wait", names: (*asker).nodes, run: (*asker).moveRegistrar,
}}

func (a *asker) nodes(ctx context.Context) (*list, error) {
	answer, err := a.ListNodes(ctx, &controlpb.ListNodesRequest{})
	answer = a.registrarsView(ctx, answer)
	l := &list{answer: answer, heads: "NAME STAGE REGISTRAR REACHABLE LOG REPLACES | PEER HTTP GRPC", volatile: 4}
	for _, n := range answer.GetNodes() {
		l.add(n.GetName(), state(n.GetStage()), n.GetRegistrar(), reachable(n), n.GetMatch(), n.GetReplaces(),
			n.GetPeerAddress(), n.GetHttpAddress(), n.GetGrpcAddress())
	}
	if removed := answer.GetRemoved(); a.wide() && len(removed) > 0 {
		l.foot = "removed (these names cannot be reused): " + strings.Join(removed, ", ")
	}
	return l, err
}

// registrarPatience is how long a list of nodes waits for the registrar's own answer.
const registrarPatience = time.Second

// registrarsView replaces another node's list with that of the registrar, which alone knows how far each node's log is.
// It keeps the list if the registrar does not answer, or if the command line names the only node to ask.
func (a *asker) registrarsView(ctx context.Context, nodes *controlpb.ListNodesResponse) *controlpb.ListNodesResponse {
	registrar := nodeOf(nodes.GetNodes(), registrarOf(nodes))
	if registrar == nil || registrar.Match != nil || nodes.GetStore() != "raft" || a.node != "" {
		return nodes
	}
	address := registrar.GetGrpcAddress()
	for _, n := range a.cluster.Nodes {
		if n.ID == registrar.GetName() {
			address = n.GRPC
		}
	}
	ctx, cancel := context.WithTimeout(ctx, registrarPatience)
	defer cancel()
	own, method := &controlpb.ListNodesResponse{}, controlpb.LeadershipMeshService_ListNodes_FullMethodName
	if a.callOnce(ctx, address, a.currentTLS(), method, &controlpb.ListNodesRequest{}, own) != nil {
		return nodes
	}
	return own
}

// reachable is whether a node answers the registrar; empty: that is not known.
func reachable(n *controlpb.Node) state {
	switch {
	case n == nil || n.Reachable == nil:
		return ""
	case n.GetReachable():
		return "yes"
	}
	return "no"
}

// bring asks for a new node, in the place of old if that is named, and waits until it votes. One that is
// there already as it is asked for is waited for: its other addresses it may have announced itself.
func (a *asker) bring(ctx context.Context, name, old string) error {
	a.undo = a.hint("mesh", "nodes", "remove", shellword.Name(name))
	now, err := a.ListNodes(ctx, &controlpb.ListNodesRequest{})
	if err != nil {
		return err
	}
	var asked answer
	node := &controlpb.NewNode{Name: name, PeerAddress: a.peerAddress, HttpAddress: a.httpAddress, GrpcAddress: a.grpcAddress}
	n := nodeOf(now.GetNodes(), name)
	switch {
	case n != nil && n.GetStage() != "leaving" && n.GetPeerAddress() == a.peerAddress && (n.GetReplaces() == old || slices.Contains(now.GetRemoved(), old)):
		asked = &controlpb.AddNodeResponse{Revision: now.GetRevision()}
	case old == "":
		asked, err = a.AddNode(ctx, &controlpb.AddNodeRequest{RequestId: a.requestID, Node: node, Why: a.why})
	default:
		asked, err = a.ReplaceNode(ctx, &controlpb.ReplaceNodeRequest{RequestId: a.requestID, Name: old, By: node, Why: a.why})
	}
	return a.awaitNodes(ctx, asked, err, name+" is being added", func(now *controlpb.ListNodesResponse) error { return a.joined(now, name, old) })
}

func (a *asker) remove(ctx context.Context) error {
	asked, err := a.RemoveNode(ctx, &controlpb.RemoveNodeRequest{RequestId: a.requestID, Name: a.name, Why: a.why})
	return a.awaitNodes(ctx, asked, err, a.name+" is being removed", func(now *controlpb.ListNodesResponse) error { return a.removed(now, a.name) })
}

func (a *asker) moveRegistrar(ctx context.Context) error {
	before, err := a.ListNodes(ctx, &controlpb.ListNodesRequest{})
	if err != nil {
		return err
	}
	present := registrarOf(before)
	if present != "" && present == a.to {
		return a.result(before, "%s is already the registrar", a.to)
	}
	asked, err := a.MoveRegistrar(ctx, &controlpb.MoveRegistrarRequest{RequestId: a.requestID, Base: before.GetRevision(), To: a.to, Why: a.why})
	return a.awaitNodes(ctx, asked, err, "the registrar is being moved", func(now *controlpb.ListNodesResponse) error {
		name, to := registrarOf(now), nodeOf(now.GetNodes(), a.to)
		switch {
		case name != "" && (name == a.to || a.to == "" && name != present):
			return a.result(now, "%s became the registrar after %v", name, a.took())
		case name != "" && name != present && now.GetStore() != "raft":
			return fmt.Errorf("%w: %s took over instead of %s; with an external store any node may take over, so run the command again", errStuck, name, a.to)
		case reachable(to) == "no":
			return fmt.Errorf("%w: %s does not answer the registrar; start leaderd on it, or choose another node", errStuck, a.to)
		}
		return a.pending("the registrar is still %s", cmp.Or(name, "unknown"))
	})
}

func registrarOf(nodes *controlpb.ListNodesResponse) string {
	for _, n := range nodes.GetNodes() {
		if n.GetRegistrar() {
			return n.GetName()
		}
	}
	return ""
}

// answer is what a node answers to who changes something.
type answer interface {
	proto.Message
	GetRevision() uint64
}

// awaitNodes waits for what was asked while stage says that it is pending.
func (a *asker) awaitNodes(ctx context.Context, asked answer, err error, said string, stage func(*controlpb.ListNodesResponse) error) error {
	if err != nil || a.noWait {
		return a.resultOr(err, asked, "%s; %s shows the progress", said, a.hint("mesh", "nodes", "list", "--watch"))
	}
	return a.await(ctx, func(ctx context.Context) error {
		now, err := a.ListNodes(ctx, &controlpb.ListNodesRequest{})
		if err != nil || now.GetRevision() < asked.GetRevision() {
			return cmp.Or(err, errPending) // a node that has not seen the change yet
		}
		return stage(now)
	})
}

func nodeOf(nodes []*controlpb.Node, name string) *controlpb.Node {
	for _, n := range nodes {
		if n.GetName() == name {
			return n
		}
	}
	return nil
}

// joined says when a new node votes, and the one whose place it takes is removed.
func (a *asker) joined(now *controlpb.ListNodesResponse, name, old string) error {
	n, end := nodeOf(now.GetNodes(), name), uint64(0)
	for _, other := range now.GetNodes() {
		end = max(end, other.GetMatch())
	}
	switch {
	case n == nil || n.GetStage() == "leaving":
		return fmt.Errorf("another caller removed %s in the meantime; its name cannot be reused", name)
	case n.GetStage() == "voter" && old != "":
		return a.removed(now, old)
	case n.GetStage() == "voter":
		return a.result(now, "%s became a voter after %v", name, a.took())
	case reachable(n) == "no":
		return a.pending("%s is a learner that does not answer; is leaderd running on it?", name)
	case n.Match != nil:
		return a.pending("%s is a learner: its log is at %d of %d", name, n.GetMatch(), end)
	default:
		return a.pending("%s is a learner and is catching up", name)
	}
}

// removed says when a node is removed.
func (a *asker) removed(now *controlpb.ListNodesResponse, name string) error {
	n := nodeOf(now.GetNodes(), name)
	if n == nil {
		return a.result(now, "%s was removed after %v; its name cannot be reused", name, a.took())
	}
	return a.pending("%s is %s; waiting for the other nodes to commit its removal", name, n.GetStage())
}
