package raft

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// The followers notice the loss of a registrar at slightly different times, and may have received different entries from it.
// The rules in this file keep either from wasting the first campaign.

// lastWords reports whether a message was under way when its sender's connection ended, and would end the campaign that followed.
func (l *Log) lastWords(m *log.Message) bool {
	kind := m.Raft.GetType()
	return l.env.Now < l.timer.IgnoreUntil && l.env.Lead == 0 && m.Raft.GetTerm() == l.lostTerm &&
		(kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat)
}

// heardPreVote must be called after raft has seen a pre-vote. raft ignores it while it follows a registrar, so it is kept until
// that registrar is heard again or forgotten. If the rival lacks entries, this replica does not wait for its own turn.
func (l *Log) heardPreVote(m *raftpb.Message) {
	if l.Lead().Leader != 0 {
		l.earlyPreVote = m
		l.holdToPromise()
		return
	}
	last, _ := l.storage.LastIndex()
	term, _ := l.storage.Term(last)
	if l.awaitsTurn && !l.yield.used && m.GetLogTerm() == term && m.GetIndex() < last {
		l.timer.CampaignAt = l.env.Now
	}
}

// forgetRegistrar lets this follower vote for another registrar.
func (l *Log) forgetRegistrar() {
	_ = l.node.ForgetLeader() // raft refuses only proposals and messages of others
	if m := l.earlyPreVote; m != nil && l.awaitsTurn {
		l.earlyPreVote = nil
		_ = l.node.Step(m) // what raft refuses counts as lost
		l.heardPreVote(m)
	}
}
