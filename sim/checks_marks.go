package sim

import (
	"bytes"
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
)

// sightings holds what one incarnation of a replica has asked the external store and learned from it, mainly for
// [check.HighWaterMarkProperty].
type sightings struct {
	calls     map[uint64]pendingCall
	failed    []failedCall
	newest    map[string]sighting // by server
	trustedTo uint64              // the newest entry on any server that the replica could trust at the time

	// The latest append: its id, and when it was first sent.
	appendID []byte
	appendAt core.Time
	// wroteAt is when the latest write began that is known to have succeeded. window is the published confirm window.
	wroteAt  core.Time
	window   time.Duration
	provenAt core.Time // when the latest reply was taken that named the replica's own term
	campaign storeCampaign
	watch    storeWatch
}

// sighting is a lead record, and when the replica first saw it.
type sighting struct {
	lead *corestore.Lead
	at   core.Time
}

type pendingCall struct {
	*corestore.Call
	turn     uint64
	at       core.Time
	mark     *corestore.Mark // on the disk at that time
	inWindow bool            // it began within the confirm window
}

// storeCampaign is a replica's latest attempt to take the log over.
type storeCampaign struct {
	term, first uint64     // first is the index of the term's first entry
	replaces    []sighting // the lead record that it replaces, as each server showed it
	watch       storeWatch // at that time
	won         bool
	wonAt       core.Time
	beat        uint64 // that the takeover found
}

func newSightings() sightings {
	return sightings{calls: map[uint64]pendingCall{}, newest: map[string]sighting{}, wroteAt: core.MinTime}
}

func compareLeads(a, b *corestore.Lead) int {
	return cmp.Or(cmp.Compare(a.GetTerm(), b.GetTerm()), cmp.Compare(a.GetLast(), b.GetLast()), cmp.Compare(a.GetBeat(), b.GetBeat()))
}

// distrusts reports whether a replica with this mark must ignore a server: the log was accepted there in an earlier round
// than the replica's latest attestation, or in the same round, in which the replica attested another server.
func distrusts(mark *corestore.Mark, reply *corestore.Reply) bool {
	l := reply.Lead
	if mark.GetIdentity() == "" || l.GetIdentity() != reply.Identity || l.Generation != mark.Generation {
		return false
	}
	return l.Round < mark.Round || l.Round == mark.Round && mark.Identity != reply.Identity
}

func (m *monitor) tookReply(reply *corestore.Reply) {
	s, lead := &m.sightings, reply.Lead
	c, known := s.calls[reply.ID]
	delete(s.calls, reply.ID)
	if known && c.Checkpoint != nil {
		m.compaction.endedAt = m.w.Now
	}
	if known {
		m.noteWatched(&c, reply)
	}
	if known && reply.Status == corestore.Failed && c.Fetch == nil {
		s.failed = append(s.failed, failedCall{c, m.now})
	}
	if !known || reply.Status != corestore.OK && reply.Status != corestore.Refused {
		return
	}
	m.noteDoubt(&c, reply)
	if lead == nil || distrusts(m.disk.mark, reply) {
		return
	}
	s.trustedTo = max(s.trustedTo, lead.Last)
	if compareLeads(lead, s.newest[reply.Identity].lead) > 0 {
		s.newest[reply.Identity] = sighting{lead, m.now}
	}
	if lead.Identity == reply.Identity { // a server on which the log was not accepted proves nothing
		m.tookProof(&c, lead)
	}
}

// tookProof notes what a lead record proves about the replica's own writes and checks.
func (m *monitor) tookProof(c *pendingCall, lead *corestore.Lead) {
	s := &m.sightings
	if bytes.Equal(lead.AppendId, s.appendID) {
		s.wroteAt = max(s.wroteAt, s.appendAt)
		if own := &s.campaign; own.term == lead.Term && !own.won {
			own.won, own.wonAt, own.beat = true, m.now, lead.Beat
		}
	}
	if lead.Term != s.campaign.term || !s.campaign.won {
		return
	}
	s.provenAt = m.now
	if c.Confirm == nil || c.Confirm.Term != lead.Term {
		return
	}
	if c.Confirm.Beat {
		s.wroteAt = max(s.wroteAt, c.at)
	}
	if c.Confirm.Beat || c.inWindow {
		m.renewals.confirm(0, c.turn)
	}
}

