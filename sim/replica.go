package sim

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/internal/kernel"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// maxInbox is how many inputs wait for a process. More are lost, as with a full socket
// buffer.
const maxInbox = 8 * core.MaxMessagesPerTurn

// replica is one process of the registry: core's own Replica and Drive over a
// simulated clock, disk and network.
type replica struct {
	process
	w     *World
	id    core.NodeID
	at    endpoint
	disk  *disk
	cpu   *runQueue // nil: work takes no time
	speed speed
	wall  int64 // wall clock minus true time
	core  *corereplica.Replica
	drive *corereplica.Drive
	renew func() // calls Drive.Renew
	inbox []log.Input
	conns map[core.ConnID]*conn

	version      uint32 // the newest protocol that it understands
	installation installation
	wasOutdated  bool // after its latest turn; see [replica.outdated]
	evidence     diskEvidence
	keepalives   keepalives
	unanswered   unanswered
	asked        []uint64  // tags of the local callers whose requests the turn took
	turnAt       core.Time // the first reading of the clock in the turn; 0: none yet

	observed uint64 // the latest revision of this incarnation that the checkers have seen
	status   corereplica.Status
	client   storeClient
	transfer snapshotTransfer // the latest to this replica
	slow     int              // faults that slow its disk or its process
	// idle: it is not a node yet. joins: it was added after the founding. gone: it never
	// starts again.
	idle, joins, gone bool
	downAt, upAt      int64 // when the process last ended, or was last heard after that; and when it last started
}

func newReplica(w *World, id core.NodeID, rng *rand.Rand) *replica {
	r := &replica{w: w, id: id, at: endpoint(id - 1)}
	r.process = w.NewProcess("replica-"+string(rune('0'+id)), rng, w.newClock(rng))
	r.version = cmp.Or(uint32(w.scenario.FirstProtocol), registry.ProtocolVersion)
	r.wall = rng.Int64N(int64(time.Hour))
	r.disk = &disk{w: w, process: &r.process, replica: id, rng: rng, syncMin: w.scenario.SyncMin.D(), syncMax: w.scenario.SyncMax.D()}
	r.OnEnd = r.down
	return r
}

// boot starts the next incarnation from what the disk holds.
func (r *replica) boot() {
	if r.Up || r.gone || r.installation.stopped {
		return
	}
	r.inbox, r.conns, r.observed = nil, map[core.ConnID]*conn{}, 0
	r.client.restart()
	r.core, r.drive, r.status = nil, nil, corereplica.Status{}
	r.StallOneIn, r.wasOutdated = 0, false
	r.unanswered, r.asked = unanswered{}, nil
	r.evidence, r.keepalives = r.newDiskEvidence(), keepalives{arrived: map[core.Ack]int64{}}
	r.w.checks.booted(r.w.Now, r)
	r.upAt = r.w.Now
	r.w.tracef(r.Name, "starts")
	r.speed.dueAt, r.speed.overloaded = r.w.Now, false
	r.startCPU()
	r.Start(r.run)
	r.w.healthChanged()
}

func (r *replica) run() {
	var err error
	config, boot := r.w.replicaConfig(r), r.disk.boot()
	r.core, err = corereplica.New(config, boot, r.Now())
	if err != nil {
		r.stopped(err)
		return
	}
	r.drive = r.newDrive(config, boot)
	for {
		if err := r.takeTurn(); err != nil {
			r.stopped(err)
			return
		}
		r.checkUnanswered()
		r.w.turned(r)
		r.followLag()
		r.CountTurn()
		r.speed.dueAt = r.nextTurn()
		r.Wait(kernel.Block{Until: r.speed.dueAt, ForInputs: true})
	}
}

// stopped checks the error that ended the replica or kept it from starting.
func (r *replica) stopped(err error) {
	if errors.Is(err, errInjected) {
		return
	}
	r.checkVerdict(err)
	switch {
	case r.w.haltedAsRemoved(r, err), r.w.haltedByLostLog(r, err), r.w.haltedAfterRestore(r, err):
	case r.w.tooOld(r):
		r.w.tracef(r.Name, "halts: %v", err)
		r.w.workload.upgradeHalted(r)
	default:
		r.w.halted(r, err)
	}
}

