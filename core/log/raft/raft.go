package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// Log is the log that the replicas keep among themselves.
//
// Only the registrar ticks raft, which then counts heartbeats and, with CheckQuorum, how
// long it has not heard from a majority. Followers never tick raft, since its own election
// timeouts come from a process-wide random source. Their seeded ElectionTimer calls
// ForgetLeader and Campaign instead. PreVote keeps a replica that was cut off from
// disturbing the others.
type Log struct {
	env     *log.Env
	node    *raft.RawNode
	storage *raftStorage
	timer   log.ElectionTimer
	yield   yielding
	pace    pace
	answers directAnswers
	// earlyPreVote is the latest pre-vote that came while this replica still followed a registrar; nil: none.
	earlyPreVote *raftpb.Message
	awaitsTurn   bool   // it has neither campaigned nor voted since it last heard a registrar
	lostTerm     uint64 // of the latest registrar whose connection ended

	vote           uint64
	appliedIndex   uint64    // of the newest applied entry
	tickedAt       core.Time // by the registrar
	nextTick       core.Time
	commit         uint64
	confState      *raftpb.ConfState
	current        raft.Ready
	restored       *registry.Registry // from a received snapshot that is being made durable
	taking         bool               // a checkpoint is being taken outside the loop
	checkpoint     *raftpb.Snapshot   // a finished one, for the next batch
	compactTo      uint64
	logBytes       int                       // of the entries applied since the last checkpoint
	snapshotRecord uint64                    // the newest audit record of the last checkpoint since the start
	reportAt       map[core.NodeID]core.Time // when to tell raft that a snapshot arrived

	// The audit trail between applied and durable.
	auditedTo   uint64 // durable
	auditSeq    uint64 // of the newest durable record
	auditBatch  []*core.Record
	replayCheck *core.Record // the newest durable record at boot, until the replay passed it

	founding   *founding     // nil: this replica takes part in raft
	haltNext   error         // why this replica halts at the next message; nil: it does not
	broken     error         // why this replica must halt; nil: it need not
	bootCommit uint64        // the commit index at the start
	outbox     []log.Message // to be sent, besides raft's own messages

	recovery      *recovery              // nil: the log is not damaged
	unsaved       *raftpb.HardState      // what raft started from, if the disk does not hold it yet
	rollback      *rollbackCheck         // nil: the disk was empty at the start
	witnessed     map[core.NodeID]extent // what the other replicas' disks are known to have held
	witnessedTerm uint64                 // of the latest entry whose proposer was noted
	jump          *logpb.JumpFence       // requested by an operator; nil: none
	formerLead    core.NodeID            // a registrar of the log from before a restore; 0: none was heard

	campaigns, checkpoints uint64

	// answered is the latest entry that this replica told a registrar it has. That is told again only if asked is
	// set: the registrar sent more since the last Ready than a higher commit index.
	answered struct {
		term, index uint64
		asked       bool
	}

	// confirmedAt is when this replica last helped a registrar, or itself, to confirm its lead.
	// former is the latest such time among the voters of formerTerm, as far as they voted for this
	// replica: every earlier check was confirmed by one of them.
	confirmedAt, former core.Time
	formerTerm          uint64

	// The members of the log.
	heard     map[core.NodeID]core.Time // when each other replica last answered this one as registrar
	lost      map[core.NodeID]core.Time // when sending to each other replica failed last
	changeDue core.Time                 // when the next change of the members may be proposed
	askAgain  uint64                    // the check to repeat because the members changed; 0: none
	asked     uint64                    // the latest check that was begun
	waits     map[core.NodeID]string    // why the next step for a node must wait
}

// firstIndex is the index of the snapshot that every new log starts with. It holds only the
// voters.
const firstIndex = 1

// firstTerm is the term of the snapshot that a new or restored log starts with. No entry has it.
const firstTerm = 1

