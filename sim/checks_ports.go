package sim

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/check"
)

// monitor sits between one incarnation of a replica and its ports. It sees what the replica takes, writes and sends,
// and each reading of its clock, so it knows exactly what the replica can know. All its times are by that clock.
//
// The methods in this file only pass each event on to the checks.
type monitor struct {
	*replica
	config log.Config

	turn       uint64    // counts from 1
	began, now core.Time // the first and the latest reading of the clock in the turn
	inputs     []log.Input

	unreachableAt int64 // when sending to another replica last failed, in true time; 0: never

	renewals   renewals
	counting   counting
	votes      votes
	pacing     pacing
	startup    startup
	sightings  sightings
	readiness  readiness
	compaction compaction
}

// newDrive connects the replica's core to its ports. Large worlds run without a monitor.
func (r *replica) newDrive(config log.Config, boot log.Boot) *corereplica.Drive {
	if r.w.checks.light {
		r.renew = func() { r.drive.Renew(r.takeOnly) }
		return corereplica.NewDrive(r.core, r.disk, r)
	}
	config.EnsureDefaults()
	now := r.Clock.At(r.w.Now)
	m := &monitor{
		replica: r, config: config, began: now, now: now,
		renewals: newRenewals(), counting: newCounting(), votes: newVotes(now), pacing: pacing{cutAt: now}, startup: newStartup(&config, &boot),
		sightings: newSightings(), readiness: newReadiness(r.w.Now), compaction: compaction{index: r.disk.snapshot.GetMetadata().GetIndex()},
	}
	m.followRegistry()
	r.renew = m.renewDuringWrite
	return corereplica.NewDrive(r.core, m, m)
}

func (m *monitor) broke(p check.Property, format string, args ...any) {
	m.w.checks.failf(p, "", m.Name+" "+format, args...)
}

// Drain implements replica.World. It first checks the state in which the previous turn has left the replica.
func (m *monitor) Drain() []log.Input {
	if m.turn > 0 {
		m.followTerm(&m.status)
		m.checkReadiness()
		m.checkProgress()
		m.checkPace()
		m.checkLoneLag()
	}
	m.turn++
	m.began = core.Never
	clear(m.renewals.relayed)
	clear(m.startup.owed)
	m.inputs = m.replica.Drain()
	return m.inputs
}

// Now implements replica.World. The first reading of a turn dates its inputs.
func (m *monitor) Now() core.Time {
	m.now = m.replica.Now()
	if m.began == core.Never {
		m.began = m.now
		for i := range m.inputs {
			m.took(&m.inputs[i])
		}
	}
	m.noteSlowTurn()
	if m.status.IsRegistrar || m.votes.contactTurn == m.turn {
		m.votes.contact = m.now
	}
	return m.now
}

func (m *monitor) took(in *log.Input) {
	switch {
	case in.Member != nil && in.Member.Message.Keepalive != nil:
		m.tookKeepalive(in.Member.Message.Keepalive)
	case in.Store != nil:
		m.tookReply(in.Store)
	case in.Read != nil:
		m.readiness.reads[in.Read.Tag] = m.w.checks.reference.revision
	case in.Taken != nil:
		m.compaction.taking = false
	case in.Unreachable != 0:
		m.tookBrokenLink(in.Unreachable)
		m.unreachableAt = m.w.Now
	case in.Message == nil:
	case in.Message.Keepalive != nil:
		m.tookKeepalive(in.Message.Keepalive)
	case in.Message.Ack != nil:
		m.renewals.relayed[*in.Message.Ack] = true
	case in.Message.Founding != nil:
		m.trackOpenPromise(in.Message)
		m.startup.tookFounding(in.Message.From, in.Message.Founding)
	case in.Message.Raft != nil:
		m.renewals.tookRaft(in.Message.From, in.Message.Raft)
		m.tookPromise(in.Message)
		m.trackOpenPromise(in.Message)
		m.tookVoteOrHeartbeat(in.Message.From, in.Message.Raft)
		m.startup.tookRaft(in.Message.From, in.Message.Raft, &m.status)
	}
}

// Persist implements log.Disk.
func (m *monitor) Persist(b log.Batch) error {
	m.checkRepair(&b)
	m.checkBootstrap(&b)
	m.startup.noteProposers(b.Entries)
	if b.Mark != nil {
		m.checkMark(b.Mark)
	}
	if b.Install != nil {
		m.compaction.index = max(m.compaction.index, b.Install.GetMetadata().GetIndex())
	}
	for _, e := range b.Entries {
		if e.GetType() == raftpb.EntryNormal {
			m.checkWritten(e.GetIndex(), e.GetTerm(), e.GetData(), m.began)
		}
	}
	return m.disk.Persist(b)
}

// Prepare implements log.Disk.
func (m *monitor) Prepare(checkpoint *raftpb.Snapshot) error { return m.disk.Prepare(checkpoint) }

// Emit implements replica.World.
func (m *monitor) Emit(e corereplica.Emission) {
	if applied := m.followRegistry(); !m.config.Store && (applied || e.Checkpoint != nil) {
		m.checkCheckpoint(e.Checkpoint)
	}
	for i := range e.Messages {
		m.checkMessage(&e.Messages[i])
	}
	for i := range e.Calls {
		m.checkStoreCall(&e.Calls[i])
		m.checkRetryPause(&e.Calls[i])
	}
	for i := range e.Members {
		if a := e.Members[i].Message.Ack; a != nil {
			m.checkRenewed(a)
		}
	}
	for i := range e.Reads {
		m.checkRead(&e.Reads[i])
	}
	m.replica.Emit(e)
}

func (m *monitor) checkMessage(sent *log.Message) {
	switch {
	case sent.Ack != nil:
		m.checkRenewed(sent.Ack)
	case sent.Founding != nil:
		m.checkFounding(sent.To, sent.Founding)
	case sent.Raft != nil:
		m.renewals.sentRaft(sent.Raft, m.turn)
		m.checkPromise(sent)
		m.checkVote(sent.Raft)
		m.checkAdmitted(sent.To, sent.Raft)
	}
}

// isQuorum reports whether a set of replicas is a majority of any set of voters that the log has had.
func (m *monitor) isQuorum(set uint) bool {
	m.noteVoters()
	for i := range m.w.checks.ahead.quorums {
		if decides(set, &m.w.checks.ahead.quorums[i]) {
			return true
		}
	}
	return false
}

func bitOf(id core.NodeID) uint { return 1 << (id - 1) }
