package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/internal/kernel"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// member is a process that may lead: core's own Member, with a small application that acts on
// resources while it believes that it leads.
type member struct {
	process
	w       *World
	member  string // member id
	ttl     time.Duration
	index   int
	at      endpoint
	core    *lease.Member
	inbox   []memberInput
	conn    *conn
	heardAt int64 // when the replica last answered
	tried   uint  // the set of replicas that it has left since then
	session core.SessionID
	// replaces is the session that the next incarnation knows to be dead.
	replaces        core.SessionID
	closing         bool
	slow            int // faults that slow it
	app             app
	standing        stands
	standsChangedAt int64 // when that changed last
	fullAt          int64 // when it last had as many shards as its capacity allows
	believed        beliefs
	entitled        entitlement
	release         defect // of its next incarnations; empty: none
	tries           tries
	pauses          pauses
	named           string     // see processName
	falsely         core.Claim // what its keepalives claim besides; zero: nothing
}

// memberInput is one input of a member's process.
type memberInput struct {
	message  *core.ReplicaMessage
	attached bool
	act      func(now core.Time) // something that its application does
}

// stands is what a member stands for.
type stands struct {
	shardsOnly bool
	priority   int32
	only       []*logpb.Selector // these instead of all scopes or all shards; nil: not used
}

// selects reports whether the member stands for the scope.
func (s stands) selects(spec *logpb.ScopeSpec) bool {
	return slices.ContainsFunc(s.selectors(), func(sel *logpb.Selector) bool { return transition.Selects(sel, spec) })
}

func (s stands) selectors() []*logpb.Selector {
	switch {
	case s.only != nil:
		return s.only
	case s.shardsOnly:
		return []*logpb.Selector{{Kind: core.KindShard}}
	}
	return []*logpb.Selector{{}}
}

func newMember(w *World, index int, at endpoint, rng *rand.Rand) *member {
	m := &member{w: w, index: index, at: at, member: w.scenario.memberName(index), ttl: w.scenario.ttlOf(index)}
	m.process = w.NewProcess("member-"+strconv.Itoa(index+1), rng, w.newClock(rng))
	m.OnEnd, m.named = m.down, m.host()+"#0"
	if index > 0 && rng.IntN(4) == 0 {
		m.standing = stands{shardsOnly: true}
	}
	if rng.IntN(5) == 0 {
		m.standing.priority = 1
	}
	if w.scenario.AlikeNames {
		m.standing.only = w.scenario.standsOnlyFor(rng)
	}
	if w.scenario.Selective {
		m.standing.only = m.someSelectors()
	}
	if w.scenario.Uniform {
		m.standing = stands{}
	}
	m.app.m = m
	return m
}

// processName names one incarnation of the process.
func (m *member) processName() string { return m.named }

// boot starts the next incarnation.
func (m *member) boot() {
	if m.Up {
		return
	}
	m.inbox, m.core, m.conn, m.session, m.closing = nil, nil, nil, 0, false
	m.StallOneIn, m.entitled = 0, entitlement{}
	m.app.reset()
	m.w.tracef(m.member, "%s starts again", m.Name)
	m.Start(m.run)
	m.reconnect()
	m.app.begin()
	m.w.healthChanged()
}

// campaign creates the core's member.
func (m *member) campaign() {
	var err error
	m.pauses = pauses{config: m.w.memberConfig(m), sentAt: map[string]core.Time{}}
	m.core, err = lease.NewMember(m.pauses.config, m.now())
	for _, sel := range m.standing.selectors() {
		if err == nil {
			err = m.stand(sel)
		}
	}
	if err != nil {
		panic(err) // the scenario is invalid
	}
}

func (m *member) run() {
	m.named = m.host() + "#" + strconv.Itoa(m.Incarnation)
	m.campaign()
	m.replaces = 0
	for !m.done() {
		m.turn()
		m.CountTurn()
		m.Wait(kernel.Block{Until: m.nextTurn(), ForInputs: true})
	}
}

// done reports whether the member has closed its session, so that its process may end.
func (m *member) done() bool { return m.closing && m.core.Closed() }

// deaf reports whether the member never reads what it is asked.
func (m *member) deaf() bool { return m.index < m.w.scenario.Deaf }

// hears returns a message as the member reads it.
func (m *member) hears(in core.ReplicaMessage) core.ReplicaMessage {
	if in.View != nil && m.deaf() {
		v := *in.View
		v.Grants = slices.Clone(v.Grants)
		for i := range v.Grants {
			v.Grants[i].Ask = nil
		}
		in.View = &v
	}
	return in
}

// learnsDrift reports whether the member assumes too little clock drift until its first lease begins.
func (m *member) learnsDrift() bool { return m.w.scenario.Workload.AllOptions && m.index == 1 }

func (m *member) now() core.Time { return m.Clock.At(m.w.Now) }