// New builds raft, and the registry to start with, from what the disk holds.
func New(r *log.Env, boot log.Boot) (*Log, *registry.Registry, error) {
	l := &Log{
		env: r, reportAt: map[core.NodeID]core.Time{}, heard: map[core.NodeID]core.Time{}, lost: map[core.NodeID]core.Time{}, waits: map[core.NodeID]string{}, changeDue: core.MinTime, nextTick: core.Never, auditedTo: boot.AuditedTo,
		confirmedAt: r.Now, // an earlier life may have helped until now
		replayCheck: boot.LastRecord, storage: &raftStorage{MemoryStorage: raft.NewMemoryStorage()}, witnessed: map[core.NodeID]extent{},
	}
	l.timer = log.ElectionTimer{Timeout: r.Config.ElectionTimeout, Turn: l.turn, Rng: r.Rand, IgnoreUntil: core.MinTime}
	l.answers, l.pace.delays.until = directAnswers{}, r.Now
	l.auditSeq = boot.LastRecord.GetSeq()
	l.jump = boot.Jump.GetJumpFence()
	l.witness(core.NodeID(boot.HardState.GetVote()), boot.HardState.GetTerm(), 0)
	l.witnessEntries(boot.Entries)
	if boot.Damage != nil {
		boot = l.salvage(boot)
	}
	snap := boot.Snapshot
	if r.Config.Join && boot.Founding() == log.FoundingMarked {
		boot.HardState = nil // it never voted
	}
	switch waiting := raft.IsEmptySnap(snap) && boot.HardState.GetCommit() == 0; {
	case waiting && (r.Config.Join || l.recovery != nil):
		snap = nil // the registrar sends one
	case waiting && boot.HardState != nil:
		return nil, nil, errors.New("this node was started to join a cluster and has not been added yet; start it with join: true")
	case raft.IsEmptySnap(snap):
		snap = FirstSnapshot(l.firstVoters(boot.Entries), firstIndex, nil)
		l.founding = l.newFounding(&boot)
	}
	if snap != nil {
		if err := l.storage.install(snap); err != nil {
			return nil, nil, err
		}
	}
	if l.founding != nil {
		boot.HardState = foundingMark()
	}
	if hs := boot.HardState; hs != nil {
		l.vote, l.bootCommit = hs.GetVote(), max(hs.GetCommit(), boot.AuditedTo)
		if err := l.storage.SetHardState(&raftpb.HardState{Term: hs.Term, Vote: hs.Vote, Commit: &l.bootCommit}); err != nil {
			return nil, nil, err
		}
	}
	if err := l.storage.Append(boot.Entries); err != nil {
		return nil, nil, err
	}
	registry, err := registryFrom(snap, r.Config.MaxVersion)
	if err != nil {
		return nil, nil, err
	}
	l.appliedIndex = snap.GetMetadata().GetIndex()
	l.confState = snap.GetMetadata().GetConfState()
	l.timer.Reset(r.Now)
	l.node, err = raft.NewRawNode(l.raftConfig(snap.GetMetadata().GetIndex()))
	if err != nil {
		return nil, nil, err
	}
	l.rollback = l.newRollbackCheck(&boot)
	return l, registry, nil
}

// FirstSnapshot returns the snapshot that a raft log among voters starts from. registry is
// the encoded registry, at index, if it moved in from elsewhere; else nil.
func FirstSnapshot(voters []core.NodeID, index uint64, registry []byte) *raftpb.Snapshot {
	conf := &raftpb.ConfState{}
	for _, v := range voters {
		conf.Voters = append(conf.Voters, uint64(v))
	}
	return &raftpb.Snapshot{Data: registry, Metadata: &raftpb.SnapshotMetadata{
		Index: proto.Uint64(index), Term: proto.Uint64(firstTerm), ConfState: conf,
	}}
}

func (l *Log) raftConfig(applied uint64) *raft.Config {
	c := &l.env.Config
	return &raft.Config{
		ID: uint64(c.ID), ElectionTick: max(2, int(c.ElectionTimeout/c.HeartbeatInterval)), HeartbeatTick: 1,
		Storage: l.storage, Applied: applied, MaxSizePerMsg: core.MaxBatchBytes, MaxUncommittedEntriesSize: core.MaxUncommitted,
		MaxInflightMsgs: 256, CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: silentLogger{},
	}
}

