package raft

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// The members of the raft log, and how the registrar makes them match the registry's table
// of nodes: one change at a time, each decided from the current state. A new registrar
// continues where the last one stopped, since everything needed is in the table and in the
// log.
//
// A new node starts as a learner. When it has all but the newest entries it gets its vote;
// in the same step the node that it replaces loses its own. That step needs a majority of
// the old voters and a majority of the new ones (joint consensus; raft leaves that state by
// itself). So there are never two majorities without a common voter.

// maxLearnerLag is how many entries a learner may be behind when it gets its vote. With
// more, the new majority would have to wait for it.
const maxLearnerLag = 64

// membersOf returns the members of the log in a raft configuration.
func membersOf(c *raftpb.ConfState) registry.Members {
	return registry.Members{
		Voters: nodeIDs(c.GetVoters()), Outgoing: nodeIDs(c.GetVotersOutgoing()), Learners: nodeIDs(append(slices.Clone(c.GetLearners()), c.GetLearnersNext()...)),
	}
}

func nodeIDs(ids []uint64) []core.NodeID {
	nodes := make([]core.NodeID, len(ids))
	for i, id := range ids {
		nodes[i] = core.NodeID(id)
	}
	slices.Sort(nodes)
	return nodes
}

// firstVoters returns the voters that a log without a snapshot began with: those of its
// first command, if it holds that. The configuration may name others by now.
func (l *Log) firstVoters(entries []*raftpb.Entry) []core.NodeID {
	if voters := bootstrapVoters(entries); voters != nil {
		return voters
	}
	return l.env.Config.Voters
}

// bootstrapVoters returns the voters in a log's first command; nil: the entries lack it.
func bootstrapVoters(entries []*raftpb.Entry) []core.NodeID {
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		entry := &logpb.Entry{}
		if proto.Unmarshal(e.GetData(), entry) != nil {
			break // applying the entry will report the error
		}
		for _, c := range entry.Commands {
			if b := c.GetBootstrap(); b != nil {
				return nodeIDs(b.Voters)
			}
		}
	}
	return nil
}

// votes reports whether this replica may vote. One that may not never campaigns.
func (l *Log) votes() bool {
	id := uint64(l.env.Config.ID)
	return slices.Contains(l.confState.GetVoters(), id) || slices.Contains(l.confState.GetVotersOutgoing(), id)
}

// joins reports whether this replica still waits for the first message of a log that it is
// to join.
func (l *Log) joins() bool { return len(l.confState.GetVoters()) == 0 && l.recovery == nil }

// changeMembers applies an entry that changes the members of the log. raft must be told of
// each, including those replayed after a restart.
func (l *Log) changeMembers(e *log.Entry) error {
	change := &raftpb.ConfChangeV2{}
	if err := proto.Unmarshal(e.Data, change); err != nil {
		return fmt.Errorf("a change of the voters does not decode: %w", err)
	}
	before := l.Members()
	l.confState = l.node.ApplyConfChange(change)
	e.Data, e.Members = change.GetContext(), &[2]registry.Members{before, l.Members()}
	l.changeDue, l.storage.changedAt, l.askAgain = l.env.Now, e.Index, l.asked
	return nil
}

// heardLately reports whether another replica answered within an election timeout.
func (l *Log) heardLately(id core.NodeID) bool {
	at, ever := l.heard[id]
	return id == l.env.Config.ID || (ever && l.env.Now.Sub(at) < l.env.Config.ElectionTimeout)
}

// Reachable lists the nodes heard lately, including this one, sorted.
func (l *Log) Reachable() (ids []uint64) {
	for _, n := range l.env.Registry.Nodes() {
		if l.heardLately(n.ID) {
			ids = append(ids, uint64(n.ID))
		}
	}
	slices.Sort(ids)
	return ids
}

// progress returns how far each member's log is, as the registrar knows; sorted by id.
func (l *Log) progress() (all []log.NodeProgress) {
	if !l.env.Leading {
		return nil
	}
	all = make([]log.NodeProgress, 0, 5) // enough for most clusters
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		all = append(all, log.NodeProgress{ID: core.NodeID(id), Match: pr.Match, Active: l.heardLately(core.NodeID(id)), Waits: l.waits[core.NodeID(id)]})
	})
	return all
}

func (l *Log) ChangeNodes() (handOver bool) {
	if len(l.confState.GetVotersOutgoing()) > 0 {
		l.leaveJoint()
		return false // one step at a time
	}
	if l.env.Now < l.changeDue {
		return false
	}
	clear(l.waits)
	nodes := l.env.Registry.NodeTable()
	for _, id := range core.SortedKeys(nodes) {
		n := nodes[id]
		s := l.stepFor(n)
		switch {
		case s.waits != "":
			l.waits[core.NodeID(id)] = s.waits
		case s.handOver:
			l.changeDue = l.env.Now.Add(l.env.Config.ElectionTimeout)
			return true
		case len(s.changes) > 0:
			l.changeDue = l.env.Now.Add(l.env.Config.ElectionTimeout)
			l.proposeChange(s.changes)
			return false
		}
	}
	return false
}

// leaveJoint makes raft leave the joint state. raft proposes that itself when it has applied
// something, but not again if the proposal was dropped, as all are while the log is handed
// over. On a quiet cluster both majorities would then be needed for ever. So after an
// election timeout an empty entry is proposed, for raft to apply.
func (l *Log) leaveJoint() {
	if l.env.Now < l.changeDue.Add(l.env.Config.ElectionTimeout) {
		return
	}
	l.changeDue = l.env.Now
	_ = l.node.Propose(nil) // retried later
}

