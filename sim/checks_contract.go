package sim

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	corereplica "github.com/omnirelay/leadership/core/replica"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
)

// The simulated ports check what core must do for them (core/log/disk.go, core/store). So a
// misuse shows at once, not only if a crash happens to make it matter.

// misused reports that a replica broke the contract of one of its ports.
func (r *replica) misused(format string, args ...any) {
	r.w.checks.violated(check.Violation{Property: check.ContractProperty, At: r.w.Now, Text: r.Name + " " + fmt.Sprintf(format, args...)})
}

// demand reports a misuse unless the condition holds.
func (r *replica) demand(holds bool, format string, args ...any) {
	if !holds {
		r.misused(format, args...)
	}
}

// checkBatch checks a batch against what is on the disk.
func (d *disk) checkBatch(b *log.Batch) {
	r, had := d.w.replicas[d.replica-1], d.hardState
	r.demand(!d.failed, "writes after a write has failed")
	r.demand(!b.Empty(), "writes nothing")
	committed := had.GetCommit()
	if d.damage != nil { // the stored commit index may be beyond the log
		committed = 0
	}
	if hs := b.HardState; hs != nil && had != nil {
		r.demand(hs.GetTerm() >= had.GetTerm() && hs.GetCommit() >= committed, "takes its term or commit back: from %v to %v", had, hs)
		r.demand(hs.GetTerm() != had.GetTerm() || had.GetVote() == 0 || hs.GetVote() == had.GetVote(), "votes twice in term %d", hs.GetTerm())
	}
	last := d.lastIndex()
	if b.Install != nil {
		last = b.Install.GetMetadata().GetIndex()
		r.demand(last > d.snapshot.GetMetadata().GetIndex(), "installs a snapshot at %d that is no newer than its own", last)
	}
	for i, e := range b.Entries {
		if i == 0 {
			r.demand(e.GetIndex() <= last+1 && e.GetIndex() > committed, "appends entry %d to a log that ends at %d and is committed up to %d", e.GetIndex(), last, committed)
		} else {
			r.demand(e.GetIndex() == b.Entries[i-1].GetIndex()+1, "appends entry %d behind %d", e.GetIndex(), b.Entries[i-1].GetIndex())
		}
	}
	if c := b.Checkpoint; c != nil {
		r.demand(c == d.prepared, "has a checkpoint count that was not prepared")
		r.demand(c.GetMetadata().GetIndex() > d.snapshot.GetMetadata().GetIndex(), "goes back to a checkpoint at %d", c.GetMetadata().GetIndex())
		r.demand(b.CompactTo <= c.GetMetadata().GetIndex(), "drops entries up to %d and has a checkpoint at %d", b.CompactTo, c.GetMetadata().GetIndex())
	}
	r.demand(b.CompactTo == 0 || b.Checkpoint != nil, "drops entries without a checkpoint")
	r.demand(b.AuditedTo == 0 || b.AuditedTo >= d.auditedTo, "takes its audit trail back from %d to %d", d.auditedTo, b.AuditedTo)
}

// lastIndex is the newest index that the log covers.
func (d *disk) lastIndex() uint64 {
	if n := len(d.entries); n > 0 {
		return d.entries[n-1].GetIndex()
	}
	return max(d.snapshot.GetMetadata().GetIndex(), 1) // every log begins after the snapshot with its first voters
}

// checkSent checks that the replica may send a message at all. [replica.checkPromised] checks that what it says is durable.
func (r *replica) checkSent(m *log.Message) {
	r.demand(!r.disk.failed, "sends after a write has failed")
	r.demand(m.From == r.id && m.To != r.id && m.To != 0, "sends from %d to %d", m.From, m.To)
	r.demand(r.disk.verdict == nil, "sends although its disk says that it has halted")
	said := m.Raft
	if said == nil {
		return
	}
	r.demand(said.GetFrom() == uint64(r.id), "sends %v in the name of replica %d, which other nodes refuse", said.GetType(), said.GetFrom())
	r.checkAbstains(said)
	r.checkStaysOut(said)
}

