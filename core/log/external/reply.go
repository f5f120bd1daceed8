package external

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Step handles an answer of the store, a broken connection, a report of damage, or the word of the registrar that there is more to read.
func (l *Log) Step(in *log.Input) (log.Progress, error) {
	switch {
	case in.Store != nil:
		l.receive(in.Store)
	case in.Unreachable != 0:
		l.unreachable(in.Unreachable)
	case in.Repair != 0:
		l.repair(in.Repair)
	case in.Message != nil && in.Message.Written != nil && in.Message.Written.Last > l.end.index:
		l.fetchAt = l.env.Now // once more, if a fetch is under way: it may have come too early
	}
	return l.takeProgress(), l.broken
}

func (l *Log) receive(reply *store.Reply) {
	kind := slices.IndexFunc(l.slots[:], func(s storeSlot) bool { return s.id != 0 && s.id == reply.ID })
	if kind < 0 {
		return
	}
	s := l.slots[kind]
	l.slots[kind] = storeSlot{}
	switch {
	case kind == callFetch && l.holding:
		// Asked before the term began: the answer is older than what the term is based on.
	case reply.Status == store.Unfit:
		l.fail(store.Unfitf("the store must not be used: %s", reply.Text))
	case reply.Status == store.Failed:
		if kind == callFetch && l.env.Now.Sub(s.sentAt) > l.env.Config.ElectionTimeout {
			l.timeouts++
		}
		if kind == callAppend || kind == callAttest || s.beat {
			l.unwritable = log.WritesRefused(reply.Text)
		}
		l.failed(kind, log.StoreFails.Because("the store does not answer: "+reply.Text))
	case reply.Absurd():
		l.fail(errors.New("the store returned an invalid log: its data is damaged"))
	case l.superseded(reply) != "":
		l.failed(kind, log.StoreUntrusted.Because(l.superseded(reply)))
	case !l.believes(kind, &s, reply):
		l.failed(kind, log.Doubt{})
	default:
		l.take(reply)
		l.resolve(&s)
		l.answered(kind, &s, reply)
	}
}

// superseded says why an answer comes from a server that is not to be believed any more;
// empty: it may be. The log was accepted there in an earlier round than this replica's last
// attestation, or in the same round, in which this replica attested another server.
func (l *Log) superseded(reply *store.Reply) string {
	own, lead, same := l.mark.Identity, reply.Lead, l.mark.Identity == reply.Identity
	switch {
	case own == "" || lead.GetGeneration() > l.mark.Generation:
	case lead == nil && !same && l.mark.Witness:
		return fmt.Sprintf("the server that answers (%s) holds no log, but this node has seen one: check the store's address, or if its data was lost, restore a backup (leaderd restore)", reply.Identity)
	case lead == nil || lead.Identity != reply.Identity: // it proves nothing, and may still be attested
	case lead.Round < l.mark.Round || lead.Round == l.mark.Round && !same:
		return fmt.Sprintf("the server that answers (%s) was superseded: the log was accepted there in round %d, but this node has since confirmed %s in round %d; it waits for that server or a later one (if there is none: leaderd fence jump)",
			reply.Identity, lead.Round, own, l.mark.Round)
	}
	return ""
}

// failed schedules the call, or one like it, again after a pause. why counts only for a fetch.
func (l *Log) failed(kind int, why log.Doubt) {
	pause := l.env.Config.HeartbeatInterval / 4
	again := l.env.Now.Add(pause + jitter(l.env.Rand, pause))
	l.slots[kind].notBefore = again
	switch kind {
	case callFetch:
		l.failing = why
	case callAppend:
		if !l.holding && l.attempt != nil {
			l.campaignAt = again
		}
	case callConfirm:
		l.checkWanted = max(l.checkWanted, l.checkAsked)
		l.readsWanted = append(l.readsAsked, l.readsWanted...)
		l.checkAsked, l.readsAsked = 0, nil
		l.touched = again.Add(-l.env.Config.HeartbeatInterval)
	case callPublish:
		l.publishAfter = again
	case callCheckpoint:
		l.slots[kind].notBefore = l.env.Now.Add(2 * l.env.Config.ElectionTimeout)
	}
}