// registryFrom decodes the registry that a raft snapshot carries.
func registryFrom(snap *raftpb.Snapshot, maxVersion uint32) (*registry.Registry, error) {
	if len(snap.GetData()) == 0 {
		return registry.New(maxVersion), nil
	}
	return registry.ReadSnapshot(snap.GetData(), maxVersion)
}

// fail keeps the first error; nil is none.
func (l *Log) fail(err error) { l.broken = cmp.Or(l.broken, err) }

func (l *Log) Step(in *log.Input) (log.Progress, error) {
	switch {
	case in.Message != nil && in.Message.Founding != nil:
		l.takePromise(in.Message.From) // a restart is no delay
		l.receiveFounding(in.Message.From, in.Message.Founding)
	case in.Message != nil && answeredCheck(in.Message.Raft) != 0:
		return l.countAnswer(in.Message), l.broken
	case in.Message != nil && in.Message.Raft != nil && l.admits(in.Message.From, in.Message.Raft):
		l.receive(in.Message)
	case in.Taken != nil:
		l.fail(l.taken(in.Taken))
	case in.Unreachable != 0:
		l.node.ReportUnreachable(uint64(in.Unreachable))
		l.disconnected(in.Unreachable)
	}
	return l.takeOutbox(), l.broken
}

func (l *Log) takeOutbox() log.Progress {
	p := log.Progress{Messages: l.outbox}
	l.outbox = nil
	return p
}

// turn is this replica's place among the voters that follow; who is no voter does not campaign.
func (l *Log) turn() (before int) {
	for _, v := range l.confState.GetVoters() {
		if v < uint64(l.env.Config.ID) && v != uint64(l.env.Lead) {
			before++
		}
	}
	return before
}

// disconnected makes this follower campaign soon if n is the registrar. A registrar that is
// alive keeps its lead: the others still hear it and do not vote, and its next heartbeat
// ends the campaign. A link that keeps failing counts only once.
func (l *Log) disconnected(n core.NodeID) {
	at, before := l.lost[n]
	l.lost[n] = l.env.Now
	if n != l.env.Lead || (before && l.env.Now.Sub(at) < l.env.Config.ElectionTimeout) {
		return
	}
	if l.votes() {
		l.lostTerm = l.env.Term
		l.timer.Disconnected(l.env.Now, l.turn())
	}
}

func (l *Log) receive(m *log.Message) {
	if l.yields(m.Raft) || l.lastWords(m) {
		l.witnessMessage(m.From, m.Raft)
		return
	}
	l.promiseKept(m.From)
	if l.env.Leading {
		l.confirmedAt = l.env.Now
	}
	if t := m.Raft.GetType(); t == raftpb.MsgSnap || t == raftpb.MsgApp && (len(m.Raft.GetEntries()) > 0 || min(m.Raft.GetCommit(), m.Raft.GetIndex()) <= l.commit) {
		l.answered.asked = true
	}
	_ = l.node.Step(m.Raft) // what raft refuses counts as lost
	l.witnessMessage(m.From, m.Raft)
	switch m.Raft.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if st := l.node.BasicStatus(); st.Lead == uint64(m.From) && st.GetTerm() == m.Raft.GetTerm() {
			l.heardRegistrar(m)
		}
	case raftpb.MsgPreVote:
		l.heardPreVote(m.Raft)
	case raftpb.MsgVoteResp:
		l.voted(m.Raft)
	case raftpb.MsgAppResp, raftpb.MsgHeartbeatResp:
		l.heard[m.From] = l.env.Now
	}
}

// silent tells, with a vote, for how long this replica has not helped to confirm any lead.
func (l *Log) silent(m *raftpb.Message) {
	m.Context = binary.BigEndian.AppendUint64(nil, uint64(l.env.Now.Sub(l.confirmedAt))) //nolint:gosec // not negative
}