func (m *monitor) checkStoreCall(c *corestore.Call) {
	s := &m.sightings
	s.calls[c.ID] = pendingCall{c, m.turn, m.now, m.disk.mark, s.window == 0 || m.now <= s.wroteAt.Add(s.window)}
	switch {
	case c.Append != nil && !bytes.Equal(c.Append.Lead.AppendId, s.appendID):
		m.checkNewAppend(c.Append)
	case c.Attest != nil:
		m.checkAttests(c.Attest.Identity)
	}
}

func (m *monitor) checkNewAppend(a *corestore.Append) {
	s := &m.sightings
	s.appendID, s.appendAt, s.window = a.Lead.AppendId, m.now, time.Duration(a.Lead.ConfirmWindowNs)
	if a.Lead.Term == a.Guard.Term {
		if s.campaign.term != a.Lead.Term || !s.campaign.won {
			m.broke(check.StoreRulesProperty, "appends in term %d, which this process has not won", a.Lead.Term)
		}
		for _, e := range a.Entries {
			m.checkWritten(e.Index, e.Term, e.Data, m.counting.term.openedAt)
		}
		return
	}
	if a.Adopt && setOf(a.Voters) != setOf(m.config.Voters) {
		m.broke(check.HighWaterMarkProperty, "adopts %s if the voters %v have attested it, which are not all", a.Lead.Identity, a.Voters)
	}
	if a.Lead.Holder == 0 { // it gives the log up
		return
	}
	s.campaign = storeCampaign{term: a.Lead.Term, first: a.Guard.Last + 1, watch: s.watch}
	for _, seen := range s.newest {
		if !a.Adopt && corestore.PositionOf(seen.lead) == a.Guard {
			s.campaign.replaces = append(s.campaign.replaces, seen)
		}
	}
}

// checkAttests checks that a replica attests only a server on which it has found its high-water mark.
func (m *monitor) checkAttests(server string) {
	mark, lead := m.disk.mark, m.sightings.newest[server].lead
	if !mark.GetWitness() && m.core.Registry().AnnouncedVersion(m.id) != 0 {
		m.broke(check.HighWaterMarkProperty, "attests %s, although it has served this log and lost its high-water mark", server)
	}
	if lead.GetGeneration() <= mark.GetGeneration() && m.w.store.lacks(lead.GetLast(), lead.GetChain(), mark) {
		m.broke(check.HighWaterMarkProperty, "attests %s, whose log does not hold entry %d as the replica saw it", server, mark.GetIndex())
	}
}

// checkMark checks a new high-water mark against the one on the disk.
func (m *monitor) checkMark(mark *corestore.Mark) {
	had := m.disk.mark
	if mark.Index > max(had.GetIndex(), m.sightings.trustedTo) {
		m.broke(check.HighWaterMarkProperty, "accepts entry %d, which only a server that it must distrust has shown", mark.Index)
	}
	if had == nil || had.Generation != mark.Generation {
		return
	}
	if had.Identity != "" && had.Identity != mark.Identity && mark.Round <= had.Round {
		m.broke(check.HighWaterMarkProperty, "accepts %s in round %d, after %s in round %d", mark.Identity, mark.Round, had.Identity, had.Round)
	}
	if m.w.store.lacks(mark.Index, mark.Chain, had) {
		m.broke(check.HighWaterMarkProperty, "moves its mark to entry %d of a log that lacks entry %d as it saw it", mark.Index, had.Index)
	}
}
