package replica

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
)

// RenewEvery is how often to call [Drive.Renew] during a write.
const RenewEvery = 4 * time.Millisecond

// busyLog is a log that can confirm the registrar's lead during a write. Only Raft does, but a field of Raft's own type
// would link Raft into every program.
type busyLog interface {
	ConfirmsWhileWriting() bool
	ConfirmsUntil() core.Time
	CompareDisks(m *log.Message)
	TakesWhileWriting(m *log.Message) bool
	StepWhileWriting(m *log.Message) log.Progress
	BeatWhileWriting(check uint64) log.Progress
}

var _ busyLog = (*raft.Log)(nil)

// beginWrite must be called before the batch of the latest Ready is written.
func (r *Replica) beginWrite(b *log.Batch) {
	if l, can := r.log.(busyLog); can && l.ConfirmsWhileWriting() {
		applied := r.log.AppliedTo()
		r.writing, r.unapplied = l, max(b.HardState.GetCommit(), applied)-applied
	}
}

func (r *Replica) endWrite() { r.writing, r.unapplied = nil, 0 }

// committedRevision returns a revision that this copy is certain to reach, since each entry raises it by at least one. During a
// write, other replicas may already have shown that revision to their members.
func (r *Replica) committedRevision() uint64 { return r.env.Registry.Revision() + r.unapplied }

// Renews reports whether [Drive.Renew] has work to do during the running call of [log.Disk.Persist].
func (d *Drive) Renews() bool {
	r := d.replica
	return r.writing != nil && r.env.Now < r.writing.ConfirmsUntil()
}

// Renew keeps leases alive while [Drive.Turn] waits for [log.Disk.Persist]. It passes on keepalives and acknowledgements and
// confirms the registrar's lead, but neither writes nor applies anything. Persist must not return before Renew has. take must remove
// the inputs that wanted accepts from the inbox and return them; the others stay for the next turn.
func (d *Drive) Renew(take func(wanted func(*log.Input) bool) []log.Input) {
	r := d.replica
	if !d.Renews() {
		return
	}
	d.emit(r.takeRenewals()) // those of the turn that began the write
	inputs := take(func(in *log.Input) bool {
		if in.Message != nil {
			r.writing.CompareDisks(in.Message)
		}
		return r.renewsLease(in)
	})
	r.env.Now = d.world.Now() // after the inputs were taken, as in a turn
	for i := range inputs {
		if m := inputs[i].Message; m != nil && m.Raft != nil {
			r.hearOfLag(m)
			d.showWhileWriting(r.writing.StepWhileWriting(m))
		} else {
			r.step(&inputs[i])
		}
	}
	if beat := r.log.NextBeat(); r.env.Leading && (beat <= r.env.Now || r.keeper.WantsCheck(r.env.Now, beat)) {
		r.duties.checkedAt = r.env.Now
		d.showWhileWriting(r.writing.BeatWhileWriting(r.keeper.BeginCheck()))
	}
	r.collectAcks()
	d.emit(r.takeRenewals())
}

func (d *Drive) showWhileWriting(p log.Progress) {
	d.emit(Emission{Messages: p.Messages})
	d.replica.progress(log.Progress{Check: p.Check})
}

// renewsLease reports whether an input can be handled during a write.
func (r *Replica) renewsLease(in *log.Input) bool {
	if m := in.Message; m != nil {
		return m.To == r.env.Config.ID && r.listensTo(m.From) && (m.Keepalive != nil || m.Ack != nil || r.writing.TakesWhileWriting(m))
	}
	return in.Member != nil && in.Member.Message.Keepalive != nil
}

// takeRenewals removes the keepalives and acknowledgements from the pending output, and returns them.
func (r *Replica) takeRenewals() (e Emission) {
	e.Messages = extract(&r.out.Messages, func(m log.Message) bool { return m.Keepalive != nil || m.Ack != nil })
	e.Members = extract(&r.out.Members, func(m MemberOutput) bool { return m.Message.Ack != nil })
	return e
}

func extract[T any](from *[]T, wanted func(T) bool) (taken []T) {
	for _, x := range *from {
		if wanted(x) {
			taken = append(taken, x)
		}
	}
	*from = slices.DeleteFunc(*from, wanted)
	return taken
}