// nodeStep is the next step for a node: at most one field is set.
type nodeStep struct {
	changes  []*raftpb.ConfChangeSingle
	handOver bool   // the node is the registrar: another replica must take the log over first
	waits    string // why nothing can be done yet
}

func change(kind raftpb.ConfChangeType, id core.NodeID) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: kind.Enum(), NodeId: proto.Uint64(uint64(id))}
}

func (l *Log) stepFor(n *logpb.Node) nodeStep {
	id := core.NodeID(n.Id)
	switch n.Stage {
	case logpb.Node_STAGE_JOINING:
		return nodeStep{changes: []*raftpb.ConfChangeSingle{change(raftpb.ConfChangeAddLearnerNode, id)}}
	case logpb.Node_STAGE_LEARNER:
		return l.promote(n)
	case logpb.Node_STAGE_LEAVING:
		return l.removal(id)
	case logpb.Node_STAGE_VOTER:
		if old := l.env.Registry.NodeNamed(n.Replaces); old != nil && n.Replaces != "" {
			return l.removal(core.NodeID(old.Id))
		}
	}
	return nodeStep{}
}

// promote gives a learner its vote once it has caught up, and removes the node that it
// replaces in the same change.
func (l *Log) promote(n *logpb.Node) nodeStep {
	id := core.NodeID(n.Id)
	if waits := l.notCaughtUp(id); waits != "" {
		return nodeStep{waits: waits}
	}
	changes := []*raftpb.ConfChangeSingle{change(raftpb.ConfChangeAddNode, id)}
	voters := append(nodeIDs(l.confState.GetVoters()), id)
	if old := l.env.Registry.NodeNamed(n.Replaces); old != nil && n.Replaces != "" {
		replaced := core.NodeID(old.Id)
		switch {
		case replaced != l.env.Config.ID:
			changes = append(changes, change(raftpb.ConfChangeRemoveNode, replaced))
			voters = without(voters, replaced)
		case l.successor(true) != 0:
			return nodeStep{handOver: true}
		}
		// Nobody else can take the log over: the new node gets its vote first, and takes the
		// log over then.
	}
	if waits := l.majorityOf(voters); waits != "" {
		return nodeStep{waits: waits}
	}
	return nodeStep{changes: changes}
}

func (l *Log) notCaughtUp(id core.NodeID) string {
	var pr tracker.Progress
	l.node.WithProgress(func(p uint64, _ raft.ProgressType, has tracker.Progress) {
		if core.NodeID(p) == id {
			pr = has
		}
	})
	g := l.env.Registry
	switch {
	case !l.heardLately(id):
		return "it does not respond: start it, and check its addresses"
	case pr.State != tracker.StateReplicate || pr.Match+maxLearnerLag < l.commit:
		return fmt.Sprintf("it is catching up: it has entries up to %d of %d", pr.Match, l.commit)
	case g.AnnouncedVersion(id) < g.Version():
		return fmt.Sprintf("it has not announced support for protocol version %d: upgrade it", g.Version())
	}
	return ""
}

// removal returns the step that removes a node from the log.
func (l *Log) removal(id core.NodeID) nodeStep {
	if id == l.env.Config.ID && l.votes() {
		if l.successor(true) == 0 {
			return nodeStep{waits: "it is the registrar, and no remaining voter can be reached to take over"}
		}
		return nodeStep{handOver: true}
	}
	voters := nodeIDs(l.confState.GetVoters())
	if slices.Contains(voters, id) {
		if waits := l.majorityOf(without(voters, id)); waits != "" {
			return nodeStep{waits: waits}
		}
	}
	return nodeStep{changes: []*raftpb.ConfChangeSingle{change(raftpb.ConfChangeRemoveNode, id)}}
}

func without(ids []core.NodeID, id core.NodeID) []core.NodeID {
	return slices.DeleteFunc(slices.Clone(ids), func(v core.NodeID) bool { return v == id })
}

// majorityOf says why a majority of voters could not be reached; empty: it can. Without one
// the log would stop after the change.
func (l *Log) majorityOf(voters []core.NodeID) string {
	var silent []string
	for _, v := range voters {
		if !l.heardLately(v) {
			silent = append(silent, l.env.NodeName(v))
		}
	}
	if alive := len(voters) - len(silent); alive < len(voters)/2+1 {
		return fmt.Sprintf("afterwards only %d of %d voters could be reached; not heard from: %s", alive, len(voters), strings.Join(silent, ", "))
	}
	return ""
}

// proposeChange proposes a change of the log's members. raft turns one that comes too early
// into an entry that does nothing, or drops it; then it is proposed again.
func (l *Log) proposeChange(changes []*raftpb.ConfChangeSingle) {
	context, err := proto.Marshal(&logpb.Entry{Proposer: uint64(l.env.Config.ID), WallNs: l.env.Wall})
	if err == nil {
		_ = l.node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes, Context: context})
	}
}

// successor returns the voter with the most entries among those heard lately; 0: none. stays
// excludes voters that are to be removed.
func (l *Log) successor(stays bool) core.NodeID {
	var best core.NodeID
	var match uint64
	l.node.WithProgress(func(id uint64, kind raft.ProgressType, pr tracker.Progress) {
		n := core.NodeID(id)
		if kind == raft.ProgressTypeLearner || n == l.env.Config.ID || !l.heardLately(n) || !slices.Contains(l.confState.GetVoters(), id) {
			return
		}
		if (!stays || l.env.Registry.Stays(n)) && (best == 0 || pr.Match > match) {
			best, match = n, pr.Match
		}
	})
	return best
}
