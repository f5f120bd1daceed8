package raft

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// How a raft log is founded, and how a voter that lost its disk finds that out.
//
// An empty disk looks the same on a new replica and on one that lost everything. But the
// latter has forgotten its votes and the entries it acknowledged; with its vote, a majority
// could elect a registrar that lacks them. So all first voters found a log together, in two
// steps:
//
//  1. A replica with an empty disk asks every other voter what its disk holds. When all
//     have answered, and none has a log, it writes a mark to its disk.
//  2. It takes part in raft when every other voter has said that its disk is marked.
//
// So raft never runs before every disk was marked. A replica without the mark that hears of
// a log, or gets a raft message, must have had a log: it halts. A replica that has only the
// mark has never voted, and may go on.
//
// An answer to a question of this life was true after the disk was lost. So while one disk
// with the log is left, a replica that lost its own either hears of the log or still waits
// for that answer. A new log is founded only when no disk with the old one is left.
//
// The mark is the hard state that raft starts from. It is made durable like any other, and
// the first vote replaces it.

// ErrLostLog halts a replica that lost votes or entries that it had acknowledged.
var ErrLostLog = errors.New("this node has lost its log")

// founding is the state of a replica that does not take part in raft yet.
type founding struct {
	stage   log.FoundingStage
	marking bool // the mark is being made durable
	held    bool // only [log.Config.BootstrapHold] prevents the mark
	life    uint64
	others  map[core.NodeID]log.FoundingStage // what the other voters' disks hold; 0: unknown
	askAt   core.Time
}

func foundingMark() *raftpb.HardState {
	return &raftpb.HardState{Term: proto.Uint64(log.FoundingTerm), Vote: proto.Uint64(0), Commit: proto.Uint64(firstIndex)}
}

// newFounding returns nil if the replica has a log already.
func (l *Log) newFounding(boot *log.Boot) *founding {
	f := &founding{stage: boot.Founding(), life: l.env.Rand.Uint64(), others: map[core.NodeID]log.FoundingStage{}, askAt: core.MinTime}
	if f.stage == log.FoundingOver {
		return nil
	}
	for _, v := range l.env.Config.Voters {
		if v != l.env.Config.ID {
			f.others[v] = 0
		}
	}
	return f
}

// receiveFounding answers a question, and notes what the sender's disk holds.
func (l *Log) receiveFounding(from core.NodeID, m *log.Founding) {
	f := l.founding
	if !m.Answer {
		known := l.witnessed[from]
		l.sendFounding(from, log.Founding{Life: m.Life, Answer: true, Term: known.term, Index: known.index})
	}
	if f == nil || m.Answer { // while it bootstraps, the replica asks at its own pace
		l.hearWitness(from, m)
	}
	if f == nil {
		return
	}
	// Before the mark, only answers to this life count: any other message may be older than
	// the loss of this disk.
	fresh := m.Answer && m.Life == f.life
	_, voter := f.others[from]
	switch {
	case m.Stage == log.FoundingOver && fresh:
		l.hearOfLog(from)
	case voter && (fresh || !m.Answer && f.stage == log.FoundingMarked):
		f.others[from] = max(f.others[from], m.Stage)
	}
}

// hearOfLog is called when another replica is known to have a log.
func (l *Log) hearOfLog(from core.NodeID) {
	switch f := l.founding; {
	case f == nil:
	case f.stage == log.FoundingMarked:
		l.found()
	default:
		l.lostLog(log.HaltEmpty, "its data directory is empty, and "+l.env.NodeName(from)+" keeps a log")
	}
}

// found lets the replica take part in raft. The first voter campaigns at once, so that the
// others need not wait for an election timeout.
func (l *Log) found() {
	l.founding = nil
	l.timer.Reset(l.env.Now)
	if l.env.Config.ID == slices.Min(l.env.Config.Voters) {
		l.timer.CampaignAt = l.env.Now
	}
}

func (l *Log) lostLog(cause log.HaltCause, how string) {
	remedy := l.replaceBy()
	if cause == log.HaltEmpty {
		remedy += ". If this node is new to the cluster, start it with join: true"
	}
	l.fail(&log.HaltError{Cause: cause, Err: fmt.Errorf("%w: %s; if it voted again, elections could be lost and fencing tokens issued twice. %s", ErrLostLog, how, remedy)})
}

