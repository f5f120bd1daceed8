package sim

import (
	"cmp"
	"encoding/binary"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	corereplica "github.com/omnirelay/leadership/core/replica"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
)

// votes holds what a Raft replica knows about the checks of former registrars, for [check.CountedSilenceProperty].
type votes struct {
	// The replica last helped to confirm a registrar no earlier than confirmed. It last heard a registrar, or was one, no
	// later than contact. Both begin at its start, because an earlier process may have helped until then.
	confirmed, contact core.Time
	contactTurn        uint64

	// stated holds when each node that voted for the replica in term has last confirmed a registrar, by its own account.
	// Copies of one vote arrive at different times, so latest is the latest such time in any copy, or its own contact.
	term   uint64
	stated map[core.NodeID]core.Time
	latest core.Time
}

func newVotes(now core.Time) votes {
	return votes{confirmed: now, contact: now, stated: map[core.NodeID]core.Time{}}
}

func isFromRegistrar(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgSnap
}

func isVote(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgVoteResp && !m.GetReject() }

// statedSilence returns for how long a voter says that it has not confirmed any registrar.
func statedSilence(vote *raftpb.Message) time.Duration {
	if len(vote.GetContext()) != 8 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(vote.GetContext()))
}

func (m *monitor) tookVoteOrHeartbeat(from core.NodeID, got *raftpb.Message) {
	v := &m.votes
	if isFromRegistrar(got) {
		v.contactTurn = m.turn
	}
	if !isVote(got) || got.GetTerm() < v.term {
		return
	}
	if got.GetTerm() > v.term {
		v.term, v.latest = got.GetTerm(), core.MinTime
		clear(v.stated)
	}
	at := m.now.Add(-min(statedSilence(got), core.MaxTTL))
	if _, known := v.stated[from]; !known {
		v.stated[from] = at
	}
	v.latest = max(v.latest, at, v.contact)
	if v.contactTurn == m.turn || m.status.IsRegistrar {
		v.latest = m.now
	}
}

// checkVote checks that a vote says truthfully when its sender last confirmed a registrar.
func (m *monitor) checkVote(sent *raftpb.Message) {
	switch v := &m.votes; {
	case isFromRegistrar(sent):
		v.contact, v.contactTurn = m.now, m.turn
	case sent.GetType() == raftpb.MsgHeartbeatResp:
		v.confirmed = max(v.confirmed, m.began)
	case isVote(sent):
		if said, least, most := statedSilence(sent), m.now.Sub(v.contact), m.now.Sub(v.confirmed); said < least || said > most {
			m.broke(check.CountedSilenceProperty, "says with its vote that it last confirmed a registrar %v ago, but that was %v to %v ago",
				said, least, most)
		}
	}
}

// checkCountsFrom checks the time from which a new registrar counts leases.
func (m *monitor) checkCountsFrom(s *corereplica.Status) {
	from := s.LeasesCountFrom
	if m.config.Store {
		m.checkCountsFromWrite(s.RaftTerm, from)
		return
	}
	v, set := &m.votes, bitOf(m.id)
	for id, at := range v.stated {
		if v.term == s.RaftTerm && at <= from {
			set |= bitOf(id)
		}
	}
	if from < v.confirmed || !m.isQuorum(set) {
		m.broke(check.CountedSilenceProperty, "counts leases in term %d from %v ago, but it or one of its voters confirmed a registrar later",
			s.RaftTerm, m.now.Sub(from))
	}
	if from > v.latest && !m.isQuorum(bitOf(m.id)) {
		m.broke(check.CountedSilenceProperty, "counts leases in term %d from %v after it or any of its voters last heard a registrar",
			s.RaftTerm, from.Sub(v.latest))
	}
}

// storeWatch says since when a replica has watched the lead record without a break.
type storeWatch struct {
	server           string
	since, fetchedAt core.Time
	unbroken         bool // the latest fetch continued the watch, or began a new one
	unsure           bool // the replica has seen several servers or logs, and may have ignored any reply
}

func (m *monitor) noteWatched(c *pendingCall, reply *corestore.Reply) {
	w, own := &m.sightings.watch, &m.sightings.campaign
	if reply.Status != corestore.Failed {
		w.server = cmp.Or(w.server, reply.Identity)
		lead := reply.Lead
		w.unsure = w.unsure || w.server != reply.Identity || lead.GetGeneration() > 0 || lead != nil && lead.Identity != w.server
	}
	if c.Fetch == nil {
		return
	}
	if !w.unbroken || m.now.Sub(w.fetchedAt) > m.config.ElectionTimeout {
		w.since = m.now
	}
	leads := m.status.IsRegistrar || own.won && own.wonAt == m.now // a registrar ignores its fetches
	w.fetchedAt, w.unbroken = m.now, reply.Status == corestore.OK && !leads
}

// checkCountsFromWrite checks that a registrar over a store counts from the end of its predecessor's last confirm window,
// or from its own takeover if it cannot be sure that it saw the last write.
func (m *monitor) checkCountsFromWrite(term uint64, from core.Time) {
	c := &m.sightings.campaign
	if c.term != term || !c.won {
		m.broke(check.ConfirmedRenewalProperty, "acts as the registrar of term %d, which this process has not won in the store", term)
		return
	}
	earliest, drift := c.wonAt, m.config.Epsilon.Permille()
	for _, s := range c.replaces {
		if s.lead.ConfirmWindowNs <= 0 || s.lead.Beat != c.beat {
			continue
		}
		window := time.Duration(s.lead.ConfirmWindowNs * (1000 + drift) / (1000 - drift))
		earliest = min(earliest, s.at.Add(window))
		late := from.Sub(max(s.at, c.watch.since).Add(window))
		if late > time.Microsecond && c.watch.unbroken && !c.watch.unsure {
			m.broke(check.CountedSilenceProperty, "counts leases in term %d from %v after its predecessor's last confirm window", term, late)
		}
	}
	if from < earliest {
		m.broke(check.CountedSilenceProperty, "counts leases in term %d from %v before its predecessor's last check can have begun",
			term, earliest.Sub(from))
	}
}