// voted takes note of what a voter tells by silent.
func (l *Log) voted(m *raftpb.Message) {
	if m.GetReject() || m.GetTerm() != l.node.BasicStatus().GetTerm() {
		return
	}
	if l.formerTerm != m.GetTerm() {
		l.formerTerm, l.former = m.GetTerm(), l.confirmedAt
	}
	at := l.env.Now
	if len(m.GetContext()) == 8 {
		at = at.Add(-time.Duration(min(binary.BigEndian.Uint64(m.GetContext()), uint64(core.MaxTTL)))) //nolint:gosec // bounded
	}
	l.former = max(l.former, at)
}

func (l *Log) Tick() log.Progress {
	now := l.env.Now
	if l.founding != nil {
		l.tickFounding()
		return l.takeOutbox()
	}
	l.leap()
	l.askWitnesses()
	if l.env.Leading {
		if now >= l.nextTick || l.pace.Heartbeat == 0 && l.wantedBeat() < l.env.Config.HeartbeatInterval {
			l.beat()
		}
	} else {
		l.tickFollower()
	}
	for _, id := range core.SortedKeys(l.reportAt) {
		if now >= l.reportAt[id] {
			delete(l.reportAt, id)
			l.node.ReportSnapshot(uint64(id), raft.SnapshotFinish)
		}
	}
	return l.takeOutbox()
}

func (l *Log) tickFollower() {
	now := l.env.Now
	if due := l.timer.ForgetAt; l.timer.ForgetDue(now) {
		if l.pace.promised.from != 0 { // whatever delayed this turn may have delayed the registrar too
			l.timer.CampaignAt = l.timer.CampaignAt.Add(now.Sub(due))
		}
		l.forgetRegistrar()
	}
	if now >= l.timer.CampaignAt {
		if l.recovery != nil {
			l.awaitRepair()
		} else if l.votes() {
			l.yield = yielding{}
			l.campaigns++
			_ = l.node.Campaign()
		}
		l.awaitsTurn = false
		l.timer.Reset(now)
	}
}

func (l *Log) Deadline() core.Time {
	if l.founding != nil {
		return l.founding.askAt
	}
	d := l.timer.Deadline()
	if l.env.Leading {
		d = l.nextTick
	}
	for _, n := range core.SortedKeys(l.reportAt) {
		d = min(d, l.reportAt[n])
	}
	return d
}

func (l *Log) Lead() log.Lead {
	st := l.node.BasicStatus()
	return log.Lead{Leader: core.NodeID(st.Lead), Term: st.GetTerm(), Own: st.RaftState == raft.StateLeader}
}

func (l *Log) TermBegan() (former core.Time) {
	l.endStart()
	l.asked, l.askAgain, l.pace.Heartbeat, l.pace.timed = 0, 0, 0, 0
	clear(l.answers)
	l.tickedAt, l.nextTick = l.env.Now, l.env.Now.Add(l.env.Config.HeartbeatInterval)
	if l.formerTerm != l.env.Term {
		return l.env.Now // it is the only voter
	}
	return l.former
}

func (l *Log) TermEnded() {
	if l.pace.Heartbeat > 0 {
		l.noteDelay(l.tickedAt, l.nextTick)
	}
	l.confirmedAt = l.env.Now
	l.nextTick, l.awaitsTurn = core.Never, false
	l.timer.Reset(l.env.Now)
}

func (l *Log) Propose(data []byte) error { return l.node.Propose(data) }

func (l *Log) Doubtful() bool { return false }

func (l *Log) Status() log.Status {
	return log.Status{
		Committed: l.commit, Campaigns: l.campaigns, Checkpoints: l.checkpoints, NotReady: l.notReady(), Nodes: l.progress(),
		Recovering: l.recovery != nil, Pace: l.pace.Pace,
	}
}

func (l *Log) Members() registry.Members { return membersOf(l.confState) }

func (l *Log) AppliedTo() uint64 { return l.appliedIndex }