// replaceBy tells the operator how to replace this node.
func (l *Log) replaceBy() string {
	return fmt.Sprintf("Start a node with another name and join: true, and let it take this one's place: omnirelay mesh nodes replace %s --by NEW --peer HOST:PORT", l.env.Config.Name)
}

// tickFounding takes the next step once all voters have answered, and repeats its question
// until then.
func (l *Log) tickFounding() {
	f, now := l.founding, l.env.Now
	switch {
	case len(l.awaited()) > 0:
	case f.stage == log.FoundingMarked:
		l.found()
		return
	// A cluster of one may have grown since this configuration was written. So a sole voter
	// first listens, as long as a follower does.
	case len(f.others) > 0 || now >= l.timer.CampaignAt:
		f.held = l.env.Config.BootstrapHold != ""
		f.marking = !f.held
	}
	if now < f.askAt {
		return
	}
	f.askAt = now.Add(l.env.Config.HeartbeatInterval)
	for _, v := range core.SortedKeys(f.others) {
		l.sendFounding(v, log.Founding{Life: f.life})
	}
}

// marked is called when the mark is durable. It has the others told at once.
func (l *Log) marked() {
	f := l.founding
	f.marking, f.stage, f.askAt = false, log.FoundingMarked, l.env.Now
}

// awaited lists the voters that have not yet answered what the next step needs.
func (l *Log) awaited() (voters []core.NodeID) {
	for _, v := range core.SortedKeys(l.founding.others) {
		if l.founding.others[v] < l.founding.stage {
			voters = append(voters, v)
		}
	}
	return voters
}

func (l *Log) sendFounding(to core.NodeID, m log.Founding) {
	m.Stage = log.FoundingOver
	switch {
	case l.founding != nil:
		m.Stage = l.founding.stage
	case l.joins():
		m.Stage = log.FoundingNew
	}
	l.outbox = append(l.outbox, log.Message{From: l.env.Config.ID, To: to, Founding: &m})
}

// notFounded says what the founding waits for. It names a hold only after all voters have answered, because until then one of
// them may still have the log.
func (l *Log) notFounded() log.Doubt {
	if l.founding.held {
		return log.BootstrapHeld.Because(l.env.Config.BootstrapHold)
	}
	var names []string
	for _, v := range l.awaited() {
		names = append(names, l.env.Config.VoterName(v))
	}
	if len(names) == 0 {
		return log.OtherDoubt.Because("the cluster is being bootstrapped")
	}
	return log.OtherDoubt.Because("the cluster is bootstrapped once every node under peers has confirmed that it has no older log; waiting for " + strings.Join(names, ", "))
}

// admits reports whether raft may see a message. Any raft message proves that its sender has
// a log. One that shows that this replica has lost its own log halts the replica.
func (l *Log) admits(from core.NodeID, m *raftpb.Message) bool {
	l.hearOfLog(from)
	last, _ := l.storage.LastIndex()
	switch {
	case l.broken != nil:
	case l.haltNext != nil: // the request for the jump was sent
		l.fail(l.haltNext)
	case l.ofFormerLog(from, m), l.predatesJump(m.GetTerm()) && !l.jumpPending() && m.GetCommit() > last:
		return false
	case l.contradicts(m):
		l.requestJump(from, m.GetTerm())
		return false
	// A registrar announces to a follower only commits up to what that follower has
	// acknowledged. A damaged replica expects that from the registrars of older terms.
	case m.GetType() == raftpb.MsgHeartbeat && m.GetCommit() > last && (l.recovery == nil || m.GetTerm() > l.recovery.MaxTerm):
		l.lostLog(log.HaltLostLog, fmt.Sprintf("it had acknowledged entry %d, and its data directory holds entries up to %d", m.GetCommit(), last))
	// A node that joins gets its vote only when it has the log.
	case l.joins() && l.takenForVoter(m):
		l.lostLog(log.HaltLostLog, "its data directory is empty, and "+l.env.NodeName(from)+" counts it as a voter")
	case l.unanswered(from):
		l.askWitness(from)
		return false
	}
	return l.broken == nil && !l.abstains(m)
}

// takenForVoter reports whether the sender of a message counts this replica as a voter.
func (l *Log) takenForVoter(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote:
		return true
	case raftpb.MsgSnap:
		return slices.Contains(m.GetSnapshot().GetMetadata().GetConfState().GetVoters(), uint64(l.env.Config.ID))
	}
	return false
}