func jitter(rng *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(most) + 1))
}

// believes reports whether an answer may be taken as true. It detects a store that forgot
// something, or that is another one than before.
func (l *Log) believes(kind int, s *storeSlot, reply *store.Reply) bool {
	lead, end := reply.Lead, s.end
	if reply.Identity != lead.GetIdentity() {
		// Another server acknowledged everything since the call was made: it is missing from
		// this one, however old the answer.
		end = l.end.index
	}
	switch {
	case lead.GetSchema() > store.Schema:
		l.fail(fmt.Errorf("the store has layout %d, written by a newer version; this one reads up to %d", lead.Schema, store.Schema))
		return false
	case lead != nil && lead.ClusterId != l.env.Config.ClusterID:
		l.fail(fmt.Errorf("the store holds the registry of cluster %q, this node is configured for %q", lead.ClusterId, l.env.Config.ClusterID))
		return false
	case lead.GetGeneration() > l.mark.Generation:
		l.renew(lead)
		return kind == callFetch && s.end == 0
	case kind == callClose:
		return true
	case end > s.end && l.lead.GetIdentity() == reply.Identity:
		// The log was accepted on this server after the answer. If it has lost that instead, the next call shows it.
		return false
	case lead.GetGeneration() < l.mark.Generation || lead.GetLast() < max(end, l.floor.index) || lead.GetTerm() < s.term:
		l.lost(fmt.Sprintf("the store lost writes: it ends at entry %d of term %d and generation %d, but this node has seen entry %d of term %d and generation %d",
			lead.GetLast(), lead.GetTerm(), lead.GetGeneration(), max(end, l.floor.index), max(s.term, l.mark.Term), l.mark.Generation), reply)
		return false
	case kind != callFetch && kind != callAttest && lead != nil && lead.Identity != reply.Identity:
		// A server on which the log was not accepted proves nothing.
		l.giveUp()
		return false
	}
	return true
}

// lost stops this replica from using the log. When the loss is seen a second time, it closes
// the log for everybody, until an operator has jumped the fence. The log is closed only on
// the server and in the term where the loss was seen: anywhere else it is another log, or
// one that an operator has put in its place.
func (l *Log) lost(reason string, reply *store.Reply) {
	l.giveUp()
	l.closing = l.loss != "" && l.lostOn == reply.Identity
	l.loss, l.lostAt, l.lostOn = reason, reply.Lead, reply.Identity
	l.trouble = log.StoreUntrusted.Because(l.loss + "; nothing is served until an operator advances the fencing counter (leaderd fence jump)")
}

// renew starts over with a log that an operator replaced. The mark still knows which numbers
// must not be given again.
func (l *Log) renew(lead *store.Lead) {
	l.giveUp()
	l.slots = [storeCalls]storeSlot{} // answers to earlier calls are about the old log
	l.setMark(func(m *store.Mark) {
		m.Generation, m.Identity, m.Round, m.Index, m.Chain = lead.Generation, "", 0, 0, nil
	})
	l.floor, l.end, l.verified, l.read = place{}, place{}, false, false
	l.staged, l.restored, l.attempt, l.lead = nil, nil, nil, nil
	l.loss, l.lostAt, l.closing = "", nil, false
	l.trouble = log.OtherDoubt.Because("the log was replaced and is being read")
	l.campaignAt, l.bootTerm, l.lastHeld, l.vacated = core.Never, 0, 0, 0
}