func (l *Log) notReady() string {
	if l.recovery != nil {
		return l.notRecovered()
	}
	if l.joins() {
		return "this node has not joined yet: add it to the cluster, or wait until the registrar reaches it"
	}
	if l.founding != nil {
		return l.notFounded()
	}
	if l.formerLead != 0 && l.firstRestoredTerm() != 0 {
		return l.notRestoredAlike()
	}
	if n := len(l.confState.GetVoters()); l.env.Lead == 0 {
		return fmt.Sprintf("no registrar: fewer than %d of the %d registry nodes can reach each other and vote, or they are electing one", n/2+1, n)
	}
	return ""
}

// HandOver makes a voter registrar, 0: the one with the most entries, preferably one that is
// not to be removed. raft sends that voter one request, which may get lost, and accepts no
// proposals meanwhile. So the next call gives up an attempt that has not succeeded, and the
// one after that starts another.
func (l *Log) HandOver(to core.NodeID) {
	if l.node.BasicStatus().LeadTransferee != 0 {
		l.node.TransferLeader(uint64(l.env.Config.ID))
		return
	}
	to = cmp.Or(to, l.successor(true), l.successor(false))
	if to != 0 && l.heardLately(to) && slices.Contains(l.confState.GetVoters(), uint64(to)) {
		l.node.TransferLeader(uint64(to))
	}
}

// The uses of raft's ReadIndex: checks of the lead, and local reads.
const (
	readCheck byte = 'k'
	readLocal byte = 'r'
)

func (l *Log) ConfirmLead(check uint64) {
	l.asked = check
	l.timeCheck(check)
	l.node.ReadIndex(readContext(readCheck, l.env.Term, check))
}

func (l *Log) NextBeat() core.Time {
	if l.tickedAt == l.env.Now {
		return l.tickedAt
	}
	return l.nextTick
}

func (l *Log) ConfirmRead(id uint64) {
	l.node.ReadIndex(readContext(readLocal, l.env.Life, id))
}

// repeatCheck repeats the check under way after the members changed. raft answers a check
// when another voter answers, and there may be no other voter left.
func (l *Log) repeatCheck() {
	if l.askAgain != 0 {
		l.ConfirmLead(l.askAgain)
		l.askAgain = 0
	}
}

// readContext encodes a ReadIndex request. epoch distinguishes it from those of an earlier
// term or life, whose answers may still come: raft repeats, in a later term, what was asked
// in a term that had committed nothing, and a response may outlive the process that asked.
func readContext(kind byte, epoch, id uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{kind}, epoch), id)
}

// confirmed handles raft's answer to a ReadIndex request.
func (l *Log) confirmed(p *log.Progress, rs raft.ReadState) {
	if len(rs.RequestCtx) != 17 {
		return
	}
	epoch, id := binary.BigEndian.Uint64(rs.RequestCtx[1:]), binary.BigEndian.Uint64(rs.RequestCtx[9:])
	switch {
	case rs.RequestCtx[0] == readCheck && epoch == p.Lead.Term:
		p.Check = max(p.Check, id)
		l.checkTimed(id)
	case rs.RequestCtx[0] == readLocal && epoch == l.env.Life:
		p.Reads = append(p.Reads, log.ReadAnswer{ID: id, Index: rs.Index})
	}
}

func (l *Log) HasReady() bool {
	return l.node.HasReady() || l.checkpoint != nil || l.unsaved != nil || l.broken != nil || (l.founding != nil && l.founding.marking)
}

