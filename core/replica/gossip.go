package replica

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// Gossip is advice. Every replica keeps what its own gossip says about members, so that a
// new registrar knows it at once. Only the registrar acts on it, and only in three ways:
//
//   - It writes into the log what makes a member ineligible, and removes that when gossip
//     says otherwise or the member is heard from.
//   - It notes a suspected member as silent at once instead of a little later. A scope with
//     failover fast then moves on; a lease does not.
//   - It reports leaders that are gone although their lease lives.
//
// A keepalive of a member, or the opening of its session, outweighs what others said about it
// before.
type gossip struct {
	members  map[string]*gossiped
	adviseAt core.Time
	lookedAt core.Time
	// allowed limits how often this registrar may report something against members, in its
	// term.
	allowed core.Allowance
	// strangers limits the same for members without a session.
	strangers core.Allowance
	// latest is the request id of the latest observation or report. The next look waits until that is
	// applied or dropped, so that it does not propose the same again.
	latest string
}

// gossiped is what gossip says of one member.
type gossiped struct {
	health      core.Health
	since       core.Time // when gossip first reported this health
	unsupported bool
	heardAt     core.Time
}

// While gossip says anything against a member, the registrar looks every adviseEvery. It
// writes at most adviceBurst reports against members at once, and four a second more.
const (
	adviseEvery     = 100 * time.Millisecond
	adviceBurst     = 256
	maxObservations = 64 // members in one command
)

func newGossip() gossip {
	return gossip{members: map[string]*gossiped{}, adviseAt: core.Never, lookedAt: core.MinTime}
}

// receiveGossip handles what gossip says about a member.
func (r *Replica) receiveGossip(n *core.GossipNews) {
	if core.CheckMemberID("memberId", n.MemberID) != nil || n.Health > core.HealthLeft {
		return
	}
	had := r.gossip.healthOf(n.MemberID)
	m := r.gossip.update(r.env.Now, n)
	if m != nil && m.health != had && m.silent() {
		r.suspectMember(n.MemberID, 0)
	}
	r.scheduleAdvice()
}

// scheduleAdvice schedules a look at what gossip says.
func (r *Replica) scheduleAdvice() {
	if len(r.gossip.members) > 0 || r.env.Registry.AnyObserved() {
		// One look serves many entries in a row.
		r.gossip.adviseAt = min(r.gossip.adviseAt, max(r.env.Now, r.gossip.lookedAt.Add(adviseEvery/4)))
	}
}

func (p *gossip) healthOf(member string) core.Health {
	if m := p.members[member]; m != nil {
		return m.health
	}
	return core.HealthUnknown
}

// update stores the news. It returns nil if there is nothing to store.
func (p *gossip) update(now core.Time, n *core.GossipNews) *gossiped {
	if n.Health == core.HealthUnknown && !n.Unsupported {
		delete(p.members, n.MemberID)
		return nil
	}
	m := p.members[n.MemberID]
	if m == nil {
		if len(p.members) >= core.MaxGossipMembers {
			p.evict()
		}
		m = &gossiped{since: now}
		p.members[n.MemberID] = m
	}
	if m.health != n.Health {
		m.health, m.since = n.Health, now
	}
	m.unsupported, m.heardAt = n.Unsupported, now
	return m
}

// evict forgets one member: the one with the oldest news, of those with nothing against them
// if there are any.
func (p *gossip) evict() {
	victim := ""
	for _, id := range core.SortedKeys(p.members) {
		if victim == "" || p.members[id].before(p.members[victim]) {
			victim = id
		}
	}
	delete(p.members, victim)
}

func (m *gossiped) silent() bool {
	return m.health == core.HealthSuspect || m.health == core.HealthDead
}

func (m *gossiped) gone() bool { return m.health == core.HealthDead || m.health == core.HealthLeft }

func (m *gossiped) against() bool { return m.unsupported || m.gone() }

func (m *gossiped) before(o *gossiped) bool {
	if m.against() != o.against() {
		return o.against()
	}
	return m.heardAt < o.heardAt
}

// suspectMember has the live sessions of a member noted as silent, unless they are heard
// within a grace.
func (r *Replica) suspectMember(member string, grace time.Duration) {
	if !r.env.TermOpen {
		return
	}
	for _, id := range r.env.Registry.SessionsOf(member) {
		r.keeper.Suspect(r.env.Now, id, grace)
	}
}

