package registry

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The table of nodes that keep the registry. Commands say which nodes are wanted. Changes of the
// log's members (log/raft/node.go), which every replica applies at the same index, say which ones
// there are. The registrar changes the members step by step until both agree.
//
// A node is joining until it receives the log, then a learner without a vote, then a voter. It is
// leaving from the command that removes it until it is no longer a member of the log.

// NodeStage is a node's role in the registry.
type NodeStage uint8

const (
	NodeLearner NodeStage = iota + 1 // it receives the log, or soon will, and has no vote
	NodeVoter
	NodeLeaving // it is being removed
)

func (s NodeStage) String() string {
	switch s {
	case NodeLearner:
		return "learner"
	case NodeVoter:
		return "voter"
	case NodeLeaving:
		return "leaving"
	}
	return fmt.Sprintf("stage %d", uint8(s))
}

type NodeInfo struct {
	ID core.NodeID
	// Name and the addresses (host:port) are empty for a voter that has not announced them yet.
	Name, PeerAddress, HTTPAddress, GRPCAddress string
	Stage                                       NodeStage
	// Replaces names the node that is removed when this one becomes a voter.
	Replaces string
}

// NodeIDOf returns the id of the node with this name: its FNV-1a hash, so that it does not depend
// on other nodes. Never 0.
func NodeIDOf(name string) core.NodeID {
	h := fnv.New64a()
	h.Write([]byte(name))
	return core.NodeID(max(h.Sum64(), 1))
}

