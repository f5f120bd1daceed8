package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// checks passes what happens in the world to the checkers.
type checks struct {
	w      *World
	stopAt []check.Property

	violations []check.Violation // the first of each property

	chronicle *check.Chronicle
	reference reference
	heardAt   map[core.SessionID]int64 // when a keepalive last reached a replica
	suspected map[uint64]int64         // by fence: when its leadership ended on suspicion

	exclusive     *check.ExclusiveLease  // nil when clocks may break their promise
	holder        *check.HolderIsLeader  // likewise
	resurrection  *check.NoResurrection  // likewise
	bounded       *check.BoundedExpiry   // likewise
	sla           *check.ElectionSLA     // likewise
	stable        *check.StableRegistrar // likewise
	fences        *check.FenceMonotonic
	noStaleEffect *check.NoStaleEffect
	agreement     *check.Agreement
	durable       *check.Durable
	exactlyOnce   *check.ExactlyOnce
	liveOnly      *check.LiveSessionOnly
	eligible      *check.EligibleOnly
	kept          *check.KeptSession        // nil as bounded is, and without gossip
	splitBrain    *check.SplitBrainReported // likewise
	linearizable  *check.Linearizable
	orderly       *check.OrderlyNodes
	rule          *check.ElectionRule
	handOver      *check.OrderlyHandOver
	lost          *check.LostForGood
}

// expirySlack is what BoundedExpiry allows for network delay and commit in one term. Over an
// external store a call may have been lost just before the healthy term began; it is repeated
// only after its timeout.
func (w *World) expirySlack() time.Duration {
	slack := 500*time.Millisecond + 5*w.scenario.Far.D()
	if w.store != nil {
		slack += w.scenario.electionTimeout()
	}
	return slack
}

// orderTimeout bounds the search for an order of one scope's history, in real time. A run has
// some hundred operations on a scope; their search takes milliseconds.
const orderTimeout = 20 * time.Second

func newChecks(w *World, stopAt []check.Property) *checks {
	c := &checks{w: w, stopAt: stopAt, chronicle: check.NewChronicle(), reference: newReference(), heardAt: map[core.SessionID]int64{},
		suspected: map[uint64]int64{}}
	report := check.Report(c.violated)
	c.fences = check.NewFenceMonotonic(report)
	c.noStaleEffect = check.NewNoStaleEffect(report)
	c.agreement = check.NewAgreement(report, c.chronicle)
	c.durable = check.NewDurable(report, c.chronicle)
	c.exactlyOnce = check.NewExactlyOnce(report)
	c.liveOnly = check.NewLiveSessionOnly(report)
	c.eligible = check.NewEligibleOnly(report)
	c.linearizable = check.NewLinearizable(report, orderTimeout)
	c.orderly = check.NewOrderlyNodes(report)
	c.rule = check.NewElectionRule(report)
	c.handOver = check.NewOrderlyHandOver(report)
	c.lost = check.NewLostForGood(report)
	if !w.scenario.Clocks.Beyond {
		c.exclusive = check.NewExclusiveLease(report)
		c.holder = check.NewHolderIsLeader(report)
		c.resurrection = check.NewNoResurrection(report)
	}
	if !w.scenario.Clocks.Beyond && !w.scenario.SafetyOnly {
		c.bounded = check.NewBoundedExpiry(report, w.scenario.Epsilon, w.expirySlack())
		c.stable = check.NewStableRegistrar(report)
		c.sla = check.NewElectionSLA(report)
		if w.scenario.Gossip.Every > 0 {
			c.kept = check.NewKeptSession(report)
			c.splitBrain = check.NewSplitBrainReported(report, reportWithin)
		}
	}
	return c
}

// violated keeps the first violation of each property, and ends the run if it is one of
// stopAt.
func (c *checks) violated(v check.Violation) {
	for i := range c.violations {
		if c.violations[i].Property == v.Property {
			return
		}
	}
	c.violations = append(c.violations, v)
	if len(c.stopAt) == 0 || slices.Contains(c.stopAt, v.Property) {
		c.w.over = true
	}
}