// take keeps the newest lead record of the server that answered last.
func (l *Log) take(reply *store.Reply) {
	had, lead := l.lead, reply.Lead
	switch {
	case lead == nil:
		return
	case had != nil && reply.Identity == l.leadOn && (lead.Term < had.Term || lead.Term == had.Term && (lead.Last < had.Last || lead.Last == had.Last && lead.Beat < had.Beat)):
		return // an older answer that arrived later
	}
	if reply.Identity != l.leadOn {
		l.changedAt = l.env.Now
	}
	l.lead, l.leadOn = lead, reply.Identity
	if had.GetTerm() != lead.Term || had.GetLast() != lead.Last || had.GetBeat() != lead.Beat {
		l.changedAt, l.unwritable = l.env.Now, log.Doubt{}
		l.timer.Reset(l.env.Now)
		l.shortenWait()
		if lead.Holder != uint64(l.env.Config.ID) {
			l.progress.Heard = true
		} else if !l.holding && lead.Term != l.lastHeld {
			l.progress.Twin = l.progress.Twin || had.GetTerm() == lead.Term
		}
	}
	switch {
	case l.isOurs():
		return // resolve handles it
	case l.attempt != nil && l.attempt.Guard != l.position():
		l.attempt, l.campaignAt = nil, core.Never
		l.giveUp()
	case lead.Term > l.term || lead.Closed != "":
		l.giveUp()
	}
}

// isOurs reports whether this replica's append wrote the lead record, on this server: a copy
// of it on a server promoted since gives no lead.
func (l *Log) isOurs() bool {
	a := l.attempt
	return a != nil && l.lead != nil && l.leadOn == a.Lead.Identity && l.lead.Term == a.Lead.Term && bytes.Equal(l.lead.AppendId, a.Lead.AppendId)
}

// resolve handles an append that took effect, as its own answer or that of another call
// shows.
func (l *Log) resolve(s *storeSlot) {
	if !l.isOurs() {
		return
	}
	a := l.attempt
	l.attempt, l.wroteAt = nil, max(l.wroteAt, l.attemptAt)
	for _, e := range a.Entries {
		if e.Index > l.end.index {
			l.stage(e)
		}
	}
	for _, v := range l.env.Config.Voters {
		if own := l.env.Config.ID; v != own {
			l.written = append(l.written, log.Message{From: own, To: v, Written: &log.Written{Last: a.Lead.Last}})
		}
	}
	switch {
	case a.Lead.Term == a.Guard.Term:
		l.provenAt = max(l.provenAt, s.sentAt)
	case a.Lead.Holder == 0:
		l.vacated = a.Lead.Term
		l.giveUp()
	default:
		l.holding, l.term, l.lastHeld = true, a.Lead.Term, a.Lead.Term
		l.provenAt, l.campaignAt, l.trouble, l.verified, l.leaving = s.sentAt, core.Never, log.Doubt{}, true, false
		l.identity, l.former = a.Lead.Identity, l.silence.before(l.lead)
		l.setMark(func(m *store.Mark) { m.Identity, m.Round, m.Witness = a.Lead.Identity, a.Lead.Round, true })
		l.first = max(l.first, 1)
	}
}

func (l *Log) stage(e *store.Entry) {
	l.staged = append(l.staged, e)
	l.end = place{index: e.Index, term: e.Term, chain: e.Chain}
}

func (l *Log) answered(kind int, s *storeSlot, reply *store.Reply) {
	switch kind {
	case callFetch:
		l.fetched(s, reply)
	case callAppend:
		if reply.Status == store.Refused {
			l.attempt = nil
			l.giveUp()
		}
	case callConfirm:
		l.confirmed(s, reply)
	case callPublish:
		if reply.Lead.GetTerm() == l.term {
			l.publishedTo(reply.Published)
		}
		if len(l.backlog) > 0 {
			l.publishAfter = l.env.Now
			if reply.Status == store.Refused {
				l.publishAfter = l.env.Now.Add(l.env.Config.HeartbeatInterval / 4)
			}
		}
	case callCheckpoint:
		l.repaired(s)
		// Refused in the same term: an earlier attempt, whose answer was lost, took effect.
		if reply.Status == store.OK || reply.Lead.GetTerm() == l.term {
			l.first = max(l.first, s.trimTo+1)
			l.checkpoints++
		} else {
			l.failed(kind, log.Doubt{})
		}
	case callClose:
		l.closing = false // done, or the log is not where the loss was seen: look again
	case callAttest:
		l.unwritable = log.Doubt{}
		if reply.Status == store.OK && reply.Identity == l.identity {
			l.attested[l.env.Config.ID] = s.round
		}
	}
}