// beginAdvice starts a term with what gossip said before. A member that is suspected gets
// the time of one keepalive to be heard.
func (r *Replica) beginAdvice() {
	r.gossip.allowed = core.NewAllowance(r.env.Now, adviceBurst, time.Second/4)
	r.gossip.strangers = core.NewAllowance(r.env.Now, maxObservations, time.Minute)
	r.beginReports()
	for _, id := range core.SortedKeysWhere(r.gossip.members, (*gossiped).silent) {
		for _, s := range r.env.Registry.SessionsOf(id) {
			session, _ := r.env.Registry.Session(s)
			r.keeper.Suspect(r.env.Now, s, core.KeepaliveInterval(session.TTL))
		}
	}
	r.scheduleAdvice()
}

// adviceDeadline is when advise is due.
func (r *Replica) adviceDeadline() core.Time {
	if !r.env.TermOpen {
		return core.Never
	}
	return r.gossip.adviseAt
}

// advise is the registrar's duty to put into the log what gossip says.
func (r *Replica) advise() {
	if r.env.Now < r.adviceDeadline() {
		return
	}
	r.gossip.adviseAt, r.gossip.lookedAt = core.Never, r.env.Now
	if r.requests.queued[r.gossip.latest] {
		r.gossip.adviseAt = r.env.Now.Add(adviseEvery / 4)
		return
	}
	r.observeMembers()
	r.reportGoneLeaders()
}

// observeMembers proposes the differences between gossip and the log.
func (r *Replica) observeMembers() {
	var news []*logpb.Observation
	for _, id := range r.adviseOn() {
		want, have := r.wanted(id), r.env.Registry.Observation(id)
		if want != have || r.env.Registry.LiveSessions(id) > 0 {
			r.gossip.adviseAt = r.env.Now.Add(adviseEvery)
		}
		if want != have && len(news) < maxObservations && (want.Ineligible() == "" || r.mayAdvise(id)) {
			news = append(news, want.Proto())
		}
	}
	if len(news) > 0 {
		r.gossip.latest = r.initiate(&logpb.Command{Kind: &logpb.Command_ObserveMembers{ObserveMembers: &logpb.ObserveMembers{Members: news}}}).RequestId
	}
}

// mayAdvise reports whether the limits allow one more report against a member.
func (r *Replica) mayAdvise(id string) bool {
	known := r.env.Registry.Observation(id).Ineligible() != ""
	switch {
	case !known && len(r.env.Registry.Observed()) >= core.MaxGossipMembers:
		return false
	case r.env.Registry.LiveSessions(id) == 0 && !r.gossip.strangers.Take(r.env.Now):
		return false
	}
	return r.gossip.allowed.Take(r.env.Now)
}

// adviseOn lists the members against which gossip or the log says something.
func (r *Replica) adviseOn() []string {
	ids := core.SortedKeysWhere(r.gossip.members, (*gossiped).against)
	for _, o := range r.env.Registry.Observed() {
		if m := r.gossip.members[o.MemberID]; m == nil || !m.against() {
			ids = append(ids, o.MemberID)
		}
	}
	slices.Sort(ids)
	return ids
}

// wanted is what the log should say about a member. It says dead or left only about a member
// that could be elected: one that has a live session and is not heard from.
func (r *Replica) wanted(id string) registry.Observation {
	o := registry.Observation{MemberID: id, Health: core.HealthAlive}
	m := r.gossip.members[id]
	if m == nil {
		return o
	}
	o.Unsupported = m.unsupported
	live := r.env.Registry.LiveSessions(id) > 0
	if m.gone() && (live && !r.heardSince(id, m.since) || !live && r.env.Registry.Observation(id).Health == m.health) {
		o.Health = m.health
	}
	return o
}

// heardSince reports whether a member was heard after a moment, in any of its sessions.
func (r *Replica) heardSince(member string, since core.Time) bool {
	return slices.ContainsFunc(r.env.Registry.SessionsOf(member), func(id core.SessionID) bool {
		return r.keeper.HeardSince(r.env.Now, id, since)
	})
}
