package sim

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

// renewals holds what a replica's acknowledgements must rest on, for [check.ConfirmedRenewalProperty].
type renewals struct {
	taken   map[core.Ack]receipt // keepalives, until they are acknowledged
	relayed map[core.Ack]bool    // acknowledgements of another replica that the turn has taken

	// checks holds the turn in which each check of term was first sent, by the context of its heartbeats.
	term   uint64
	checks map[string]uint64
	// confirmed holds, for each voter, the turn that began the latest check which it has answered. The store is voter 0.
	confirmed map[core.NodeID]uint64
}

// receipt is when a replica first took a keepalive.
type receipt struct {
	turn uint64
	at   core.Time
}

func newRenewals() renewals {
	return renewals{
		taken: map[core.Ack]receipt{}, relayed: map[core.Ack]bool{}, checks: map[string]uint64{}, confirmed: map[core.NodeID]uint64{},
	}
}

func (m *monitor) tookKeepalive(k *core.Keepalive) {
	if key := (core.Ack{Session: k.Session, Number: k.Number}); m.renewals.taken[key].turn == 0 {
		m.renewals.taken[key] = receipt{m.turn, m.now}
	}
	m.counting.heard[k.Session] = m.now
}

func (n *renewals) sentRaft(sent *raftpb.Message, turn uint64) {
	if sent.GetType() != raftpb.MsgHeartbeat || len(sent.GetContext()) == 0 {
		return
	}
	if n.term != sent.GetTerm() {
		n.term = sent.GetTerm()
		clear(n.checks)
	}
	if n.checks[string(sent.GetContext())] == 0 {
		n.checks[string(sent.GetContext())] = turn
	}
}

func (n *renewals) tookRaft(from core.NodeID, got *raftpb.Message) {
	if got.GetType() == raftpb.MsgHeartbeatResp && got.GetTerm() == n.term {
		n.confirm(from, n.checks[string(got.GetContext())])
	}
}

func (n *renewals) confirm(by core.NodeID, turn uint64) { n.confirmed[by] = max(n.confirmed[by], turn) }

// confirmedSince reports whether a majority, or the store, has answered a check that began in a turn or later.
func (m *monitor) confirmedSince(turn uint64) bool {
	if m.config.Store {
		return m.renewals.confirmed[0] >= turn
	}
	set := bitOf(m.id)
	for id, began := range m.renewals.confirmed {
		if began >= turn {
			set |= bitOf(id)
		}
	}
	return m.isQuorum(set)
}

// checkRenewed checks the three conditions under which a registrar may acknowledge a keepalive.
func (m *monitor) checkRenewed(a *core.Ack) {
	got := m.renewals.taken[*a]
	if m.renewals.relayed[*a] {
		return
	}
	delete(m.renewals.taken, *a)
	s, early := m.counting.sessions[a.Session], ""
	if _, live := m.counting.registry.Session(a.Session); !live { // it may have ended since the registrar decided
		s = &countedSession{}
	}
	switch {
	case got.turn == 0:
		early = "which it has not received, or has acknowledged already"
	case !m.counting.term.open:
		early = "before it has applied the first entry of its term"
	case !m.confirmedSince(got.turn):
		early = "although no valid check that began after its arrival has confirmed the term"
	case s.expiredIn != 0 && s.expiredIn < m.turn:
		early = "after it has proposed the session's expiry"
	case s.markedIn < m.turn && (s.state.GetNoted() || m.counting.revision < s.markedUntil):
		early = "although the session is marked unresponsive, or the registrar has proposed that"
	case slices.ContainsFunc(m.counting.registry.Insisted(a.Session), func(c core.Claim) bool { return m.counting.evicted[c.Fence] < got.at }):
		early = "although it arrived after an eviction that the member has not answered"
	default:
		s.earliest = max(s.earliest, got.at)
		m.votes.confirmed = max(m.votes.confirmed, got.at)
		return
	}
	m.broke(check.ConfirmedRenewalProperty, "acknowledges keepalive %d of session %d, %s", a.Number, a.Session, early)
}

// checkLeaseEarned checks, after a member's step, that its lease ends no later than its acknowledged keepalives allow.
func (w *World) checkLeaseEarned(m *member, now core.Time) {
	p, until := m.entitled.promised, m.core.Until(now)
	if until > now && (p.session != m.core.Session() || until > p.until) {
		w.checks.failf(check.ConfirmedRenewalProperty, "", "the lease of %s lasts for another %v, which no acknowledged keepalive allows",
			m.processName(), until.Sub(now))
	}
}