// confirmed handles a proof of the lead, and of where the log ended.
func (l *Log) confirmed(s *storeSlot, reply *store.Reply) {
	check, reads := l.checkAsked, l.readsAsked
	l.checkAsked, l.readsAsked = 0, nil
	if l.holding && reply.Lead.GetTerm() == l.term {
		l.provenAt = max(l.provenAt, s.sentAt)
		if s.beat {
			l.wroteAt = max(l.wroteAt, s.sentAt)
		}
		if check != 0 {
			l.progress.Check = check
		}
	}
	if reply.Lead.GetLast() > l.end.index {
		l.fetchAt = l.env.Now
	}
	if reply.Lead.GetLast() == l.end.index && !bytes.Equal(reply.Lead.GetChain(), l.end.chain) {
		return // the next fetch will find the difference
	}
	for _, id := range reads {
		l.progress.Reads = append(l.progress.Reads, log.ReadAnswer{ID: id, Index: reply.Lead.GetLast()})
	}
}

// fetched handles the end of the log as the store sent it.
func (l *Log) fetched(s *storeSlot, reply *store.Reply) {
	if l.failing.Exists() || l.env.Now > l.answeredAt.Add(l.env.Config.ElectionTimeout) {
		l.changedAt = l.env.Now // a store that was restored meanwhile may have lost heartbeats
	}
	l.answeredAt, l.timeouts = l.env.Now, 0
	if l.failing.Exists() {
		l.failing, l.unwritable = log.Doubt{}, log.Doubt{}
		l.timer.Reset(l.env.Now) // the registrar may have been unable to beat, too
	}
	l.identity, l.attested, l.first = reply.Identity, map[core.NodeID]uint64{}, reply.First
	maps.Copy(l.attested, reply.Attested)
	l.fetchedTo = place{index: reply.Lead.GetLast(), chain: reply.Lead.GetChain()}
	l.publishedTo(reply.Published)
	whole := l.extend(s, reply)
	// The entries before a flaw in the reply are applied, so the mark must cover them too.
	l.verified = l.verified || l.end.index >= l.floor.index
	if !whole {
		return
	}
	if l.end.index < reply.Lead.GetLast() {
		l.fetchAt = l.env.Now
	}
	if !l.read && l.end.index >= reply.Lead.GetLast() {
		l.read, l.bootTerm = true, reply.Lead.GetTerm()
	}
	l.loss, l.lostAt, l.closing = "", nil, false // what looked like a loss was an answer of another server
	l.findTrouble()
	l.scheduleCampaign()
}

// lostMark reports whether this replica has served the log before but has no mark of that.
// It cannot tell then whether the log lost anything.
func (l *Log) lostMark() bool {
	return !l.mark.Witness && l.env.Registry.AnnouncedVersion(l.env.Config.ID) != 0
}

// findTrouble decides whether anything keeps the log from being used.
func (l *Log) findTrouble() {
	switch {
	case l.bootstrapHeld():
		l.trouble = log.BootstrapHeld.Because(l.env.Config.BootstrapHold)
	case l.lead == nil && !l.everyoneAttested():
		l.trouble = log.StoreUntrusted.Because(fmt.Sprintf("the store is empty; waiting for %s to confirm that it knows of no older log", l.unattested()))
	case l.lead == nil:
		l.trouble = log.Doubt{}
	case l.onOtherServer() && l.lostMark():
		l.trouble = log.StoreUntrusted.Because("the store restarted or was replaced, and this node, which served the log before, has lost its high-water mark and cannot tell whether anything is missing; an operator must advance the fencing counter (leaderd fence jump)")
	case l.lead.Closed != "":
		l.trouble = log.StoreUntrusted.Because("the log is closed: " + l.lead.Closed)
	case l.onOtherServer():
		l.trouble = log.StoreUntrusted.Because(fmt.Sprintf("the store restarted or was replaced; waiting for %s to confirm that nothing is missing from it (if one is gone for good: leaderd fence jump)", l.unattested()))
	default:
		l.trouble = log.Doubt{}
		if l.verified {
			l.setMark(func(m *store.Mark) { m.Identity, m.Round, m.Witness = l.lead.Identity, l.lead.Round, true })
		}
	}
}