// reference is the registry at the highest revision that any replica has applied.
type reference struct {
	revision uint64
	leaders  map[string]core.Token
	names    []string // of the declared scopes, sorted
	scopes   map[string]*declared
	sessions map[core.SessionID]bool
	ttls     map[core.SessionID]time.Duration // also of sessions that ended
	cordoned map[string]bool
	// barred are the members that may not be elected. unsupported are those of them that stay
	// barred until gossip says otherwise, even if they are heard.
	barred, unsupported map[string]bool

	takenTo  uint64 // the revision up to which removals of nodes were checked
	version  uint32
	statuses []registry.SessionStatus
	stands   map[core.SessionID]*sessionStands
	asked    map[string]asked    // by scope
	intents  map[uint64]intent   // by fence
	led      map[leadership]bool // all there ever were
	fence    uint64              // the highest of any leader
}

// declared is a scope that the registry knows.
type declared struct {
	spec     *logpb.ScopeSpec
	since    int64 // true time at which it was first seen
	retiring bool
	rests    []uint64
}

func newReference() reference {
	return reference{leaders: map[string]core.Token{}, scopes: map[string]*declared{}, sessions: map[core.SessionID]bool{}, ttls: map[core.SessionID]time.Duration{}, cordoned: map[string]bool{},
		barred: map[string]bool{}, unsupported: map[string]bool{}, stands: map[core.SessionID]*sessionStands{}, asked: map[string]asked{}, led: map[leadership]bool{}}
}

// observe compares what a replica has applied since the last call with the other replicas.
func (w *World) observe(r *replica) {
	if r.core == nil {
		return
	}
	g := r.core.Registry()
	revision := g.Revision()
	if revision == r.observed || w.lost(revision) {
		return
	}
	// After a jump the revision is far above the index.
	for i := max(r.observed+1, w.relocatedAt); i <= min(revision, r.core.Status().Applied); i++ {
		if e := r.entry(i); e != nil {
			w.checks.agreement.Applied(w.now, r.id, e)
		}
	}
	hash := g.Hash()
	w.digest.bytes(hash[:])
	w.checks.agreement.State(w.now, r.id, revision, hash)
	tokens, sessions := g.Tokens(), g.Sessions()
	if revision > w.checks.reference.revision {
		w.advance(r, g, tokens, sessions)
	}
	live := make([]core.SessionID, len(sessions))
	for i := range sessions {
		live[i] = sessions[i].ID
	}
	w.checks.liveOnly.Registry(w.now, r.id, revision, tokens, live)
	r.client.forget(revision)
	r.observed = revision
}

// advance moves the reference to a revision that r is the first to reach.
func (w *World) advance(r *replica, g *registry.Registry, tokens []core.Token, sessions []registry.SessionStatus) {
	ref := &w.checks.reference
	w.endSessions(ref.revision, g, sessions)
	w.checkLimits(g, len(sessions))
	w.followStands(g, sessions)
	w.checkEligible(g, tokens)
	w.checkElections(g, tokens, sessions)
	w.checkOperators(g)
	ref.revision, ref.version, ref.statuses = g.Revision(), g.Version(), sessions
	clear(ref.cordoned)
	for _, m := range g.Cordoned() {
		ref.cordoned[m] = true
	}
	w.declareScopes(g)
	w.changeLeaders(tokens)
	for i := range tokens {
		ref.fence = max(ref.fence, tokens[i].Fence)
	}
	w.nodes.follow(g, r.core.Members())
}