// nextTurn is when the next turn is due, in true time. A host's timer fires a little late,
// never early.
func (r *replica) nextTurn() int64 {
	soon := r.w.Now + int64(20*time.Microsecond)
	if len(r.inbox) > 0 {
		return soon
	}
	due := r.Clock.When(r.drive.Deadline())
	if due == never {
		return never
	}
	return max(soon, due+r.Rand.Int64N(int64(time.Millisecond)))
}

// down is called when the process has ended.
func (r *replica) down() {
	r.downAt = r.w.Now
	r.transfer.lost = true
	r.disk.crash()
	for _, c := range sortedConns(r.conns) {
		c.client().replicaDied(c)
	}
	mishaps := r.w.network.Mishaps
	for _, o := range r.w.replicas {
		if o != r {
			r.w.network.disconnect(r, o)
		}
	}
	if r.w.network.Mishaps == mishaps && !r.w.Over {
		r.w.expectTakeover(r)
	}
	r.inbox, r.conns = nil, nil
	r.core, r.drive, r.status = nil, nil, corereplica.Status{}
	r.w.healthChanged()
	if !r.w.Over {
		r.w.driver.replicaEnded(r)
	}
}

// receive adds an input to the inbox.
func (r *replica) receive(in log.Input) {
	if !r.Up || len(r.inbox) >= maxInbox {
		return
	}
	if r.old() {
		transition.ReadAsOldProgram(&in)
	}
	r.noteArrival(&in)
	r.inbox = append(r.inbox, in)
	r.wakeFor(&in)
}

// Drain implements replica.World.
func (r *replica) Drain() []log.Input {
	r.Port()
	n := min(len(r.inbox), core.MaxMessagesPerTurn)
	inputs := r.inbox[:n:n]
	r.inbox = r.inbox[n:]
	if len(r.inbox) == 0 {
		r.inbox = nil
	}
	r.noteEntries(inputs)
	r.noteCallers(inputs)
	r.noteMessages(inputs)
	return inputs
}

func (r *replica) noteMessages(inputs []log.Input) {
	for i := range inputs {
		if m := inputs[i].Message; m != nil && m.Ack != nil {
			r.noteRelay(m.Ack)
		} else if m != nil {
			r.noteEvidence(m)
		}
	}
}

// Now implements replica.World.
func (r *replica) Now() core.Time {
	r.Port()
	now := r.Clock.At(r.w.Now)
	r.readClock(now)
	return now
}

// Wall implements replica.World.
func (r *replica) Wall() int64 { return r.wall + r.w.Now }

// Emit implements replica.World.
func (r *replica) Emit(e corereplica.Emission) {
	r.Port()
	r.w.observe(r)
	for _, rec := range e.Records {
		r.w.checks.told(r.w.Now, r.id, rec)
	}
	r.chargeApplied(e.Records)
	for i := range e.Messages {
		r.sendMessage(&e.Messages[i])
	}
	for i := range e.Calls {
		r.call(&e.Calls[i])
	}
	if e.Checkpoint != nil {
		r.checkpoint(e.Checkpoint)
	}
	for i := range e.Members {
		r.sendMember(&e.Members[i])
	}
	for i := range e.Requests {
		r.callerAnswered(e.Requests[i].Tag)
		r.w.workload.answered(r, &e.Requests[i])
	}
	for i := range e.Reads {
		r.callerAnswered(e.Reads[i].Tag)
		r.w.workload.readDone(r, &e.Reads[i])
	}
}

// checkpoint takes a checkpoint outside the loop, unless the process ends before that.
func (r *replica) checkpoint(c *log.Checkpoint) {
	life := r.Incarnation
	r.w.After(time.Duration(r.Rand.Int64N(int64(400*time.Millisecond))), func() {
		if r.Up && r.Incarnation == life {
			r.inbox = append(r.inbox, c.Take(r.disk))
			r.Arrived()
		}
	})
}