// turn does what a host does: take the inputs, read the clock, step, and only then send.
func (m *member) turn() {
	m.Port()
	inputs := m.inbox
	m.inbox = nil
	now, promised, acted := m.now(), m.entitled.promised, false
	for i := range inputs {
		m.take(now, &inputs[i])
		acted = acted || inputs[i].act != nil
	}
	if m.inbox == nil {
		m.inbox = inputs[:0]
	}
	m.core.Tick(now)
	out := m.core.TakeOutput()
	m.noteKeepalives(now, out.Messages)
	m.entitled.sent(out.Messages, m.w.Now, now, m.w.scenario.Epsilon.Shrink(m.ttl))
	m.w.checks.causes.requested(out.Messages)
	m.w.checks.checkFailuresSent(m.core, out.Messages)
	m.w.checks.noteRestChanges(out.Messages)
	m.w.checkLease(m, now)
	m.w.checkLeaseEarned(m, now)
	m.w.checkPauses(m, now, &out)
	m.w.checkLosses(m, out.Changes, acted, promised)
	m.w.believed(m)
	for i := range out.Changes {
		m.app.changed(&out.Changes[i])
	}
	m.Port() // the process may stall between reading the clock and sending
	for i := range out.Messages {
		if m.conn != nil {
			out.Messages[i].Command = m.authorized(out.Messages[i].Command)
			m.conn.toReplica(out.Messages[i])
		}
	}
	m.watchConnection()
}

func (m *member) take(now core.Time, in *memberInput) {
	switch {
	case in.message != nil:
		m.w.checkReceived(m, in.message)
		m.w.probeDelivered(in.message)
		m.core.Step(now, *in.message)
		if m.learnsDrift() && in.message.Ack != nil {
			if err := m.core.Widen(now, core.Epsilon(m.w.scenario.Epsilon.Permille())); err != nil {
				panic(err) // the scenario is invalid
			}
		}
	case in.attached:
		m.core.Attached(now)
		clear(m.pauses.sentAt)
		m.pauses.attached = true
	case in.act != nil:
		in.act(now)
	}
}

func (m *member) noteKeepalives(now core.Time, messages []core.MemberMessage) {
	for i := range messages {
		if k := messages[i].Keepalive; k != nil {
			if m.session != k.Session {
				m.session, m.w.checks.owners[k.Session] = k.Session, m
			}
			m.w.checks.sent(k.Session, k.Number, now, m.ttl, m.Clock)
			if m.falsely.Fence != 0 {
				k.Claims = append(k.Claims[:min(len(k.Claims), core.MaxClaims-1)], m.falsely)
			}
			m.w.checks.claimed(m)
		}
	}
}

// watchConnection connects to another replica when this one is silent.
func (m *member) watchConnection() {
	if m.w.Now-m.heardAt > int64(m.patience()) {
		m.reconnect()
	}
}

// patience is how long the member waits for an answer.
func (m *member) patience() time.Duration {
	s := &m.w.scenario
	if len(s.TTLs) == 0 {
		return s.Patience.D()
	}
	return max(time.Duration(float64(s.Patience)*float64(m.ttl)/float64(s.TTL)), core.KeepaliveInterval(m.ttl)+s.roundTrip())
}

func (m *member) nextTurn() int64 {
	soon := m.w.Now + int64(20*time.Microsecond)
	if len(m.inbox) > 0 {
		return soon
	}
	due := m.heardAt + int64(m.patience()) + 1
	if at := m.Clock.When(m.core.Deadline()); at != never {
		due = min(due, at+m.Rand.Int64N(int64(time.Millisecond)))
	}
	return max(soon, due)
}

// reconnect connects to a random replica. Like the SDK, it returns to a silent one only when it has tried all others.
func (m *member) reconnect() {
	if m.conn != nil {
		m.tried |= 1 << m.conn.replica.id
		m.conn.detach()
	}
	running := m.w.running()
	n := len(running)
	i := m.Rand.IntN(n)
	untried := func(r *replica) bool { return m.tried&(1<<r.id) == 0 }
	if !slices.ContainsFunc(running, untried) {
		m.tried = 0
		if m.conn != nil && n > 1 {
			m.tried = 1 << m.conn.replica.id
		}
	}
	for !untried(running[i]) {
		i = (i + 1) % n
	}
	m.heardAt = m.w.Now
	m.w.attach(m, running[i])
}

func (m *member) receive(in memberInput) {
	if !m.Up || len(m.inbox) >= maxInbox {
		return
	}
	m.inbox = append(m.inbox, in)
	m.Arrived()
}

// act makes the application do something in the process's next turn.
func (m *member) act(f func(now core.Time)) { m.receive(memberInput{act: f}) }

// down is called when the process has ended.
func (m *member) down() {
	if m.conn != nil {
		m.conn.end(!m.closing)
	}
	if m.core != nil && m.closing && m.core.Closed() {
		m.w.gossip.left(m)
	}
	m.conn, m.inbox, m.core = nil, nil, nil
	m.w.healthChanged()
	if !m.w.Over {
		m.w.driver.memberEnded(m)
	}
}

// believes returns what the member believes about a scope at this instant. A paused process
// believes, too.
func (m *member) believes(scope string) (core.Token, bool) {
	if !m.Up || m.core == nil {
		return core.Token{}, false
	}
	return m.core.Holds(scope, m.now())
}