// checkLimits checks that the registry keeps its configured limits.
func (w *World) checkLimits(g *registry.Registry, sessions int) {
	if n := g.LiveSessions(greedyID); n > greedySessions {
		w.checks.violated(check.Violation{Property: check.LimitsProperty, At: w.now, Text: fmt.Sprintf("member %s has %d sessions; its quota is %d", greedyID, n, greedySessions)})
	}
	l := w.scenario.Limits
	if l != (registry.Limits{}) && (sessions > l.Sessions || len(w.checks.reference.names) > l.Scopes || g.History().Len() > l.History) {
		w.checks.violated(check.Violation{Property: check.LimitsProperty, At: w.now,
			Text: fmt.Sprintf("the registry holds %d sessions, %d scopes and %d records; its limits are %+v", sessions, len(w.checks.reference.names), g.History().Len(), l)})
	}
}

func (w *World) endSessions(before uint64, g *registry.Registry, sessions []registry.SessionStatus) {
	ref := &w.checks.reference
	live := make(map[core.SessionID]bool, len(sessions))
	for i := range sessions {
		s := &sessions[i]
		live[s.ID] = true
		if !ref.sessions[s.ID] {
			w.sessionOpened(s)
		}
	}
	ended := false
	for id := range ref.sessions {
		ended = ended || !live[id]
	}
	if ended {
		given := w.sessionsGivenUp(before+1, g.Revision())
		for _, id := range sortedSessions(ref.sessions) {
			if !live[id] {
				w.sessionEnded(id, g.Revision(), given[id])
			}
		}
	}
	ref.sessions = live
}

func (w *World) sessionOpened(s *registry.SessionStatus) {
	w.tracef(s.MemberID, "session %d of %s is open", s.ID, s.MemberID)
	w.checks.heardAt[s.ID] = w.now
	w.checks.reference.ttls[s.ID] = s.TTL
	if w.checks.bounded != nil {
		w.checks.bounded.Opened(w.now, s.ID, s.TTL)
	}
}

// sessionsGivenUp returns the sessions that the members themselves asked to end.
func (w *World) sessionsGivenUp(from, to uint64) map[core.SessionID]bool {
	given := map[core.SessionID]bool{}
	for i := max(from, w.relocatedAt); i <= min(to, w.checks.chronicle.Last()); i++ {
		for _, c := range w.checks.chronicle.Commands(i) {
			given[core.SessionID(c.GetCloseSession().GetSession())] = true
			given[core.SessionID(c.GetOpenSession().GetReplaces())] = true
		}
	}
	return given
}

func (w *World) sessionEnded(id core.SessionID, revision uint64, given bool) {
	w.checks.liveOnly.Ended(id, revision)
	if w.checks.bounded != nil {
		w.checks.bounded.Ended(id)
	}
	if given || w.relocated(id) {
		return
	}
	w.stats.Expiries++
	w.tracef("", "session %d expires at revision %d", id, revision)
	if w.checks.resurrection != nil {
		w.checks.resurrection.Expired(w.now, id)
	}
}

func (w *World) declareScopes(g *registry.Registry) {
	ref := &w.checks.reference
	scopes := g.Scopes()
	w.followAsks(scopes)
	ref.names = ref.names[:0]
	had := ref.scopes
	ref.scopes = make(map[string]*declared, len(scopes))
	for i := range scopes {
		s := &scopes[i]
		d := had[s.Spec.Id]
		if d == nil || d.retiring && !s.Retiring {
			d = &declared{since: w.now}
		}
		d.spec, d.retiring, d.rests = s.Spec, s.Retiring, s.Rests
		ref.scopes[s.Spec.Id] = d
		ref.names = append(ref.names, s.Spec.Id)
	}
}

// changeLeaders notes the new leaders, and checks all beliefs about each scope whose leader
// changed.
func (w *World) changeLeaders(tokens []core.Token) {
	ref := &w.checks.reference
	leaders := make(map[string]core.Token, len(tokens))
	for i := range tokens {
		leaders[tokens[i].Scope] = tokens[i]
	}
	had := ref.leaders
	ref.leaders = leaders
	for i := range tokens {
		if tokens[i].Fence != had[tokens[i].Scope].Fence {
			w.elected(tokens[i])
		}
	}
	for _, scope := range sortedTokens(had) {
		if now := leaders[scope]; now.Fence != had[scope].Fence || now.Session != had[scope].Session {
			ref.led[leadership{scope, had[scope].Session}] = true
			if since := w.wellSince(had[scope].Session); since == never || w.now-since < int64(w.scenario.unledFor(ref.ttls[had[scope].Session])) {
				w.health.failedOver[scope] = w.now
			}
			w.compareBeliefs(scope)
		}
	}
}

