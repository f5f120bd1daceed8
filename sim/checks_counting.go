package sim

import (
	"cmp"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/check"
)

// counting repeats how a registrar must count the silence of each session, for [check.CountedSilenceProperty]. It uses
// the registrar's own clock, so an error of one drift allowance shows without any drift.
type counting struct {
	registry *registry.Registry
	revision uint64
	sessions map[core.SessionID]*countedSession
	heard    map[core.SessionID]core.Time // when the latest keepalive was taken
	evicted  map[uint64]core.Time         // by fence: when the replica applied the request to release the scope at once
	term     ownTerm
}

// ownTerm is a replica's term as registrar.
type ownTerm struct {
	number          uint64 // 0: the replica is not the registrar
	open            bool   // its first entry is applied
	began, openedAt core.Time
	decisions       uint64 // the number of the latest that was written
}

type countedSession struct {
	state           *logpb.Session
	seenAt, notedAt core.Time // when the replica applied its opening or renewal, and its latest unresponsive mark

	// The registrar must count the silence from no earlier than earliest. Unless it has taken a later keepalive, it must
	// count from no later than latest.
	earliest, latest core.Time
	// markedIn and expiredIn are the turns in which it wrote these decisions. A mark lasts until entry markedUntil.
	markedIn, expiredIn, markedUntil uint64
}

func newCounting() counting {
	return counting{sessions: map[core.SessionID]*countedSession{}, heard: map[core.SessionID]core.Time{}, evicted: map[uint64]core.Time{}}
}

// followRegistry dates what the replica has applied since the last call, and reports whether there is anything.
func (m *monitor) followRegistry() bool {
	c, g := &m.counting, m.core.Registry()
	if g == c.registry && g.Revision() == c.revision {
		return false
	}
	restored := g != c.registry
	c.registry, c.revision = g, g.Revision()
	if restored { // after lost writes, a fence may be given again
		clear(c.evicted)
	}
	for _, x := range g.State().Sessions {
		s := c.sessions[core.SessionID(x.Id)]
		if s == nil || s.state.Renewals != x.Renewals { // a renewal in the log counts like an opening
			s = &countedSession{seenAt: m.now, earliest: m.now, latest: m.now}
			c.sessions[core.SessionID(x.Id)] = s
		}
		if restored || !s.state.GetNoted() || s.state.NotedAgeNs != x.NotedAgeNs {
			s.notedAt = m.now
		}
		s.state = x
		for _, claim := range g.Insisted(core.SessionID(x.Id)) {
			c.evicted[claim.Fence] = cmp.Or(c.evicted[claim.Fence], m.now)
		}
	}
	if !c.term.open {
		status := m.core.Status()
		m.followTerm(&status)
	}
	return true
}

// followTerm notices that the replica's own term has begun, opened or ended.
func (m *monitor) followTerm(s *corereplica.Status) {
	t := &m.counting.term
	if !s.IsRegistrar {
		*t = ownTerm{}
		return
	}
	if t.number != s.RaftTerm {
		*t = ownTerm{number: s.RaftTerm, began: m.began}
		m.checkCountsFrom(s)
	}
	if s.TermOpen && !t.open {
		t.open, t.openedAt = true, m.now
		m.checkOpened(s)
		for _, x := range m.counting.registry.State().Sessions {
			m.inherit(core.SessionID(x.Id), s.LeasesCountFrom)
		}
	}
}

// checkOpened checks that the registrar has applied an entry of the term that it calls open.
func (m *monitor) checkOpened(s *corereplica.Status) {
	e := m.disk.entry(s.Applied)
	if e != nil && e.GetTerm() != s.RaftTerm || m.config.Store && s.Applied < m.sightings.campaign.first {
		m.broke(check.ConfirmedRenewalProperty, "opens term %d at entry %d, which belongs to an earlier term", s.RaftTerm, s.Applied)
	}
}

// inherit sets from when a new registrar counts a session's silence: from its unresponsive mark, or else from the last
// moment at which a former registrar can have renewed it, but from at most half a TTL ago.
func (m *monitor) inherit(id core.SessionID, former core.Time) {
	c := &m.counting
	s := c.sessions[id]
	from := max(former, m.now.Add(-time.Duration(s.state.TtlNs/2)))
	if s.state.Noted {
		from = s.notedAt.Add(-time.Duration(s.state.NotedAgeNs))
	} else if s.state.Renewals > 0 { // the holder of a Kubernetes Lease renews without a check
		from = m.now
	}
	*s = countedSession{state: s.state, seenAt: s.seenAt, notedAt: s.notedAt, earliest: from, latest: from}
	if s.seenAt == m.now { // its opening may follow the term's first entry
		s.latest = m.now
	}
	// A new registrar also receives the keepalives that it could not forward just before.
	if at, heard := c.heard[id]; heard && at >= c.term.began.Add(-core.MaxKeepaliveWait) {
		s.earliest, s.latest = min(from, c.term.began), m.now
	}
}

// checkWritten checks the decisions in an entry that the replica writes. It has made them no earlier than after.
func (m *monitor) checkWritten(index, term uint64, data []byte, after core.Time) {
	t := &m.counting.term
	if !t.open || term != t.number {
		return
	}
	entry := &logpb.Entry{}
	if proto.Unmarshal(data, entry) != nil {
		return // the replica reports it when it applies the entry
	}
	for _, c := range entry.Commands {
		if k := c.GetKeeper(); k.GetTerm() == term && k.Number > t.decisions {
			t.decisions = k.Number
			m.checkCounted(k, index, after)
		}
	}
}

func (m *monitor) checkCounted(k *logpb.KeeperDecision, index uint64, after core.Time) {
	id := core.SessionID(k.Session)
	s := m.counting.sessions[id]
	if s == nil || k.Renewals < s.state.Renewals { // a renewal has overtaken the decision
		return
	}
	most, least := m.now.Sub(s.earliest), after.Sub(s.latest)
	if at, heard := m.counting.heard[id]; heard && at > s.latest && at >= m.counting.term.began {
		least = after.Sub(at)
	}
	switch ttl, age := time.Duration(s.state.TtlNs), time.Duration(k.AgeNs); k.Kind {
	case logpb.KeeperDecision_KIND_EXPIRE:
		s.expiredIn = m.turn
		if wait := ttl + ttl*time.Duration(m.config.Epsilon.Permille())/1000; most < wait {
			m.broke(check.CountedSilenceProperty, "expires session %d after at most %v of silence, but must wait for %v", id, most, wait)
		}
	case logpb.KeeperDecision_KIND_NOTE:
		s.markedIn, s.markedUntil = m.turn, math.MaxUint64
		if age > most || age < least {
			m.broke(check.CountedSilenceProperty, "records %v of silence for session %d, but must count %v to %v", age, id, max(least, 0), most)
		}
	case logpb.KeeperDecision_KIND_CANCEL:
		s.markedUntil = min(s.markedUntil, index)
	}
}