func (r *replica) sendMessage(m *log.Message) {
	r.checkSent(m)
	r.checkNotForwarded(m)
	r.checkPromised(m)
	r.checkEvidenceSent(m)
	r.noteActivations(m.Raft.GetEntries())
	if m.Ack != nil {
		r.checkAck(m.Ack)
		r.w.checks.acknowledged(r.w.Now, m.Ack.Session, m.Ack.Number)
		defer r.w.network.renewing(m.Ack.Session)()
	}
	if m.Keepalive != nil {
		defer r.w.network.renewing(m.Keepalive.Session)()
	}
	if m.To == 0 || int(m.To) > len(r.w.replicas) || r.w.nemesis.intercept(r, m) {
		return
	}
	to, msg, mishaps := r.w.replicas[m.To-1], *m, r.w.network.Mishaps
	open := r.w.network.Send(r.at, to.at, func() {
		r.w.digestMessage(&msg)
		if msg.Ack != nil && to.conns[msg.Conn] == nil {
			r.w.network.abandoned(msg.Ack.Session)
		}
		r.w.traceDelivery(&msg)
		if !r.Up && to.Up && to.status.IsRegistrar { // which cannot tell a delayed message from a sign of life
			r.downAt = r.w.Now
		}
		if r.w.rejectRemoved(r, to) {
			return
		}
		if msg.Keepalive != nil && to.Up {
			r.w.checks.heard(r.w.Now, msg.Keepalive.Session)
		}
		if r.transfer.answeredBy(&msg) {
			r.transfer = snapshotTransfer{}
		}
		to.receive(log.Input{Message: r.w.carried(&msg)})
	})
	r.noteSnapshot(m, to, !open || !to.Up || r.w.network.Mishaps != mishaps)
	if refused := open && !to.Up || !open && !r.w.network.silentCuts; refused && r.Rand.IntN(4) == 0 {
		r.inbox = append(r.inbox, log.Input{Unreachable: m.To})
	}
}

// carried returns a message as its receiver gets it.
func (w *World) carried(m *log.Message) *log.Message {
	if !w.copies {
		return m
	}
	c := *m
	if m.Raft != nil {
		c.Raft = proto.CloneOf(m.Raft)
	}
	if m.Proposal != nil {
		c.Proposal = nil
		for _, command := range m.Proposal {
			c.Proposal = append(c.Proposal, proto.CloneOf(command))
		}
	}
	return &c
}

func (r *replica) sendMember(m *corereplica.MemberOutput) {
	if a := m.Message.Ack; a != nil {
		r.w.checks.acknowledged(r.w.Now, a.Session, a.Number)
		r.checkAck(a)
	}
	if p := m.Message.Reply; p != nil {
		r.w.checks.answeredMember(r.w.Now, p.RequestID, p.Result)
	}
	if c := r.conns[m.Conn]; c != nil {
		message := m.Message
		r.work(costOfSending(message), func() { c.toMember(message) })
	}
}

// digestMessage folds a delivered message into the hash of the run.
func (w *World) digestMessage(m *log.Message) {
	d := &w.Digest
	d.Words(uint64(w.Now), uint64(m.From), uint64(m.To))
	switch {
	case m.Raft != nil:
		digestRaft(d, m.Raft)
	case m.Keepalive != nil:
		d.Words(2, uint64(m.Keepalive.Session), m.Keepalive.Number)
	case m.Suspicion != 0:
		d.Words(7, uint64(m.Suspicion))
	case m.Founding != nil:
		d.Words(8, m.Founding.Life, uint64(m.Founding.Stage), m.Founding.Term, m.Founding.Index)
	case m.Written != nil:
		d.Words(9, m.Written.Last)
	case m.Ack != nil:
		d.Words(3, uint64(m.Ack.Session), m.Ack.Number)
	case m.Proposal != nil:
		d.Words(4, uint64(len(m.Proposal)))
		for _, c := range m.Proposal {
			d.Text(c.RequestId)
		}
	}
}

func digestRaft(d *kernel.Digest, m *raftpb.Message) {
	d.Words(1, uint64(m.GetType()), m.GetTerm(), m.GetIndex(), m.GetLogTerm(), m.GetCommit(), uint64(len(m.GetEntries())))
	d.Bytes(m.GetContext())
	for _, e := range m.GetEntries() {
		d.Bytes(e.GetData())
	}
}