// elected makes a member now and then give a scope up before its replica told it of the
// election, as a member may that heard of it elsewhere.
func (w *World) elected(t core.Token) {
	if w.nemesis.over || w.workload.rng.IntN(25) > 0 {
		return
	}
	for _, m := range w.members {
		if m.up && m.session == t.Session {
			m.act(func(core.Time) { m.app.giveUp(t) })
		}
	}
}

// compareBeliefs compares all beliefs about a scope with the reference.
func (w *World) compareBeliefs(scope string) {
	if w.checks.holder == nil {
		return
	}
	leader, led := w.checks.reference.leaders[scope]
	for _, m := range w.members {
		if t, ok := m.believes(scope); ok && (led || !w.relocated(t.Session)) {
			w.checks.holder.Observe(w.now, check.Belief{Process: m.processName(), Token: t}, leader, led)
		}
	}
}

// believed checks what a member believes after its step: a belief can begin at no other
// moment.
func (w *World) believed(m *member) {
	w.checks.lost.Holds(w.now, m.processName(), m.now(), m.core.Held(m.now()))
	if w.checks.holder == nil {
		return
	}
	for _, h := range m.core.Held(m.now()) {
		scope := h.Token.Scope
		leader, led := w.checks.reference.leaders[scope]
		if led || !w.relocated(h.Token.Session) {
			w.checks.holder.Observe(w.now, check.Belief{Process: m.processName(), Token: h.Token}, leader, led)
		}
		var beliefs []check.Belief
		for _, o := range w.members {
			if t, ok := o.believes(scope); ok {
				beliefs = append(beliefs, check.Belief{Process: o.processName(), Token: t})
			}
		}
		if len(beliefs) > 1 {
			w.checks.exclusive.Observe(w.now, scope, beliefs)
		}
	}
}

// turned is called after each turn of a replica.
func (w *World) turned(r *replica) {
	w.observe(r)
	had := r.status
	w.checkNodes(r)
	r.status = r.core.Status()
	w.digest.words(uint64(r.id), r.status.RaftTerm, r.status.Applied, r.status.Committed)
	if had.IsRegistrar != r.status.IsRegistrar || had.TermOpen != r.status.TermOpen || had.RaftTerm != r.status.RaftTerm {
		w.tracef(r.name, "registrar: %v, term open: %v, term %d", r.status.IsRegistrar, r.status.TermOpen, r.status.RaftTerm)
		if r.status.TermOpen && !had.TermOpen {
			w.stats.Terms++
			w.healthChanged()
			w.termOpened(r)
		}
		w.healthChanged()
	}
	for _, s := range w.subscribers {
		s.turned(r)
	}
}

func (c *checks) told(at int64, replica core.NodeID, r *core.Record) {
	if c.w.lost(r.Revision) {
		return
	}
	fresh := c.agreement.Record(at, replica, r)
	c.fences.Record(at, r)
	if fresh {
		c.exactlyOnce.Record(at, r)
		c.liveOnly.Record(at, r)
		if c.reference.version == registry.ProtocolVersion {
			c.handOver.Record(at, r)
		}
		if c.w.scenario.Spares > 0 {
			c.nodeRecord(at, r)
			if core.EventKind(r.Kind) == core.EventRegistrarMoved { // which is retried for that long
				c.w.health.handedOver = at + int64(c.w.scenario.electionWindow())
			}
		}
		c.linearizable.Told(at, r, c.chronicle.Term(r.Revision))
		c.w.stats.record(r)
		if r.Reason == core.ReasonSuspected {
			c.suspected[r.Fence] = at
			c.w.leaderSuspected(r)
		}
		if core.EventKind(r.Kind) == core.EventSplitBrain && c.splitBrain != nil {
			c.splitBrain.Told(r)
		}
		c.w.tracef(r.Scope, "%s %s session %d fence %d at %d.%d (%s)", core.EventKind(r.Kind), r.Scope, r.Session, r.Fence, r.Revision, r.Ordinal, r.Reason)
	}
}

