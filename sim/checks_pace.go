package sim

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/sim/check"
)

// pacing holds the promises of fast heartbeats that a replica has made and heard, for [check.KeptPaceProperty].
type pacing struct {
	promisedIn uint64 // the term in which its latest heartbeat made a promise; 0: it made none
	promisedBy core.Time
	promised   time.Duration

	// The first registrar that it has followed. After a change of registrar, it may have reasons to wait longer.
	term, highest uint64
	heardAt       core.Time
	hurried       bool          // the latest message made a promise
	longest       time.Duration // of the promises, and of the silences that followed them

	open openPromise

	// cutFrom is the registrar of the term cutIn, whose link has broken and which has sent nothing since; 0: there is none.
	cutFrom core.NodeID
	cutIn   uint64
	cutAt   core.Time // the latest break of any link
	// breaks holds, for each link, the first and the latest of its breaks that followed each other within an election timeout.
	breaks map[core.NodeID][2]core.Time
}

// openPromise is a registrar's promise after which nothing else has come from that node.
type openPromise struct {
	from      core.NodeID // 0: there is none
	term      uint64
	beat      time.Duration
	at        core.Time
	contested bool // another follower has campaigned since
}

// checkPromise checks the interval that a heartbeat promises.
func (m *monitor) checkPromise(sent *log.Message) {
	p, beat := &m.pacing, sent.Pace.Heartbeat
	if sent.Raft.GetType() != raftpb.MsgHeartbeat {
		return
	}
	// A heartbeat promises nothing if its sender was deposed in the same turn.
	next := cmp.Or(beat, m.config.HeartbeatInterval)
	if p.promisedIn == sent.Raft.GetTerm() && next > p.promised*5/4 && m.w.scenario.Spares == 0 && m.core.Status().IsRegistrar {
		m.broke(check.KeptPaceProperty, "slows its heartbeats from %v to %v at once, so a follower that misses this one campaigns", p.promised, next)
	}
	p.promisedIn = 0
	if beat == 0 {
		return
	}
	p.promisedIn, p.promisedBy, p.promised = sent.Raft.GetTerm(), m.now.Add(beat), beat
	if floor := cmp.Or(m.config.MinHeartbeatInterval, m.config.HeartbeatInterval); beat < floor {
		m.broke(check.KeptPaceProperty, "promises a heartbeat every %v, but its floor is %v", beat, floor)
	}
}

func (m *monitor) tookPromise(got *log.Message) {
	p := &m.pacing
	if !isFromRegistrar(got.Raft) || got.Raft.GetTerm() < p.term { // the promise of a deposed registrar binds nobody
		return
	}
	if p.term == 0 {
		p.term, p.heardAt = got.Raft.GetTerm(), m.now
	}
	p.highest, p.longest = max(p.highest, got.Raft.GetTerm()), max(p.longest, got.Pace.Heartbeat)
	if p.hurried {
		p.longest = max(p.longest, m.now.Sub(p.heardAt))
	}
	p.heardAt, p.hurried = m.now, got.Pace.Heartbeat > 0
}

// trackOpenPromise must be called for every message of raft or of the founding protocol.
func (m *monitor) trackOpenPromise(got *log.Message) {
	if got.From == m.pacing.cutFrom {
		m.pacing.cutFrom = 0
	}
	switch o, term := &m.pacing.open, got.Raft.GetTerm(); {
	case m.status.IsRegistrar, m.status.Recovering: // one restarts its timer when it steps down, and the other must not vote
		*o = openPromise{}
	case isFromRegistrar(got.Raft) && got.Pace.Heartbeat > 0 && term >= o.term:
		*o = openPromise{from: got.From, term: term, beat: got.Pace.Heartbeat, at: m.now}
	case got.From == o.from:
		*o = openPromise{}
	case got.Raft.GetType() == raftpb.MsgPreVote && term == o.term+1 && o.from != 0 && !m.startup.awaits(got.From):
		o.contested = true
	}
}

// checkFreeToVote checks that a follower's backoff does not delay the campaign of another follower.
func (m *monitor) checkFreeToVote() {
	o, s := &m.pacing.open, &m.status
	if silent := m.began.Sub(o.at); o.contested && s.Ready && s.RaftTerm == o.term && silent > 3*o.beat {
		m.broke(check.KeptPaceProperty, "withholds its vote after %v of silence, although heartbeats were promised every %v", silent, o.beat)
	}
}

// tookBrokenLink notes that a voter must give up its registrar at once. It may ignore a link that has kept breaking for an
// election timeout.
func (m *monitor) tookBrokenLink(to core.NodeID) {
	p, s := &m.pacing, &m.status
	if p.breaks == nil {
		p.breaks = map[core.NodeID][2]core.Time{}
	}
	series, known := p.breaks[to]
	if !known || m.now.Sub(series[1]) > m.config.ElectionTimeout {
		series[0] = m.now
	}
	p.breaks[to] = [2]core.Time{series[0], m.now}
	if to == s.Registrar && !s.Recovering && !m.config.Store && m.w.scenario.Spares == 0 && m.now.Sub(series[0]) < m.config.ElectionTimeout {
		p.cutFrom, p.cutIn = to, s.RaftTerm
	}
	p.cutAt = m.now
}

// noteSlowTurn lets a replica with slow writes keep its configured timing.
func (m *monitor) noteSlowTurn() {
	if m.now.Sub(m.began) > m.config.ElectionTimeout/4 {
		m.pacing.longest = m.config.HeartbeatInterval
	}
}

// checkPace checks, after a turn, that a registrar has kept its promise, and that a follower has not outwaited one.
func (m *monitor) checkPace() {
	p, s := &m.pacing, &m.status
	m.checkHeartbeatSent(m.began)
	m.checkFreeToVote()
	if since := m.began.Sub(p.cutAt); p.cutFrom != 0 && s.Ready && s.RaftTerm == p.cutIn && since > m.config.ElectionTimeout/60 {
		m.broke(check.KeptPaceProperty, "still follows a registrar %v after the link to it broke", since)
	}
	if !p.hurried || p.highest != p.term || s.RaftTerm != p.term || s.TermsLed > 0 || p.longest >= m.config.HeartbeatInterval {
		return
	}
	if silent := m.began.Sub(p.heardAt); s.Ready && silent > 3*p.longest {
		m.broke(check.KeptPaceProperty, "still follows a registrar after %v of silence, although heartbeats came every %v", silent, p.longest)
	}
}

func (m *monitor) checkHeartbeatSent(now core.Time) {
	p := &m.pacing
	if p.promisedIn == 0 || now <= p.promisedBy {
		return
	}
	if s := m.core.Status(); s.IsRegistrar && s.RaftTerm == p.promisedIn && len(s.Nodes) > 1 && m.w.scenario.Spares == 0 {
		m.broke(check.KeptPaceProperty, "has not sent the heartbeat that it promised for %v ago", now.Sub(p.promisedBy))
	}
}

// renewDuringWrite is a turn of its own for the checks of acknowledgements, within the turn that writes.
func (m *monitor) renewDuringWrite() {
	began := m.began
	m.drive.Renew(func(wanted func(*log.Input) bool) []log.Input {
		if m.votes.contactTurn == m.turn {
			m.votes.contactTurn++
		}
		m.turn++
		m.began, m.inputs = core.Never, m.takeOnly(wanted)
		return m.inputs
	})
	if len(m.inputs) > 0 {
		m.w.probe("renewal during a write")
	}
	m.checkHeartbeatSent(m.began)
	m.began = began
}