// Nodes describes all nodes that keep the registry, sorted by name.
func (g *Registry) Nodes() []NodeInfo {
	all := make([]NodeInfo, 0, len(g.state.Nodes))
	for _, v := range g.state.Voters {
		if g.state.Nodes[v] == nil {
			all = append(all, NodeInfo{ID: core.NodeID(v), Stage: NodeVoter})
		}
	}
	for _, id := range core.SortedKeys(g.state.Nodes) {
		all = append(all, infoOf(g.state.Nodes[id]))
	}
	slices.SortStableFunc(all, func(a, b NodeInfo) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Node describes the node with this name.
func (g *Registry) Node(name string) (NodeInfo, bool) {
	if n := g.NodeNamed(name); n != nil {
		return infoOf(n), true
	}
	return NodeInfo{}, false
}

// RemovedNodes lists the names of removed nodes, which are never reused, sorted.
func (g *Registry) RemovedNodes() []string { return core.SortedKeys(g.state.RemovedNodes) }

// Voters lists the nodes that vote. During a change of voters these are the old and the new ones.
func (g *Registry) Voters() []core.NodeID {
	voters := make([]core.NodeID, len(g.state.Voters))
	for i, v := range g.state.Voters {
		voters[i] = core.NodeID(v)
	}
	return voters
}

func (g *Registry) votes(id core.NodeID) bool { return slices.Contains(g.state.Voters, uint64(id)) }

// Stays reports whether nobody asked to remove or replace a voter.
func (g *Registry) Stays(id core.NodeID) bool {
	n := g.state.Nodes[uint64(id)]
	return n == nil || (n.Stage == logpb.Node_STAGE_VOTER && g.replacerOf(n.Name) == nil)
}

// RemovedNode reports whether the node with this id was removed.
func (g *Registry) RemovedNode(id core.NodeID) bool { return g.removedIDs[id] }

func infoOf(n *logpb.Node) NodeInfo {
	i := NodeInfo{
		ID: core.NodeID(n.Id), Name: n.Name, PeerAddress: n.PeerAddress, HTTPAddress: n.HttpAddress, GRPCAddress: n.GrpcAddress, Replaces: n.Replaces,
	}
	switch n.Stage {
	case logpb.Node_STAGE_JOINING, logpb.Node_STAGE_LEARNER:
		i.Stage = NodeLearner
	case logpb.Node_STAGE_VOTER:
		i.Stage = NodeVoter
	case logpb.Node_STAGE_LEAVING:
		i.Stage = NodeLeaving
	}
	return i
}

func (g *Registry) NodeNamed(name string) *logpb.Node {
	for _, id := range core.SortedKeys(g.state.Nodes) {
		if g.state.Nodes[id].Name == name {
			return g.state.Nodes[id]
		}
	}
	return nil
}

// introduceNode records the name and addresses that a replica announced.
func (g *Registry) introduceNode(id core.NodeID, n *logpb.Node) *core.Error {
	if err := cmp.Or(checkNodeName("node.name", n.Name), checkNodeAddresses("node", n)); err != nil {
		return core.AsRefusal(err)
	}
	known := g.state.Nodes[uint64(id)]
	switch named := g.NodeNamed(n.Name); {
	case named != nil && core.NodeID(named.Id) != id:
		return core.Refuse(core.CodeConflict, "node %d is called %q already", named.Id, n.Name)
	case known != nil && known.Name != n.Name:
		return core.Refuse(core.CodeConflict, "node %d is called %q here; a node keeps its name", id, known.Name)
	case known == nil && !g.votes(id):
		return core.Refuse(core.CodeNotFound, "node %q was not added", n.Name)
	case known == nil:
		known = &logpb.Node{Id: uint64(id), Name: n.Name, Stage: logpb.Node_STAGE_VOTER}
		g.state.Nodes[uint64(id)] = known
	}
	// An address that the node does not announce stays as it was.
	known.PeerAddress = cmp.Or(n.PeerAddress, known.PeerAddress)
	known.HttpAddress = cmp.Or(n.HttpAddress, known.HttpAddress)
	known.GrpcAddress = cmp.Or(n.GrpcAddress, known.GrpcAddress)
	return nil
}

func sameNode(a, b *logpb.Node) bool {
	return a.Id == b.Id && a.Name == b.Name && a.PeerAddress == b.PeerAddress && a.HttpAddress == b.HttpAddress && a.GrpcAddress == b.GrpcAddress
}

func (g *Registry) addNode(c *logpb.AddNode) *core.Error {
	known, err := g.admissible("node", c.Node)
	if known != nil || err != nil {
		return err
	}
	return g.join(c.Node, "")
}

// admissible returns the existing node if it equals n, so that there is nothing to do, or an error
// if n cannot be added. field names n in its command.
func (g *Registry) admissible(field string, n *logpb.Node) (known *logpb.Node, err *core.Error) {
	if n == nil { // no node proposes this, but any bytes in a log must have a result
		return nil, core.Invalid(field, "missing; give the node's name and addresses")
	}
	if _, removed := g.state.RemovedNodes[n.Name]; removed {
		return nil, core.Refuse(core.CodeConflict, g.worded("node %q was removed, and its name is never used again because its disk may have lost its votes; choose another name"), n.Name)
	}
	if known = g.NodeNamed(n.Name); known != nil {
		switch {
		case known.Stage == logpb.Node_STAGE_LEAVING:
			return nil, core.Refuse(core.CodeConflict, "node %q is being removed; choose another name", n.Name)
		case !sameNode(known, n):
			return nil, core.Refuse(core.CodeConflict, g.worded("node %q already exists with other addresses (peer %s); to change them, restart the node with the new ones"), n.Name, known.PeerAddress)
		}
		return known, nil
	}
	if g.state.Nodes[n.Id] != nil || g.votes(core.NodeID(n.Id)) {
		return nil, core.Refuse(core.CodeConflict, g.worded("id %d of node %q is already used by another node; choose another name"), n.Id, n.Name)
	}
	return nil, nil
}

// join adds a new node to the table.
func (g *Registry) join(n *logpb.Node, replaces string) *core.Error {
	if len(g.state.Nodes) >= core.MaxNodes {
		return core.OverLimit("node", g.worded("the cluster already has %d nodes; remove one first"), core.MaxNodes)
	}
	if replaces == "" && g.votersToBe()+1 > core.MaxReplicas {
		return core.OverLimit("node", "at most %d nodes may vote; remove or replace one", core.MaxReplicas)
	}
	if len(g.state.RemovedNodes)+len(g.state.Nodes) >= core.MaxRemovedNodes {
		return core.OverLimit("node", g.worded("the cluster has used up its limit of %d node names"), core.MaxRemovedNodes)
	}
	added := &logpb.Node{
		Id: n.Id, Name: n.Name, PeerAddress: n.PeerAddress, HttpAddress: n.HttpAddress, GrpcAddress: n.GrpcAddress,
		Stage: logpb.Node_STAGE_JOINING, Replaces: replaces,
	}
	g.state.Nodes[n.Id] = added
	g.setRequester(added)
	return nil
}

// setRequester records who asked for the pending change of a node, and reports the change to the
// registrar through the outcome of the entry.
func (g *Registry) setRequester(n *logpb.Node) {
	n.CorrelationId, n.Actor, n.Why = g.command.CorrelationId, g.command.Actor, g.command.Why
	g.outcome.Nodes = true
}

// votersToBe is the number of voters once all requested changes are done.
func (g *Registry) votersToBe() int {
	count := 0
	for _, n := range g.Nodes() {
		if n.Stage != NodeLeaving && n.Replaces == "" {
			count++
		}
	}
	return count
}

func (g *Registry) replaceNode(c *logpb.ReplaceNode) *core.Error {
	by, err := g.admissible("by", c.By)
	if err != nil {
		return err
	}
	if _, gone := g.state.RemovedNodes[c.Name]; gone && by != nil {
		return nil // the replacement is complete
	}
	old := g.NodeNamed(c.Name)
	if old == nil {
		return g.noSuchNode(c.Name)
	}
	if by != nil && by.Replaces == c.Name {
		return nil
	}
	switch other := g.replacerOf(c.Name); {
	case other != nil:
		return core.Refuse(core.CodeConflict, "node %q is being replaced by %q; remove that one first", c.Name, other.Name)
	case old.Stage == logpb.Node_STAGE_LEAVING:
		return core.Refuse(core.CodeConflict, "node %q is being removed; add %q instead", c.Name, c.By.Name)
	case old.Stage != logpb.Node_STAGE_VOTER:
		return core.Refuse(core.CodeConflict, "node %q has no vote yet; remove it, and add %q", c.Name, c.By.Name)
	case by == nil:
		return g.join(c.By, c.Name)
	case by.Stage == logpb.Node_STAGE_VOTER:
		return core.Refuse(core.CodeConflict, "node %q votes already; remove %q", by.Name, c.Name)
	}
	by.Replaces = c.Name
	g.setRequester(by)
	return nil
}

func (g *Registry) noSuchNode(name string) *core.Error {
	if _, gone := g.state.RemovedNodes[name]; gone {
		return core.Refuse(core.CodeNotFound, "node %q was removed already", name)
	}
	return core.Refuse(core.CodeNotFound, "no node is called %q", name)
}

// replacerOf returns the node that is to replace the named one, nil if there is none.
func (g *Registry) replacerOf(name string) *logpb.Node {
	for _, id := range core.SortedKeys(g.state.Nodes) {
		if g.state.Nodes[id].Replaces == name && g.state.Nodes[id].Stage != logpb.Node_STAGE_LEAVING {
			return g.state.Nodes[id]
		}
	}
	return nil
}

func (g *Registry) removeNode(c *logpb.RemoveNode) *core.Error {
	n := g.NodeNamed(c.Name)
	if _, gone := g.state.RemovedNodes[c.Name]; gone || (n != nil && n.Stage == logpb.Node_STAGE_LEAVING) {
		return nil
	}
	if n == nil {
		return g.noSuchNode(c.Name)
	}
	if n.Stage == logpb.Node_STAGE_VOTER {
		if err := g.checkRemovable(core.NodeID(n.Id), c.Reachable); err != nil {
			return err
		}
	}
	n.Stage, n.Replaces = logpb.Node_STAGE_LEAVING, ""
	g.setRequester(n)
	return nil
}

// checkRemovable refuses to remove a voter if no majority of the others can be reached.
func (g *Registry) checkRemovable(id core.NodeID, reachable []uint64) *core.Error {
	var left, silent []string
	for _, n := range g.Nodes() {
		if n.Stage != NodeVoter || n.ID == id {
			continue
		}
		left = append(left, n.Name)
		if !slices.Contains(reachable, uint64(n.ID)) {
			silent = append(silent, n.Name)
		}
	}
	switch alive := len(left) - len(silent); {
	case len(left) == 0:
		return core.Refuse(core.CodeConflict, "it is the last voter; add another node first, or replace it")
	case alive < len(left)/2+1:
		return core.Refuse(core.CodeConflict, "of the %d voters that would be left only %d can be reached, fewer than a majority; bring back, replace or remove %s first",
			len(left), alive, strings.Join(silent, ", "))
	}
	return nil
}

// moveRegistrar asks the registrar, through the outcome of the entry, to hand over the log.
func (g *Registry) moveRegistrar(c *logpb.MoveRegistrar) *core.Error {
	move := &RegistrarMove{}
	if c.To != "" {
		n := g.NodeNamed(c.To)
		switch {
		case n == nil:
			return g.noSuchNode(c.To)
		case n.Stage != logpb.Node_STAGE_VOTER:
			return core.Refuse(core.CodeConflict, g.worded("node %q is %s; the registrar must be a voter that is not being removed"), c.To, infoOf(n).Stage)
		}
		move.To = core.NodeID(n.Id)
	}
	g.outcome.Move = move
	g.keep(&core.Record{Kind: uint32(core.EventRegistrarMoved), Subject: c.To})
	return nil
}

// Members are the log's members after an entry that changed them.
type Members struct {
	Voters   []core.NodeID
	Outgoing []core.NodeID // the old voters, while majorities of both old and new voters are needed
	Learners []core.NodeID
}

// voters lists the old and new voters, sorted.
func (m *Members) voters() (all []uint64) {
	for _, id := range slices.Concat(m.Voters, m.Outgoing) {
		all = append(all, uint64(id))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (m *Members) has(id core.NodeID) bool {
	return slices.Contains(m.Voters, id) || slices.Contains(m.Outgoing, id) || slices.Contains(m.Learners, id)
}

// ApplyMembers executes a log entry that changed the log's members. payload is an Entry without
// commands, or empty.
func (g *Registry) ApplyMembers(index uint64, payload []byte, before, m Members) (*Outcome, error) {
	if !slices.Equal(before.voters(), g.state.Voters) {
		return nil, fmt.Errorf("this node follows a different log than the others: its voters are %v, but the registry's are %v; its peers were configured differently when it first started", before.Voters, g.state.Voters)
	}
	entry, err := decodeEntry(payload, g.maxVersion)
	if err != nil {
		return nil, err
	}
	if len(payload) == 0 { // raft's own entry that ends a joint configuration
		entry.WallNs = g.history.Last().GetWallNs()
	}
	g.begin(index, entry)
	g.outcome.Nodes = true
	g.state.Voters, g.state.ChangingVoters = m.voters(), len(m.Outgoing) > 0
	for _, id := range core.SortedKeys(g.state.Nodes) {
		g.updateStage(g.state.Nodes[id], &m)
	}
	g.raiseVersion()
	out := g.finish()
	return out, g.check(out)
}

// updateStage sets a node's stage to its role among the log's members.
func (g *Registry) updateStage(n *logpb.Node, m *Members) {
	id := core.NodeID(n.Id)
	switch joining := n.Stage == logpb.Node_STAGE_JOINING; {
	case !m.has(id) && !joining:
		g.forgetNode(n)
	case joining && slices.Contains(m.Learners, id):
		n.Stage = logpb.Node_STAGE_LEARNER
		g.recordNode(core.EventNodeAdded, n.Name, n)
	case (joining || n.Stage == logpb.Node_STAGE_LEARNER) && slices.Contains(m.Voters, id):
		n.Stage = logpb.Node_STAGE_VOTER
		g.recordNode(core.EventNodePromoted, n.Name, n)
		if n.Replaces == "" {
			n.CorrelationId, n.Actor, n.Why = "", "", ""
		}
	}
}

// forgetNode removes a node that is no longer a member of the log.
func (g *Registry) forgetNode(n *logpb.Node) {
	cause := n
	if by := g.replacerOf(n.Name); by != nil {
		if n.Stage != logpb.Node_STAGE_LEAVING {
			cause = by
		}
		defer func() {
			by.Replaces = ""
			if by.Stage == logpb.Node_STAGE_VOTER {
				by.CorrelationId, by.Actor, by.Why = "", "", ""
			}
		}()
	}
	delete(g.state.Nodes, n.Id)
	delete(g.state.Versions, n.Id)
	g.state.RemovedNodes[n.Name], g.removedIDs[core.NodeID(n.Id)] = n.Id, true
	g.recordNode(core.EventNodeRemoved, n.Name, cause)
}

// recordNode records an event about a node; cause is the node whose change somebody asked for.
func (g *Registry) recordNode(kind core.EventKind, name string, cause *logpb.Node) {
	g.command = &logpb.Command{CorrelationId: cause.CorrelationId, Actor: cause.Actor, Why: cause.Why}
	g.keep(&core.Record{Kind: uint32(kind), Subject: name})
	g.command = nil
}

// ChangingNodes reports whether a requested change of nodes is not complete.
func (g *Registry) ChangingNodes() bool {
	for _, id := range core.SortedKeys(g.state.Nodes) {
		if n := g.state.Nodes[id]; n.Stage != logpb.Node_STAGE_VOTER || n.Replaces != "" {
			return true
		}
	}
	return false
}

// relocateNodes prepares the table for another log: it keeps the voters, cancels pending changes,
// and permits voters whose names had been removed.
func (g *Registry) relocateNodes() {
	for _, id := range core.SortedKeys(g.state.Nodes) {
		n := g.state.Nodes[id]
		if !slices.Contains(g.state.Voters, id) {
			delete(g.state.Nodes, id)
			continue
		}
		n.Stage, n.Replaces, n.CorrelationId, n.Actor, n.Why = logpb.Node_STAGE_VOTER, "", "", "", ""
	}
	for _, name := range core.SortedKeys(g.state.RemovedNodes) {
		if id := g.state.RemovedNodes[name]; slices.Contains(g.state.Voters, id) {
			delete(g.state.RemovedNodes, name)
			delete(g.removedIDs, core.NodeID(id))
		}
	}
}
