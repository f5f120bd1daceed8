package raft

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// The followers notice the loss of a registrar at slightly different times, and may have received different entries from it.
// The rules in this file keep either from wasting the first campaign.

// breaks is a series of failures of the link to one registrar, less than an election timeout apart.
type breaks struct {
	registrar   core.NodeID
	term        uint64
	first, last core.Time
	// Until doubtUntil, a message may be from before the break, and does not prove that the registrar is alive.
	doubtUntil core.Time // Never: there is no doubt
	refusals   int       // of this replica's candidacy in the next term
}

// preVote is another follower's request.
type preVote struct {
	*raftpb.Message // nil: there is none
	at              core.Time
}

// disconnected makes this follower campaign soon if n is the registrar. A registrar that is
// alive keeps its lead: the others still hear it and do not vote, and its next heartbeat
// ends the campaign. A link that has kept failing for an election timeout no longer counts.
func (l *Log) disconnected(n core.NodeID) {
	now, timeout, lead, b := l.env.Now, l.env.Config.ElectionTimeout, l.Lead(), &l.breaks
	switch {
	case n == lead.Leader && b.term != lead.Term:
		*b = breaks{registrar: n, term: lead.Term, first: now, doubtUntil: core.Never}
	case n != b.registrar:
		return
	case now.Sub(b.last) >= timeout:
		b.first = now
	}
	b.last = now
	if n == lead.Leader && now.Sub(b.first) < timeout && l.votes() {
		b.doubtUntil = now.Add(timeout / 60)
		l.timer.Disconnected(now, l.turnAfter(n))
	}
}

func (l *Log) doubts(m *raftpb.Message) bool {
	return l.breaks.doubtUntil != core.Never && m.GetTerm() == l.breaks.term
}

// endDoubt must be called after the inputs of a turn. If the turn is late, they may have arrived long ago.
func (l *Log) endDoubt() {
	if l.env.Now >= l.breaks.doubtUntil {
		l.breaks.doubtUntil = core.Never
	}
}

// lastWords reports whether a message was under way when its sender's connection ended, and would end the campaign that followed.
func (l *Log) lastWords(m *log.Message) bool {
	kind := m.Raft.GetType()
	return l.doubts(m.Raft) && l.env.Lead == 0 && (kind == raftpb.MsgApp || kind == raftpb.MsgHeartbeat)
}

// heardPreVote must be called after raft has seen a pre-vote. raft ignores it while it follows a registrar, so it is kept.
func (l *Log) heardPreVote(m *raftpb.Message) {
	if l.Lead().Leader != 0 {
		l.earlyPreVote = preVote{m, l.env.Now}
		l.holdToPromise()
		return
	}
	l.answeredPreVote = m
}

// overtakeRival must be called when new entries are stored. If a rival lacks any, this replica does not wait for its own turn.
func (l *Log) overtakeRival() {
	m := l.answeredPreVote
	if l.answeredPreVote = nil; m == nil {
		return
	}
	last, _ := l.storage.LastIndex()
	term, _ := l.storage.Term(last)
	if l.awaitsTurn && l.Lead().Leader == 0 && !l.yield.used && m.GetLogTerm() == term && m.GetIndex() < last {
		l.timer.CampaignAt = l.env.Now
	}
}

// forgetRegistrar lets this follower vote for another registrar. An early pre-vote is obsolete if the registrar was heard after
// it, unless it is so recent that it may have overtaken the registrar's last words.
func (l *Log) forgetRegistrar() {
	_ = l.node.ForgetLeader() // raft refuses only proposals and messages of others
	early := l.earlyPreVote
	l.earlyPreVote = preVote{}
	if early.Message != nil && l.awaitsTurn && (early.at >= l.confirmedAt || l.env.Now.Sub(early.at) < l.env.Config.ElectionTimeout/8) {
		_ = l.node.Step(early.Message) // what raft refuses counts as lost
		l.heardPreVote(early.Message)
	}
}

// countRefusal must be called for each answer to a request for votes. After a split vote, raft would wait for the answer of the
// dead registrar, and so the candidates for their timeouts. They try once more in turn instead.
func (l *Log) countRefusal(m *raftpb.Message) {
	b, st := &l.breaks, l.node.BasicStatus()
	if !m.GetReject() || st.RaftState != raft.StateCandidate || m.GetTerm() != st.GetTerm() || m.GetTerm() != b.term+1 {
		return
	}
	b.refusals++
	if voters := len(l.confState.GetVoters()); voters-1-b.refusals <= voters/2 {
		l.timer.CampaignAt = l.env.Now.Add(time.Duration(l.turnAfter(b.registrar)) * l.env.Config.ElectionTimeout / 60)
	}
}
