package nodewire

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// exchanged holds the kinds of raft messages that nodes send to each other. Most others are
// messages of a raft instance to itself; if a node accepted them, another node could make it
// campaign, or make it treat its log as durable. MsgProp is not among them, since commands
// are sent as a Proposal. Nor is MsgTransferLeader: only the registrar hands its own term
// over, and a node that would forward one panics in raft.
var exchanged = map[raftpb.MessageType]bool{
	raftpb.MsgApp: true, raftpb.MsgAppResp: true,
	raftpb.MsgVote: true, raftpb.MsgVoteResp: true,
	raftpb.MsgPreVote: true, raftpb.MsgPreVoteResp: true,
	raftpb.MsgHeartbeat: true, raftpb.MsgHeartbeatResp: true,
	raftpb.MsgReadIndex: true, raftpb.MsgReadIndexResp: true,
	raftpb.MsgTimeoutNow: true, raftpb.MsgSnap: true,
}

// checkRaft refuses messages on which raft would panic, or which it would misread. It checks
// only the message, not whether it fits the log: a valid message with false content is not
// detected here.
func checkRaft(m *raftpb.Message, from, to core.NodeID) error {
	switch {
	case !exchanged[m.GetType()]:
		return core.Invalid("raft.type", "%s does not travel between nodes", m.GetType())
	case m.GetFrom() != uint64(from):
		return core.Invalid("raft.from", "is %d in a message from node %d", m.GetFrom(), from)
	case m.GetTo() != uint64(to):
		return core.Invalid("raft.to", "is %d in a message to node %d", m.GetTo(), to)
	case len(m.GetResponses()) > 0:
		return core.Invalid("raft.responses", "never travel between nodes")
	}
	return cmp.Or(checkTerm(m), checkContext(m), checkEntries(m), checkSnapshot(m))
}

// checkTerm checks that only MsgReadIndex has no term. raft treats a message without a term
// as its own, and exempts it from every check of terms; and it panics when it forwards a
// MsgReadIndex with a term.
func checkTerm(m *raftpb.Message) error {
	local := m.GetType() == raftpb.MsgReadIndex
	if local && m.GetTerm() != 0 {
		return core.Invalid("raft.term", "of MsgReadIndex is %d, want none", m.GetTerm())
	}
	if !local && m.GetTerm() == 0 {
		return core.Invalid("raft.term", "of %s is 0, terms count from 1", m.GetType())
	}
	return nil
}

// checkContext checks the context's length: raft reads eight bytes from the context of a
// heartbeat's response without checking how many there are.
func checkContext(m *raftpb.Message) error {
	n := len(m.GetContext())
	beat := m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgHeartbeatResp
	if beat && n != 0 && n != 8 {
		return core.Invalid("raft.context", "of %s has %d bytes, want none or 8", m.GetType(), n)
	}
	if n > wire.MaxRaftContext {
		return core.Invalid("raft.context", "has %d bytes, at most %d are allowed", n, wire.MaxRaftContext)
	}
	return nil
}

func checkEntries(m *raftpb.Message) error {
	n := len(m.GetEntries())
	switch m.GetType() {
	case raftpb.MsgApp:
		if n > wire.MaxRaftEntries {
			return core.Invalid("raft.entries", "are %d, at most %d are allowed", n, wire.MaxRaftEntries)
		}
		return checkConsecutive(m)
	case raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		if n != 1 {
			return core.Invalid("raft.entries", "of %s are %d, want exactly one", m.GetType(), n)
		}
	default:
		if n != 0 {
			return core.Invalid("raft.entries", "of %s are %d, want none", m.GetType(), n)
		}
	}
	return nil
}

// checkConsecutive checks that the entries follow the message's index without a gap, and that
// their terms never decrease nor exceed the sender's.
func checkConsecutive(m *raftpb.Message) error {
	index, term := m.GetIndex(), max(m.GetLogTerm(), 1)
	for i, e := range m.GetEntries() {
		index++
		if index == 0 || e.GetIndex() != index {
			return core.Invalid(fmt.Sprintf("raft.entries[%d].index", i), "is %d, want %d", e.GetIndex(), index)
		}
		if e.GetTerm() < term || e.GetTerm() > m.GetTerm() {
			return core.Invalid(fmt.Sprintf("raft.entries[%d].term", i), "is %d, want %d to %d", e.GetTerm(), term, m.GetTerm())
		}
		term = e.GetTerm()
	}
	return nil
}