func (l *Log) Ready(rd *log.Ready) error {
	if l.node.HasReady() {
		l.current = l.node.Ready()
	} else {
		l.current = raft.Ready{}
	}
	rd.Batch.HardState, rd.Batch.Entries = cmp.Or(l.current.HardState, l.unsaved), l.current.Entries
	l.unsaved = nil
	if l.founding != nil && l.founding.marking {
		rd.Batch.HardState = foundingMark()
	}
	if !raft.IsEmptySnap(l.current.Snapshot) {
		l.prepareInstall(&rd.Batch)
	}
	l.markRepaired(&rd.Batch)
	rd.Batch.Checkpoint, rd.Batch.CompactTo = l.checkpoint, l.compactTo
	if len(l.auditBatch) > 0 {
		l.markAudit(&rd.Batch, l.auditBatch, l.appliedIndex)
	}
	for i, m := range l.current.Messages {
		if m.GetType() == raftpb.MsgHeartbeat && repeated(l.current.Messages[i+1:], m) || l.needless(m) || l.relayed(m) {
			continue
		}
		switch m.GetType() {
		case raftpb.MsgApp, raftpb.MsgHeartbeat:
			// Who sends these has won its election, so its vote is durable, and it counts itself
			// among those who have an entry only after Advance.
			rd.Early = append(rd.Early, l.envelope(m))
		default:
			rd.Messages = append(rd.Messages, l.envelope(m))
		}
	}
	l.answered.asked = false
	return l.broken
}

// needless reports whether m only answers the news of a commit, with what the registrar was told before. That
// would be a quarter of the messages of an election. If the earlier answer was lost, the registrar asks after its
// next heartbeat.
func (l *Log) needless(m *raftpb.Message) bool {
	// An answer without an index tells a deposed registrar the new term, and is repeated until it arrives.
	if m.GetType() != raftpb.MsgAppResp || m.GetReject() || m.GetIndex() == 0 {
		return false
	}
	a := &l.answered
	same := a.term == m.GetTerm() && a.index == m.GetIndex()
	a.term, a.index = m.GetTerm(), m.GetIndex()
	return same && !a.asked
}

// relayed reports whether m passes on another replica's read, as raft does after the registrar has changed. A node may
// speak only for itself, and the reader asks again when it learns of the new registrar.
func (l *Log) relayed(m *raftpb.Message) bool { return m.GetFrom() != uint64(l.env.Config.ID) }

// repeated reports whether a later message is a heartbeat to the same replica. That one says all that m does: it carries the
// latest of raft's checks, and who answers it has answered all before.
func repeated(later []*raftpb.Message, m *raftpb.Message) bool {
	return slices.ContainsFunc(later, func(o *raftpb.Message) bool {
		return o.GetType() == raftpb.MsgHeartbeat && o.GetTo() == m.GetTo()
	})
}

func (l *Log) envelope(m *raftpb.Message) log.Message {
	to := core.NodeID(m.GetTo())
	l.witnessSent(to, m)
	if m.GetType() == raftpb.MsgSnap {
		// raft sends nothing more to that follower until it is told that the snapshot
		// arrived. If it is told too early, it probes, is rejected and sends the snapshot
		// again.
		l.reportAt[to] = l.env.Now.Add(2 * l.env.Config.ElectionTimeout)
	}
	if m.GetType() == raftpb.MsgVoteResp && !m.GetReject() {
		l.silent(m)
	}
	if m.GetType() == raftpb.MsgPreVoteResp && !m.GetReject() {
		l.grantedPreVote(to)
	}
	sent := log.Message{From: l.env.Config.ID, To: to, Raft: m}
	if l.env.Leading {
		sent.Pace = l.pace.Pace
	}
	return sent
}

// prepareInstall decodes a received snapshot and adds the audit records that came
// with it.
func (l *Log) prepareInstall(b *log.Batch) {
	restored, err := registryFrom(l.current.Snapshot, l.env.Config.MaxVersion)
	if err != nil {
		// After a restart the registrar sends the snapshot again, which helps only if it was garbled.
		if _, garbled := registry.DecodeSnapshot(l.current.Snapshot.GetData()); garbled == nil {
			err = &log.HaltError{Cause: log.HaltUnusable, Err: err}
		}
		l.fail(err)
		return
	}
	if l.lacksRecords(restored) {
		l.fail(l.otherHistory())
		return
	}
	l.restored = restored
	b.Install = l.current.Snapshot
	l.checkpoint, l.compactTo = nil, 0 // a checkpoint of this replica is older
	if b.Install.GetMetadata().GetIndex() <= l.auditedTo {
		return // the audit trail survived the damage of the log
	}
	records, ok := restored.History().AfterSeq(l.auditSeq, core.MaxHistory)
	if !ok { // the snapshot lacks some of the skipped records: the chain restarts after the gap
		records = restored.History().Records()
	}
	l.markAudit(b, records, l.current.Snapshot.GetMetadata().GetIndex())
}

