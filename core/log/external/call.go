package external

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// The calls that this replica makes on the store, and when. Nothing waits for an answer here;
// reply.go handles the answers.

// The kinds of calls; at most one of each is under way.
const (
	callAppend = iota
	callConfirm
	callFetch
	callPublish
	callCheckpoint
	callAttest
	callClose
	storeCalls
)

// storeSlot is the call of one kind that is under way, and when the next one may be made.
type storeSlot struct {
	id        uint64 // 0: none
	sentAt    core.Time
	notBefore core.Time
	// The state when the call was made.
	end, term uint64
	trimTo    uint64 // Checkpoint
	round     uint64 // Attest
	beat      bool   // Confirm
}

// checkpointTimeout bounds the time to write a snapshot.
const checkpointTimeout = 30 * time.Second

// due says when a call of a kind is wanted, whether or not its slot is free.
func (l *Log) due(kind int) (at core.Time, wanted bool) {
	now := l.env.Now
	switch kind {
	case callFetch:
		return l.fetchAt, !l.holding
	case callAppend:
		return l.appendDue()
	case callConfirm:
		if l.checkWanted != 0 || len(l.readsWanted) > 0 {
			return now, true
		}
		return l.NextBeat(), l.holding
	case callPublish:
		return l.publishAfter, l.publishAfter != core.Never && l.holding && l.env.TermOpen
	case callCheckpoint:
		return now, l.holding && l.env.TermOpen && l.checkpointDue()
	case callAttest:
		return now, l.needsAttestation() && l.mayAttest() && !l.bootstrapHeld() && l.attested[l.env.Config.ID] != l.round()
	case callClose:
		return now, l.closing && l.lostAt != nil && l.lostAt.Closed == ""
	}
	return core.Never, false
}

// plan makes the calls that are due.
func (l *Log) plan() {
	for kind := range l.slots {
		s := &l.slots[kind]
		if at, wanted := l.due(kind); wanted && s.id == 0 && l.env.Now >= at && l.env.Now >= s.notBefore {
			l.makeCall(kind)
		}
	}
}

func (l *Log) makeCall(kind int) {
	c, timeout := store.Call{}, l.env.Config.ElectionTimeout+l.env.Slack
	s := storeSlot{sentAt: l.env.Now, end: l.end.index, term: l.lead.GetTerm()}
	switch kind {
	case callAppend:
		c.Append = l.appendCall()
	case callConfirm:
		s.beat = l.beatDue()
		c.Confirm = &store.Confirm{Term: l.term, Beat: s.beat}
		l.checkAsked, l.readsAsked = l.checkWanted, l.readsWanted
		l.checkWanted, l.readsWanted = 0, nil
		if c.Confirm.Beat {
			l.touched = l.env.Now
		}
	case callFetch:
		c.Fetch = &store.Fetch{After: l.end.index, MaxBytes: core.MaxFetchBytes}
		l.fetchAt = l.env.Now.Add(l.env.Config.HeartbeatInterval)
		// A large snapshot over a slow link may need longer than that.
		timeout = min(timeout<<l.timeoutDoublings(), checkpointTimeout)
	case callPublish:
		c.Publish = l.publishCall()
		timeout *= 4
	case callCheckpoint:
		c.Checkpoint = l.checkpointCall(&s)
		timeout = checkpointTimeout
	case callAttest:
		s.round = l.round()
		l.setMark(func(m *store.Mark) { m.Identity, m.Round = l.identity, s.round })
		c.Attest = &store.Attest{Identity: l.identity, Node: l.env.Config.ID, Round: s.round}
	case callClose:
		c.Close = &store.Close{Guard: &store.Position{Term: l.lostAt.Term}, Identity: l.lostOn, Reason: l.loss}
	}
	if c == (store.Call{}) {
		return
	}
	l.next++
	s.id, c.ID, c.Timeout = l.next, l.next, timeout
	l.slots[kind] = s
	l.calls = append(l.calls, c)
}

