package raft

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/quorum"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// How the registrar's lead is confirmed while a replica waits for its disk.
//
// raft has no output between Ready and Advance. But an answer to a heartbeat promises only that its sender has not voted in a
// later term, which needs no write. So a waiting follower answers heartbeats without raft, and a waiting registrar sends
// heartbeats and counts their answers without raft. These are ordinary heartbeats, which older releases answer too.

// directCheck marks the context of such a check. raft's own contexts count up from 1.
const directCheck = 1 << 63

// directAnswers holds the latest such check that each replica has answered in this term.
type directAnswers map[uint64]uint64

// AckedIndex implements [quorum.AckedIndexer].
func (a directAnswers) AckedIndex(id uint64) (quorum.Index, bool) { return quorum.Index(a[id]), true }

// ConfirmsWhileWriting reports whether [Log.StepWhileWriting] and [Log.BeatWhileWriting] may be called between Ready and
// Advance. They may if the registrar is known, and the pending write changes neither the term nor the vote.
func (l *Log) ConfirmsWhileWriting() bool {
	durable, _, _ := l.storage.InitialState()
	st := l.node.BasicStatus()
	votes := slices.ContainsFunc(l.current.Messages, func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgVoteResp })
	return st.Lead != 0 && st.Lead == uint64(l.env.Lead) && l.env.Leading == l.env.TermOpen &&
		st.GetTerm() == durable.GetTerm() && !votes && l.recovery == nil && l.haltNext == nil && l.restored == nil
}

// TakesWhileWriting reports whether a message is for [Log.StepWhileWriting].
func (l *Log) TakesWhileWriting(m *log.Message) bool {
	if m.Raft.GetTerm() != l.env.Term {
		return false
	}
	last, _ := l.storage.LastIndex() // a higher commit index is for admits to judge
	return answeredCheck(m.Raft) != 0 || m.Raft.GetType() == raftpb.MsgHeartbeat && m.From == l.env.Lead && m.Raft.GetCommit() <= last
}

// StepWhileWriting answers a heartbeat, or counts an answer.
func (l *Log) StepWhileWriting(m *log.Message) log.Progress {
	if answeredCheck(m.Raft) != 0 {
		return l.countAnswer(m)
	}
	l.witnessMessage(m.From, m.Raft)
	l.promiseKept(m.From)
	l.heardRegistrar(m)
	return log.Progress{Messages: []log.Message{l.direct(raftpb.MsgHeartbeatResp, m.From, m.Raft.GetContext())}}
}

// BeatWhileWriting sends the registrar's heartbeat with a new check of its lead.
func (l *Log) BeatWhileWriting(check uint64) (p log.Progress) {
	l.scheduleBeat()
	l.asked, l.askAgain, l.pace.timed = check, check, 0 // raft repeats the check, in case these messages are lost
	for _, id := range l.others() {
		p.Messages = append(p.Messages, l.direct(raftpb.MsgHeartbeat, id, binary.LittleEndian.AppendUint64(nil, directCheck|check)))
	}
	p.Check = l.confirmedBy(l.env.Config.ID, check)
	return p
}

func (l *Log) direct(kind raftpb.MessageType, to core.NodeID, context []byte) log.Message {
	from := uint64(l.env.Config.ID)
	return l.envelope(&raftpb.Message{Type: &kind, From: &from, To: new(uint64(to)), Term: new(l.env.Term), Context: context})
}

// answeredCheck returns the check of BeatWhileWriting that a message answers, or 0. raft must not see such an answer, because it
// would take it for an answer to all of its own checks.
func answeredCheck(m *raftpb.Message) uint64 {
	if m.GetType() != raftpb.MsgHeartbeatResp || len(m.GetContext()) != 8 {
		return 0
	}
	return max(binary.LittleEndian.Uint64(m.GetContext()), directCheck) - directCheck
}

func (l *Log) countAnswer(m *log.Message) (p log.Progress) {
	l.witnessMessage(m.From, m.Raft)
	if lead := l.Lead(); lead.Own && l.env.TermOpen && m.Raft.GetTerm() == lead.Term {
		l.heard[m.From] = l.env.Now
		p.Check = l.confirmedBy(m.From, answeredCheck(m.Raft))
	}
	return p
}

// confirmedBy records an answer, and returns the latest check that a majority has answered.
func (l *Log) confirmedBy(id core.NodeID, check uint64) uint64 {
	l.answers[uint64(id)], l.confirmedAt = max(l.answers[uint64(id)], check), l.env.Now
	voters := quorum.JointConfig{{}, {}}
	for i, ids := range [...][]uint64{l.confState.GetVoters(), l.confState.GetVotersOutgoing()} {
		for _, v := range ids {
			voters[i][v] = struct{}{}
		}
	}
	return uint64(voters.CommittedIndex(l.answers))
}