// checkVerdict checks that a halt is recorded if its proof came from another node, and that it is not recorded if a
// restart would find the cause again.
func (r *replica) checkVerdict(err error) {
	lost := errors.Is(err, raft.ErrLostLog)
	alone := r.disk.damage != nil && len(r.w.replicas) == 1
	switch {
	case lost && !alone, hasDiverged(err), errors.Is(err, corereplica.ErrRemoved) && r.disk.jump == nil:
		r.demand(r.disk.verdict != nil, "halts without recording why: %v", err)
	case !errors.Is(err, corereplica.ErrRemoved):
		r.demand(r.disk.verdict == nil, "records a halt that a restart would check again: %v", err)
	}
}

// checkCall checks a call on the store against its contract.
func (r *replica) checkCall(c *corestore.Call) {
	mark := r.disk.mark
	r.demand(!r.disk.failed, "calls the store after a write has failed")
	r.demand(c.ID != 0 && !r.client.pending[c.ID] && c.Timeout > 0, "makes call %d with the time limit %v", c.ID, c.Timeout)
	switch {
	case c.Append != nil:
		r.checkAppend(c.Append)
	case c.Publish != nil:
		p := c.Publish
		n := len(p.Records)
		r.demand(n > 0 && n <= core.MaxPublishRecords && p.Records[0].Seq > p.After, "publishes %d records after %d", n, p.After)
	case c.Attest != nil:
		r.demand(mark.GetIdentity() == c.Attest.Identity && mark.GetRound() == c.Attest.Round, "vouches for %s in round %d, and its mark is of %s in round %d",
			c.Attest.Identity, c.Attest.Round, mark.GetIdentity(), mark.GetRound())
	case c.Checkpoint != nil:
		r.demand(c.Checkpoint.TrimTo <= c.Checkpoint.Snapshot.Index, "trims entries up to %d, with a snapshot at %d", c.Checkpoint.TrimTo, c.Checkpoint.Snapshot.Index)
	}
}

func (r *replica) checkAppend(a *corestore.Append) {
	size := 0
	for i, e := range a.Entries {
		size += len(e.Data)
		r.demand(e.Index == a.Guard.Last+1+uint64(i) && e.Term == a.Lead.Term, "appends entry %d of term %d at %+v", e.Index, e.Term, a.Guard)
	}
	n := len(a.Entries)
	r.demand(n > 0 && n <= core.MaxAppendEntries && (n == 1 || size <= core.MaxAppendBytes), "appends %d entries of %d bytes", n, size)
	r.demand(n == 0 || a.Lead.Last == a.Entries[n-1].Index && bytes.Equal(a.Lead.Chain, a.Entries[n-1].Chain), "appends entries that do not end where its lead record says")
	r.demand(a.Lead.Term >= a.Guard.Term, "appends in term %d after %d", a.Lead.Term, a.Guard.Term)
}

// unanswered holds the local callers that wait for an answer, by tag: since when.
type unanswered map[uint64]core.Time

// noteCallers notes the local callers whose requests a turn takes, before it reads the clock.
func (r *replica) noteCallers(inputs []log.Input) {
	r.turnAt = 0
	for i := range inputs {
		switch in := &inputs[i]; {
		case in.Request != nil:
			r.asked = append(r.asked, in.Request.Tag)
		case in.Read != nil:
			r.asked = append(r.asked, in.Read.Tag)
		}
	}
}

// readClock dates these requests. The answer is due at the latest in the first turn after the
// election window.
func (r *replica) readClock(now core.Time) {
	if r.turnAt != 0 {
		return
	}
	r.turnAt = now
	for _, tag := range r.asked {
		r.unanswered[tag] = now
	}
	r.asked = nil
}

// callerAnswered handles an answer to a local caller.
func (r *replica) callerAnswered(tag uint64) {
	_, owed := r.unanswered[tag]
	r.demand(owed, "answers a caller (%d) that did not ask, or has its answer", tag)
	delete(r.unanswered, tag)
}

// checkUnanswered checks, after a turn, whether a caller should have its answer by now.
func (r *replica) checkUnanswered() {
	window := r.w.scenario.electionWindow() + time.Microsecond
	for tag, since := range r.unanswered {
		if r.turnAt.Sub(since) > window {
			r.misused("has not answered a caller within %v", window)
			delete(r.unanswered, tag)
			return
		}
	}
}
