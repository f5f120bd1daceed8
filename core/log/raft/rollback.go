package raft

import (
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// How a replica finds out that its disk was restored from an older copy.
//
// Such a disk is consistent, so only another replica can tell. Each replica remembers what the
// others must have on their disks: the highest term in which each has spoken, and the newest
// committed entry that each is known to hold. Neither ever decreases on a working disk. After
// its own restart a replica still knows the terms of former registrars, from their entries and
// from its own vote.
//
// A starting replica asks the others with the question that bootstrapping uses, and accepts no
// raft message from a replica that has not answered. If an answer exceeds its disk, it halts.
// Older releases answer with zeros, which prove nothing.

// extent is how far a disk has come.
type extent struct{ term, index uint64 }

// rollbackCheck is the state of a replica that compares its disk with what the others know.
type rollbackCheck struct {
	life     uint64
	answered map[core.NodeID]bool
	askAt    core.Time
	// Answers are compared with the disk as it was at the start until startUntil, so that a
	// registrar cannot hide a rollback by refilling the log first.
	start      extent
	startUntil core.Time
	damaged    bool // the replica started with a damaged log, so missing entries prove nothing
}

// startTimeouts is for how many election timeouts answers are compared with the disk as it
// was at the start.
const startTimeouts = 4

// newRollbackCheck returns nil for a replica that bootstraps with an empty disk, which has
// its own check.
func (l *Log) newRollbackCheck(boot *log.Boot) *rollbackCheck {
	c := &rollbackCheck{
		life: l.env.Life, answered: map[core.NodeID]bool{}, askAt: core.MinTime, damaged: boot.Damage != nil,
		start: l.extent(), startUntil: l.env.Now.Add(startTimeouts * l.env.Config.ElectionTimeout),
	}
	if f := l.founding; f != nil {
		if f.stage == log.FoundingNew {
			return nil
		}
		c.life = f.life
	}
	return c
}

func (l *Log) extent() extent {
	last, _ := l.storage.LastIndex()
	return extent{term: l.node.BasicStatus().GetTerm(), index: last}
}

// witness notes that another replica's disk has reached a term and holds a committed entry.
func (l *Log) witness(id core.NodeID, term, index uint64) {
	had := l.witnessed[id]
	switch { // an index from before a jump may be of another log
	case term > had.term+minLeap:
		had.index = 0
	case term != 0 && term+minLeap < had.term:
		return
	}
	l.witnessed[id] = extent{term: max(had.term, term), index: max(had.index, index)}
}

// witnessMessage notes what a message that raft has handled proves about its sender's disk.
func (l *Log) witnessMessage(from core.NodeID, m *raftpb.Message) {
	var index uint64
	switch m.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgPreVoteResp:
		return // their term may not have begun
	case raftpb.MsgApp, raftpb.MsgHeartbeat:
		index = m.GetCommit()
	case raftpb.MsgAppResp:
		if st := l.node.BasicStatus(); !m.GetReject() && st.Lead == st.ID && st.GetTerm() == m.GetTerm() {
			index = min(m.GetIndex(), st.GetCommit())
		}
	}
	l.witness(from, m.GetTerm(), index)
}

// witnessSent notes what follows from a message that this replica sends.
func (l *Log) witnessSent(to core.NodeID, m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat { // its commit index is one that the receiver has acknowledged
		l.witness(to, 0, m.GetCommit())
	}
	if l.unanswered(to) && m.GetType() != raftpb.MsgPreVote {
		l.endStart()
	}
}

// witnessEntries notes the term of each registrar that proposed entries. It decodes one entry
// of each term.
func (l *Log) witnessEntries(entries []*raftpb.Entry) {
	for _, e := range entries {
		if e.GetTerm() == l.witnessedTerm || e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		l.witnessedTerm = e.GetTerm()
		if entry := (&logpb.Entry{}); proto.Unmarshal(e.GetData(), entry) == nil {
			l.witness(core.NodeID(entry.Proposer), e.GetTerm(), 0)
		}
	}
}

// endStart is called when the others may learn about this life's disk before they answer.
func (l *Log) endStart() {
	if l.rollback != nil {
		l.rollback.startUntil = core.MinTime
	}
}

// unanswered reports whether another replica has yet to say what it knows about this disk.
func (l *Log) unanswered(id core.NodeID) bool {
	return l.rollback != nil && !l.rollback.answered[id]
}

func (l *Log) askWitness(id core.NodeID) { l.sendFounding(id, log.Founding{Life: l.rollback.life}) }

// askWitnesses repeats the question to the nodes that have not answered, so that their first
// raft message need not be dropped.
func (l *Log) askWitnesses() {
	if l.rollback == nil || l.env.Now < l.rollback.askAt {
		return
	}
	l.rollback.askAt = l.env.Now.Add(l.env.Config.ElectionTimeout)
	for _, id := range l.others() {
		if l.unanswered(id) {
			l.askWitness(id)
		}
	}
}

// others lists the other members of the log, sorted.
func (l *Log) others() []core.NodeID {
	m := l.Members()
	all := slices.Concat(m.Voters, m.Outgoing, m.Learners)
	slices.Sort(all)
	return without(slices.Compact(all), l.env.Config.ID)
}

// hearWitness compares an answer with the disk. A question shows that its sender is running,
// so the sender is asked in turn; its answer comes first and ends the exchange.
func (l *Log) hearWitness(from core.NodeID, m *log.Founding) {
	c := l.rollback
	switch {
	case !l.unanswered(from), m.Answer && m.Life != c.life:
		return
	case !m.Answer:
		l.askWitness(from)
		return
	}
	c.answered[from] = true
	if l.jumpPending() || l.predatesJump(m.Term) || !l.joins() && !slices.Contains(l.others(), from) {
		return
	}
	has := l.extent()
	if l.env.Now < c.startUntil {
		has = c.start
	}
	if c.damaged {
		has.index = math.MaxUint64
	}
	const older = "its data directory was restored from an older copy or emptied: "
	switch name := l.env.NodeName(from); {
	case m.Index > has.index:
		l.lostLog(log.HaltLostLog, fmt.Sprintf(older+"%s knows that it held entry %d, and it holds entries up to %d", name, m.Index, has.index))
	case m.Term > has.term:
		l.lostLog(log.HaltLostLog, fmt.Sprintf(older+"%s knows that it reached term %d, and it holds term %d", name, m.Term, has.term))
	}
}
