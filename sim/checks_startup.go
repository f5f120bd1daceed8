package sim

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/check"
)

// startup follows the questions with which Raft replicas check each other's disks when they start, for
// [check.DiskEvidenceProperty].
type startup struct {
	hadState bool   // the disk was not empty, so it may be an older copy
	damaged  bool   // at the start
	life     uint64 // of the replica's own questions
	answered uint   // the set of nodes that have answered them

	// While the replica bootstraps: the other first voters, those that have said that their disks are marked, and whether
	// any node is known to have a log.
	bootstraps     bool
	voters, marked uint
	logExists      bool

	known    map[core.NodeID]diskExtent // what the replica must be able to prove about each other node's disk
	owed     map[core.NodeID]diskExtent // the same, when the turn took that node's first question
	decoded  uint64                     // the term of the latest entry whose proposer is known
	termSeen uint64                     // the highest in any message
}

// diskExtent is a term and a committed entry that a disk has held.
type diskExtent struct{ term, index uint64 }

func newStartup(config *log.Config, boot *log.Boot) startup {
	s := startup{
		hadState: boot.HardState != nil, damaged: boot.Damage != nil, voters: setOf(config.Voters) &^ bitOf(config.ID),
		bootstraps: !config.Store && !config.Join && boot.Damage == nil && boot.Snapshot == nil && boot.Founding() != log.FoundingOver,
		known:      map[core.NodeID]diskExtent{}, owed: map[core.NodeID]diskExtent{},
	}
	s.learn(core.NodeID(boot.HardState.GetVote()), boot.HardState.GetTerm(), 0)
	s.noteProposers(boot.Entries)
	return s
}

func (s *startup) learn(id core.NodeID, term, index uint64) {
	if had := s.known[id]; term > had.term || index > had.index {
		s.known[id] = diskExtent{max(had.term, term), max(had.index, index)}
	}
}

// noteProposers notes the terms of the registrars whose entries are in the log.
func (s *startup) noteProposers(entries []*raftpb.Entry) {
	for _, e := range entries {
		if e.GetTerm() == s.decoded || e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		s.decoded = e.GetTerm()
		if entry := (&logpb.Entry{}); proto.Unmarshal(e.GetData(), entry) == nil {
			s.learn(core.NodeID(entry.Proposer), e.GetTerm(), 0)
		}
	}
}

func (s *startup) tookFounding(from core.NodeID, f *log.Founding) {
	if _, asked := s.owed[from]; !f.Answer && !asked {
		s.owed[from] = s.known[from]
	}
	if f.Answer && f.Life == s.life {
		s.answered |= bitOf(from)
		s.logExists = s.logExists || f.Stage == log.FoundingOver
	}
	if f.Stage >= log.FoundingMarked {
		s.marked |= bitOf(from)
	}
}

// heeds reports whether the replica may handle a node's Raft messages.
func (s *startup) heeds(id core.NodeID) bool { return !s.hadState || s.answered&bitOf(id) != 0 }

// awaits reports whether the replica drops a node's Raft messages until that node has answered. A replica that joins does so too.
func (s *startup) awaits(id core.NodeID) bool {
	return s.answered&bitOf(id) == 0 && (s.hadState || !s.bootstraps)
}

// tookRaft notes what a message proves about its sender's disk. before is the replica's status before the turn.
func (s *startup) tookRaft(from core.NodeID, got *raftpb.Message, before *corereplica.Status) {
	s.logExists, s.termSeen = true, max(s.termSeen, got.GetTerm())
	if s.awaits(from) {
		return
	}
	switch got.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat:
		s.learn(from, got.GetTerm(), got.GetCommit())
	case raftpb.MsgAppResp:
		s.learn(from, got.GetTerm(), 0)
		if !got.GetReject() && before.IsRegistrar && before.RaftTerm == got.GetTerm() && s.termSeen == got.GetTerm() {
			s.learn(from, 0, min(got.GetIndex(), before.Committed))
		}
	case raftpb.MsgHeartbeatResp, raftpb.MsgVoteResp, raftpb.MsgSnap:
		s.learn(from, got.GetTerm(), 0)
	case raftpb.MsgVote:
		if !s.damaged { // a damaged replica ignores candidates
			s.learn(from, got.GetTerm(), 0)
		}
	}
}

// checkFounding checks that an answer holds all that the replica knows about the asker's disk, and no term that the disk
// never had.
func (m *monitor) checkFounding(to core.NodeID, f *log.Founding) {
	if !f.Answer {
		m.startup.life = f.Life
		return
	}
	if m.w.jump.to != 0 { // a jump or a restore makes earlier evidence void
		return
	}
	if owed := m.startup.owed[to]; f.Term < owed.term || f.Index < owed.index {
		m.broke(check.DiskEvidenceProperty, "tells replica %d that it must hold term %d and entry %d, but knows of term %d and entry %d",
			to, f.Term, f.Index, owed.term, owed.index)
	}
	if d := m.w.replicas[to-1].disk; !d.wiped && !d.rolledBack && !d.lostTail && f.Term > max(d.maxTerm, d.hardState.GetTerm()) {
		m.broke(check.DiskEvidenceProperty, "tells replica %d that it must hold term %d, which its disk never had", to, f.Term)
	}
}

var raftAnswers = []raftpb.MessageType{raftpb.MsgAppResp, raftpb.MsgHeartbeatResp, raftpb.MsgVoteResp, raftpb.MsgPreVoteResp}

// checkAdmitted checks that the replica takes part in Raft only after it has asked what the others know.
func (m *monitor) checkAdmitted(to core.NodeID, sent *raftpb.Message) {
	s := &m.startup
	if sent.GetType() == raftpb.MsgHeartbeat { // it names only commits that the receiver has acknowledged
		s.learn(to, 0, sent.GetCommit())
	}
	if !s.heeds(to) && slices.Contains(raftAnswers, sent.GetType()) {
		m.broke(check.DiskEvidenceProperty, "sends %v to replica %d, which has not said what it knows about this disk", sent.GetType(), to)
	}
	if s.bootstraps && (m.disk.hardState == nil || !s.logExists && s.voters&^s.marked != 0) {
		m.broke(check.DiskEvidenceProperty, "sends %v before the disks of all first voters are marked", sent.GetType())
	}
}

// checkBootstrap checks that a replica writes to an empty disk only after all first voters have said that they have no log.
func (m *monitor) checkBootstrap(b *log.Batch) {
	s := &m.startup
	if s.bootstraps && m.disk.hardState == nil && b.HardState != nil && (s.logExists || s.voters&^s.answered != 0) {
		m.broke(check.DiskEvidenceProperty, "begins a log on its empty disk, although not all first voters have said that they have none")
	}
}

// checkRepair checks that a repair ends exactly when the log holds an entry of a term that the disk cannot have forgotten.
// Only that term's registrar is known to have every committed entry.
func (m *monitor) checkRepair(b *log.Batch) {
	newest := b.Install.GetMetadata().GetTerm()
	if n := len(b.Entries); n > 0 {
		newest = b.Entries[n-1].GetTerm()
	}
	if damage := m.disk.damage; damage != nil && b.Repaired != (newest > damage.MaxTerm) {
		m.broke(check.DiskEvidenceProperty, "writes entries up to term %d with repaired=%v, and may have forgotten terms up to %d",
			newest, b.Repaired, damage.MaxTerm)
	}
}