func (c *checks) stored(at int64, replica core.NodeID, last, r *core.Record) {
	c.durable.Stored(at, replica, last, r)
	c.told(at, replica, r)
}

// booted checks the audit trail on a replica's disk when its process starts.
func (c *checks) booted(at int64, r *replica) {
	var newest uint64
	if r.disk.last != nil {
		newest = r.disk.last.Seq
	}
	c.durable.Trail(at, r.id, newest, r.disk.auditedTo)
}

func (c *checks) sent(id core.SessionID, number uint64, s core.Time, m *member) {
	if c.resurrection != nil {
		c.resurrection.Sent(id, number, s, m.ttl, c.w.scenario.Epsilon, m.clock)
	}
}

func (c *checks) acknowledged(at int64, id core.SessionID, number uint64) {
	if c.resurrection != nil {
		c.resurrection.Acknowledged(at, id, number)
	}
}

func (c *checks) heard(at int64, id core.SessionID) {
	c.heardAt[id] = at
	if c.bounded != nil {
		c.bounded.Heard(at, id)
	}
}

func (c *checks) answered(at int64, requestID string, r *core.Result) {
	if c.w.lost(r.Revision) {
		return
	}
	c.exactlyOnce.Answered(at, requestID, r)
	c.acknowledgedCommand(at, requestID, r)
}

// answeredMember handles the reply to a member. Only the opening of a session must always get
// the same reply. Other commands of members have a number or a fence, and do nothing when
// they are repeated after their reply was forgotten.
func (c *checks) answeredMember(at int64, requestID string, r *core.Result) {
	if c.w.lost(r.Revision) {
		return
	}
	if r.Session != 0 {
		c.exactlyOnce.Answered(at, requestID, r)
	}
	c.acknowledgedCommand(at, requestID, r)
}

func (c *checks) acknowledgedCommand(at int64, requestID string, r *core.Result) {
	if core.Code(r.Code) == core.CodeOK && r.Revision > 0 {
		c.durable.Acknowledged(at, requestID, r)
	}
}

// halted is called when a replica stopped by itself. If it could not apply an entry that
// another replica applied in another form, that is a violation of Agreement.
func (w *World) halted(r *replica, err error) {
	if r.core != nil {
		if e := r.entry(r.core.Registry().Revision() + 1); e != nil && w.checks.chronicle.Has(e.GetIndex()) {
			w.checks.agreement.Applied(w.now, r.id, e)
		}
	}
	w.checks.violated(check.Violation{Property: check.NoPanicProperty, At: w.now, Text: r.name + " halted: " + err.Error()})
}

// spun is called when a process never sleeps.
func (w *World) spun(p *process) {
	w.checks.violated(check.Violation{Property: check.NoSpinProperty, At: w.now, Text: fmt.Sprintf("%s took %d turns within %v: its deadline stays in the past", p.name, maxTurns, spinWindow)})
	w.over = true // otherwise the run would never end
}

// panicked is called when a process ended by a panic.
func (w *World) panicked(p *process, what, stack string) {
	w.checks.violated(check.Violation{Property: check.NoPanicProperty, At: w.now, Text: p.name + " panicked: " + what + "\n" + stack})
}

// finish runs the last checks at the end of a run.
func (w *World) finish() {
	for _, r := range w.replicas {
		w.observe(r)
		w.checks.booted(w.now, r)
	}
	for _, s := range w.subscribers {
		s.finish()
	}
	w.checkUnsettled()
	w.checks.linearizable.Check()
}
