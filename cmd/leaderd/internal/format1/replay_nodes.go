package format1

import (
	"cmp"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func (g *replay) bootstrap(b *logpb.Bootstrap) {
	if g.ClusterId == "" {
		g.ClusterId, g.FormationMembers, g.Voters = b.ClusterId, b.FormationMembers, b.Voters
		g.raiseVersion()
	}
}

func (g *replay) raiseVersion() {
	var announced []uint32
	for _, id := range g.Voters {
		announced = append(announced, g.Versions[id])
	}
	if len(announced) > 0 {
		g.ActiveVersion = max(g.ActiveVersion, slices.Min(announced))
	}
}

func (g *replay) announce(a *logpb.AnnounceVersion) {
	_, known := g.Versions[a.Replica]
	switch {
	case a.Replica == 0, a.MaxVersion < g.ActiveVersion, !known && len(g.Versions) >= 4*maxVoters:
	case slices.Contains(slices.Collect(maps.Values(g.RemovedNodes)), a.Replica):
	case a.Node != nil && g.ActiveVersion >= 3 && !g.introduce(a.Replica, a.Node):
	default:
		g.Versions[a.Replica] = a.MaxVersion
		g.raiseVersion()
	}
}

// introduce notes the name and addresses of a node, and reports whether they were accepted.
func (g *replay) introduce(id uint64, told *logpb.Node) bool {
	n := g.Nodes[id]
	if n != g.nodeNamed(told.Name) || n == nil && !slices.Contains(g.Voters, id) {
		return false
	}
	if n == nil {
		n = &logpb.Node{Id: id, Name: told.Name, Stage: logpb.Node_STAGE_VOTER}
		g.Nodes[id] = n
	}
	n.PeerAddress = cmp.Or(told.PeerAddress, n.PeerAddress)
	n.HttpAddress = cmp.Or(told.HttpAddress, n.HttpAddress)
	n.GrpcAddress = cmp.Or(told.GrpcAddress, n.GrpcAddress)
	return true
}

func (g *replay) findNode(matches func(*logpb.Node) bool) *logpb.Node {
	if ids := core.SortedKeysWhere(g.Nodes, matches); len(ids) > 0 {
		return g.Nodes[ids[0]]
	}
	return nil
}

func (g *replay) nodeNamed(name string) *logpb.Node {
	return g.findNode(func(n *logpb.Node) bool { return n.Name == name })
}

func (g *replay) replacementOf(name string) *logpb.Node {
	return g.findNode(func(n *logpb.Node) bool { return n.Replaces == name && n.Stage != logpb.Node_STAGE_LEAVING })
}

// allNodes returns the named nodes, and the voters that have not announced their names.
func (g *replay) allNodes() []*logpb.Node {
	all := slices.Collect(maps.Values(g.Nodes))
	for _, id := range g.Voters {
		if g.Nodes[id] == nil {
			all = append(all, &logpb.Node{Id: id, Stage: logpb.Node_STAGE_VOTER})
		}
	}
	return all
}

// isNew reports whether a node can be added under its name and id.
func (g *replay) isNew(n *logpb.Node) bool {
	_, removed := g.RemovedNodes[n.GetName()]
	return n != nil && !removed && g.nodeNamed(n.Name) == nil && g.Nodes[n.Id] == nil && !slices.Contains(g.Voters, n.Id) &&
		len(g.Nodes) < maxNodes && len(g.RemovedNodes)+len(g.Nodes) < maxNodeNames
}

// setStage starts a change of a node, and notes who asked for it.
func (g *replay) setStage(n *logpb.Node, stage logpb.Node_Stage, replaces string) {
	n.Stage, n.Replaces, n.CorrelationId, n.Actor, n.Why = stage, replaces, g.command.CorrelationId, g.command.Actor, g.command.Why
	g.Nodes[n.Id] = n
}

func (g *replay) addNode(n *logpb.Node) {
	staying := slices.DeleteFunc(g.allNodes(), func(n *logpb.Node) bool { return n.Stage == logpb.Node_STAGE_LEAVING || n.Replaces != "" })
	if g.isNew(n) && len(staying) < maxVoters {
		g.setStage(n, logpb.Node_STAGE_JOINING, "")
	}
}

func (g *replay) replaceNode(c *logpb.ReplaceNode) {
	if g.nodeNamed(c.Name).GetStage() != logpb.Node_STAGE_VOTER || g.replacementOf(c.Name) != nil || c.By == nil {
		return
	}
	switch by := g.nodeNamed(c.By.Name); {
	case g.isNew(c.By):
		g.setStage(c.By, logpb.Node_STAGE_JOINING, c.Name)
	case by.GetStage() != logpb.Node_STAGE_JOINING && by.GetStage() != logpb.Node_STAGE_LEARNER:
	case by.Id == c.By.Id && by.PeerAddress == c.By.PeerAddress && by.HttpAddress == c.By.HttpAddress && by.GrpcAddress == c.By.GrpcAddress:
		g.setStage(by, by.Stage, c.Name)
	}
}

func (g *replay) removeNode(c *logpb.RemoveNode) {
	n := g.nodeNamed(c.Name)
	if n == nil || n.Stage == logpb.Node_STAGE_LEAVING {
		return
	}
	left, reachable := 0, 0
	for _, other := range g.allNodes() {
		if other.Stage == logpb.Node_STAGE_VOTER && other.Id != n.Id {
			if left++; slices.Contains(c.Reachable, other.Id) {
				reachable++
			}
		}
	}
	if n.Stage != logpb.Node_STAGE_VOTER || reachable > left/2 {
		g.setStage(n, logpb.Node_STAGE_LEAVING, "")
	}
}

func (g *replay) moveRegistrar(to string) {
	if to == "" || g.nodeNamed(to).GetStage() == logpb.Node_STAGE_VOTER {
		g.keep(&core.Record{Kind: uint32(core.EventRegistrarMoved), Subject: to})
	}
}

// applyMembers executes a raft entry that changed the members of the log. data is an entry without commands.
func (g *replay) applyMembers(index uint64, data []byte, members *raftpb.ConfState) error {
	entry, err := decodeEntry(data)
	if err != nil {
		return err
	}
	if g.Revision, g.wallNs, g.ordinal = index, entry.WallNs, 0; len(data) == 0 {
		g.wallNs = g.lastRecordTime()
	}
	g.Voters = slices.Compact(slices.Sorted(slices.Values(slices.Concat(members.GetVoters(), members.GetVotersOutgoing()))))
	learners := slices.Concat(members.GetLearners(), members.GetLearnersNext())
	for _, id := range core.SortedKeys(g.Nodes) {
		n := g.Nodes[id]
		switch joining := n.Stage == logpb.Node_STAGE_JOINING; {
		case !joining && !slices.Contains(g.Voters, id) && !slices.Contains(learners, id):
			g.forgetNode(n)
		case joining && slices.Contains(learners, id):
			n.Stage = logpb.Node_STAGE_LEARNER
			g.recordNode(core.EventNodeAdded, n.Name, n)
		case (joining || n.Stage == logpb.Node_STAGE_LEARNER) && slices.Contains(members.GetVoters(), id):
			n.Stage = logpb.Node_STAGE_VOTER
			g.recordNode(core.EventNodePromoted, n.Name, n)
			settle(n)
		}
	}
	g.raiseVersion()
	return nil
}

func (g *replay) forgetNode(n *logpb.Node) {
	cause := n
	by := g.replacementOf(n.Name)
	if by != nil && n.Stage != logpb.Node_STAGE_LEAVING {
		cause = by
	}
	delete(g.Nodes, n.Id)
	delete(g.Versions, n.Id)
	g.RemovedNodes[n.Name] = n.Id
	g.recordNode(core.EventNodeRemoved, n.Name, cause)
	if by != nil {
		by.Replaces = ""
		settle(by)
	}
}

// settle forgets who asked for a change once the node is an ordinary voter.
func settle(n *logpb.Node) {
	if n.Stage == logpb.Node_STAGE_VOTER && n.Replaces == "" {
		n.CorrelationId, n.Actor, n.Why = "", "", ""
	}
}

// recordNode appends a record about a node. cause says who asked for the change.
func (g *replay) recordNode(kind core.EventKind, name string, cause *logpb.Node) {
	g.command = &logpb.Command{CorrelationId: cause.CorrelationId, Actor: cause.Actor, Why: cause.Why}
	g.keep(&core.Record{Kind: uint32(kind), Subject: name})
}