func (l *Log) unattested() string {
	var names []string
	for _, v := range l.env.Config.Voters {
		if !l.attestedNow(v) {
			names = append(names, l.env.Config.VoterName(v))
		}
	}
	return strings.Join(names, ", ")
}

// scheduleCampaign decides whether this replica may campaign without waiting for silence: on
// an empty log, after a term that was given up, after a term that it held itself and nobody
// holds now, and on a server that all have attested.
func (l *Log) scheduleCampaign() {
	soon := false
	switch lead := l.lead; {
	case l.holding:
	case lead == nil:
		soon = l.everyoneAttested()
	case lead.Closed != "":
	case l.onOtherServer():
		soon = l.everyoneAttested()
		if soon {
			l.trouble = log.Doubt{}
		}
	case lead.Holder == 0:
		soon = lead.Term != l.vacated
	case core.NodeID(lead.Holder) == l.env.Config.ID:
		soon = lead.Term == l.lastHeld || lead.Term == l.bootTerm
	}
	switch {
	case !soon && l.attempt == nil:
		l.campaignAt = core.Never
	case soon && l.campaignAt == core.Never:
		l.campaignAt = l.env.Now.Add(jitter(l.env.Rand, l.env.Config.HeartbeatInterval))
	}
}

// extend adds the fetched entries, if they follow the known ones.
func (l *Log) extend(s *storeSlot, reply *store.Reply) bool {
	if snap := reply.Snapshot; snap != nil && snap.Index > l.end.index && !l.restore(snap, reply) {
		return false
	}
	for _, e := range reply.Entries {
		if e.Index <= l.end.index {
			continue
		}
		if !l.end.precedes(e) {
			l.lost(fmt.Sprintf("entry %d of the store does not follow entry %d: entries are missing or were changed", e.Index, l.end.index), reply)
			return false
		}
		if !l.matchesFloor(e.Index, e.Chain, reply) {
			return false
		}
		l.stage(e)
	}
	last := reply.Lead.GetLast()
	switch {
	case len(reply.Entries) == 0 && last > l.end.index && s.end <= l.end.index:
		l.lost(fmt.Sprintf("the store says that it ends at entry %d and holds none after %d", last, l.end.index), reply)
		return false
	case last == l.end.index && !bytes.Equal(reply.Lead.GetChain(), l.end.chain):
		l.lost(fmt.Sprintf("entry %d in the store differs from the one that this node has seen", last), reply)
		return false
	}
	return true
}

// restore takes a snapshot in place of entries that are no longer kept.
func (l *Log) restore(snap *store.Snapshot, reply *store.Reply) bool {
	g, err := registry.ReadSnapshot(snap.Data, l.env.Config.MaxVersion)
	switch {
	case err != nil: // perhaps written by a newer build: no reason to stop the other replicas
		l.fail(fmt.Errorf("the snapshot at entry %d of the store: %w", snap.Index, err))
		return false
	case g.Revision() != snap.Index && !g.JumpedOver(snap.Index): // a new cluster's revisions start from the clock
		l.fail(fmt.Errorf("the snapshot at entry %d of the store is of revision %d: it is damaged", snap.Index, g.Revision()))
		return false
	case snap.Index >= l.floor.index && (g.NextFence() < l.mark.NextFence || uint64(g.NextSession()) < l.mark.NextSession):
		l.lost(fmt.Sprintf("the snapshot at entry %d of the store would issue fencing token %d again; this node has seen up to %d", snap.Index, g.NextFence(), l.mark.NextFence), reply)
		return false
	case !l.matchesFloor(snap.Index, snap.Chain, reply):
		return false
	}
	l.restored, l.staged = g, nil
	l.restoredAt = place{index: snap.Index, term: snap.Term, chain: snap.Chain}
	l.end = l.restoredAt
	return true
}

// matchesFloor compares the entry at the mark with the one that this replica saw there.
func (l *Log) matchesFloor(index uint64, chain []byte, reply *store.Reply) bool {
	if index == l.floor.index && !bytes.Equal(chain, l.floor.chain) {
		l.lost(fmt.Sprintf("entry %d in the store differs from the one that this node has seen", index), reply)
		return false
	}
	return true
}