func checkSnapshot(m *raftpb.Message) error {
	s := m.GetSnapshot()
	meta := s.GetMetadata()
	if m.GetType() != raftpb.MsgSnap {
		if meta.GetIndex() != 0 || len(s.GetData()) > 0 {
			return core.Invalid("raft.snapshot", "of %s is set, want none", m.GetType())
		}
		return nil
	}
	switch {
	case meta.GetIndex() == 0:
		return core.Invalid("raft.snapshot.metadata.index", "is 0, want the last index it covers")
	case meta.GetTerm() == 0 || meta.GetTerm() > m.GetTerm():
		return core.Invalid("raft.snapshot.metadata.term", "is %d, want 1 to %d", meta.GetTerm(), m.GetTerm())
	case len(s.GetData()) > core.MaxSnapshotBytes:
		return core.Invalid("raft.snapshot.data", "has %d bytes, at most %d are allowed", len(s.GetData()), core.MaxSnapshotBytes)
	}
	return checkVoters(meta.GetConfState())
}

func checkVoters(c *raftpb.ConfState) error {
	const field = "raft.snapshot.metadata.conf_state"
	if n := len(c.GetVoters()); n == 0 || n > core.MaxReplicas {
		return core.Invalid(field+".voters", "are %d, want 1 to %d", n, core.MaxReplicas)
	}
	if n := len(c.GetVotersOutgoing()); n > core.MaxReplicas {
		return core.Invalid(field+".voters_outgoing", "are %d, at most %d are allowed", n, core.MaxReplicas)
	}
	if c.GetAutoLeave() && len(c.GetVotersOutgoing()) == 0 {
		return core.Invalid(field+".auto_leave", "is set without outgoing voters")
	}
	if n := len(c.GetLearners()) + len(c.GetLearnersNext()); n > core.MaxNodes {
		return core.Invalid(field+".learners", "are %d, at most %d are allowed", n, core.MaxNodes)
	}
	return cmp.Or(
		checkSet(field+".voters", c.GetVoters()),
		checkSet(field+".voters_outgoing", c.GetVotersOutgoing()),
		checkSet(field+".learners", slices.Concat(c.GetVoters(), c.GetLearners())),
		checkSet(field+".learners_next", slices.Concat(c.GetLearners(), c.GetLearnersNext())),
		checkLearnersNext(c),
	)
}

// checkSet checks that no id is 0 or repeated.
func checkSet(field string, ids []uint64) error {
	for i, id := range ids {
		if id == 0 || slices.Contains(ids[:i], id) {
			return core.Invalid(fmt.Sprintf("%s[%d]", field, i), "is %d: zero or a repetition", id)
		}
	}
	return nil
}

// checkLearnersNext checks that a node that will become a learner is an outgoing voter, and
// no longer an incoming one.
func checkLearnersNext(c *raftpb.ConfState) error {
	for i, id := range c.GetLearnersNext() {
		if !slices.Contains(c.GetVotersOutgoing(), id) || slices.Contains(c.GetVoters(), id) {
			return core.Invalid(fmt.Sprintf("raft.snapshot.metadata.conf_state.learners_next[%d]", i), "is %d, which is no outgoing voter", id)
		}
	}
	for i, id := range c.GetLearners() {
		if slices.Contains(c.GetVotersOutgoing(), id) {
			return core.Invalid(fmt.Sprintf("raft.snapshot.metadata.conf_state.learners[%d]", i), "is %d, which is an outgoing voter", id)
		}
	}
	return nil
}

func checkRaftSize(m *raftpb.Message, size int) error {
	limit := wire.MaxRaftMessageBytes
	if m.GetType() == raftpb.MsgSnap {
		limit = wire.MaxMessageBytes
	}
	if size > limit {
		return core.Invalid("raft", "of %s has %d bytes, at most %d are allowed", m.GetType(), size, limit)
	}
	return nil
}