func (l *Log) markAudit(b *log.Batch, records []*core.Record, to uint64) {
	b.Records, b.AuditedTo = records, to
	l.auditedTo, l.auditBatch = to, nil
	if n := len(records); n > 0 {
		l.auditSeq = records[n-1].GetSeq()
	}
}

// Advance updates the state in memory to what is now durable.
func (l *Log) Advance() (p log.Progress, err error) {
	rd := l.current
	l.current = raft.Ready{}
	if l.founding != nil && l.founding.marking {
		l.marked()
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := l.installed(rd.Snapshot); err != nil {
			return p, err
		}
		p.Restored, l.restored = l.restored, nil
	}
	if err := l.store(rd); err != nil {
		return p, err
	}
	if l.recovery != nil && l.recovery.repairing {
		l.recovery = nil
	}
	p.Lead = l.Lead()
	for _, e := range rd.CommittedEntries {
		committed, err := l.committed(e)
		if err != nil {
			return p, fmt.Errorf("entry %d: %w", e.GetIndex(), err)
		}
		p.Entries = append(p.Entries, committed)
	}
	for _, rs := range rd.ReadStates {
		l.confirmed(&p, rs)
	}
	if !isEmptyReady(&rd) {
		l.node.Advance(rd)
	}
	return p, nil
}

func isEmptyReady(rd *raft.Ready) bool {
	return rd.SoftState == nil && rd.HardState == nil && rd.Entries == nil && rd.Snapshot == nil &&
		rd.CommittedEntries == nil && rd.Messages == nil && rd.ReadStates == nil
}

func (l *Log) store(rd raft.Ready) error {
	if hs := rd.HardState; hs != nil {
		if err := l.storage.SetHardState(hs); err != nil {
			return err
		}
		l.commit = hs.GetCommit()
		if hs.GetVote() != l.vote || hs.GetTerm() != l.env.Term {
			l.vote = hs.GetVote()
			if l.vote != 0 && l.vote != uint64(l.env.Config.ID) {
				l.awaitsTurn = false
				l.timer.Reset(l.env.Now) // a vote was granted
			}
		}
	}
	l.checkpoint, l.compactTo = nil, 0
	l.witnessEntries(rd.Entries)
	return l.storage.Append(rd.Entries)
}

// installed restarts the log from a snapshot that is now durable.
func (l *Log) installed(snap *raftpb.Snapshot) error {
	l.appliedIndex = snap.GetMetadata().GetIndex()
	l.confState = snap.GetMetadata().GetConfState()
	l.replayCheck = nil
	return l.storage.install(snap)
}

// committed converts an entry of raft.
func (l *Log) committed(e *raftpb.Entry) (log.Entry, error) {
	l.logBytes += len(e.GetData())
	entry := log.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()}
	switch e.GetType() {
	case raftpb.EntryNormal:
		return entry, nil
	case raftpb.EntryConfChangeV2:
		return entry, l.changeMembers(&entry)
	}
	return entry, errors.New("a change of the voters has a form that this build does not know")
}

// Applied keeps the records of an entry until they are written to the audit trail.
func (l *Log) Applied(index uint64, out *registry.Outcome) ([]*core.Record, error) {
	l.appliedIndex = index
	for _, rec := range out.Records {
		if c := l.replayCheck; c != nil && rec.GetSeq() == c.GetSeq() {
			l.replayCheck = nil
			if string(c.GetHash()) != string(rec.GetHash()) {
				return nil, fmt.Errorf("replaying the log gives a different audit record %d than the stored one: the log or the audit trail belongs to another node", c.GetSeq())
			}
		}
	}
	if index <= l.auditedTo || len(out.Records) == 0 {
		return nil, nil
	}
	l.auditBatch = append(l.auditBatch, out.Records...)
	return out.Records, nil
}