// timeoutDoublings is how often the timeout of a fetch is doubled: with every timeout while
// nothing was read, and later only after 16 timeouts in a row. At most twice, since a lost
// answer is waited for as long.
func (l *Log) timeoutDoublings() int {
	if !l.read {
		return min(l.timeouts, 2)
	}
	return min(max(0, l.timeouts-16), 2)
}

// publishCall takes the next audit records.
func (l *Log) publishCall() *store.Publish {
	l.publishAfter = core.Never
	l.settleBacklog()
	records := l.backlog[:min(len(l.backlog), core.MaxPublishRecords)]
	if len(records) == 0 {
		return nil
	}
	return &store.Publish{Term: l.term, After: l.published, Records: records, Index: l.indexOf(records[len(records)-1].Revision)}
}

// indexOf returns the entry of an applied revision. The two differ in a cluster that started its numbers from the clock.
func (l *Log) indexOf(revision uint64) uint64 {
	return l.at.index - min(l.env.Registry.Revision()-revision, l.at.index-1)
}

// publishedTo notes how far the audit trail reaches in the store. That may be less than
// before: a server can have lost the latest publication and no entry.
func (l *Log) publishedTo(seq uint64) {
	if seq < l.published {
		var again []*core.Record
		for _, rec := range l.env.Registry.History().Records() {
			if rec.Seq > seq && (len(l.backlog) == 0 || rec.Seq < l.backlog[0].Seq) {
				again = append(again, rec)
			}
		}
		l.backlog = append(again, l.backlog...)
	}
	if seq > l.published && l.blocked != core.Never {
		l.blocked = l.env.Now // another could not publish faster
	}
	l.published = seq
	l.settleBacklog()
}

// settleBacklog drops published records from the backlog.
func (l *Log) settleBacklog() {
	n := 0
	for n < len(l.backlog) && l.backlog[n].Seq <= l.published {
		n++
	}
	l.backlog = l.backlog[n:]
	if len(l.backlog) <= core.MaxHistory/2 {
		l.blocked = core.Never
	}
}

// keepEntries is how many entries trimming leaves in the log, for replicas that are a little
// behind.
func (l *Log) keepEntries() uint64 { return l.env.Config.SnapshotEntries / 2 }

func (l *Log) checkpointDue() bool {
	kept := l.at.index + 1 - min(l.first, l.at.index+1)
	// A snapshot must hold the unpublished records: a replica that starts from it may have
	// to publish them.
	holds := len(l.backlog) == 0 || l.backlog[0].Seq >= l.env.Registry.History().First().GetSeq()
	return holds && (kept >= l.env.Config.SnapshotEntries+l.keepEntries() || l.logBytes > core.MaxLogBytes || l.slowReplay() || l.repairDue())
}

// slowReplay reports whether the entries since the last snapshot would take a starting replica long to apply.
func (l *Log) slowReplay() bool {
	record, _ := l.env.Registry.History().Head()
	return record > l.snapshotRecord+log.MaxReplayRecords
}

func (l *Log) checkpointCall(s *storeSlot) *store.Checkpoint {
	s.trimTo = l.at.index - min(l.keepEntries(), l.at.index)
	if l.logBytes > core.MaxLogBytes || l.repairDue() {
		s.trimTo = l.at.index
	} else if l.slowReplay() {
		s.trimTo = max(s.trimTo, 1) // a starting replica is given the snapshot only if the first entry is gone
	}
	l.logBytes = 0
	l.snapshotRecord, _ = l.env.Registry.History().Head()
	c := &store.Checkpoint{Term: l.term, TrimTo: s.trimTo, Snapshot: &store.Snapshot{Index: l.at.index, Term: l.at.term, Chain: l.at.chain}}
	if l.repairDue() {
		c.Repair = l.repairGuard()
	}
	state := l.env.Registry.Snapshot()
	c.Data = func() ([]byte, error) { return registry.EncodeSnapshot(state) }
	return c
}
