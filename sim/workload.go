package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/check"
)

// workload is the operators: they declare, retire, transfer and cordon through any replica,
// repeat requests without an answer, and read.
type workload struct {
	w       *World
	rng     *rand.Rand
	next    uint64
	tags    uint64
	evicted int
	waiting map[uint64]*request
	reads   map[uint64]*read

	nodeRequests []*logpb.Command // all that add, replace or remove a node
	retirements  map[string]int   // by scope
	orphaning    map[uint64]bool  // the sessions that meetQueue has seen
	firstStart   firstStart
}

// request is one command of an operator, however often it is sent.
type request struct {
	command   *logpb.Command
	tries     int
	done      bool
	sentAt    int64
	setUp     bool               // the run needs it to succeed
	unordered bool               // it is left out of the check of linearizability
	invalid   bool               // it may be refused before it reaches the log
	then      func(*core.Result) // called with the first definite answer; may be nil
}

// read is a linearizable read under way.
type read struct {
	scope   string
	askedAt int64
	replica *replica
	life    int
}

// maxTries is how often a request is sent before its client gives up.
const maxTries = 8

func newWorkload(w *World, rng *rand.Rand) *workload {
	return &workload{w: w, rng: rng, waiting: map[uint64]*request{}, reads: map[uint64]*read{}, retirements: map[string]int{}, orphaning: map[uint64]bool{}}
}

func (l *workload) begin() {
	l.declareAll()
	l.beginFirstStart()
	l.operate()
}

// operate starts the operators' timers.
func (l *workload) operate() {
	s := &l.w.scenario.Workload
	l.every(s.TransferEvery.D(), l.transfer)
	l.every(s.CancelEvery.D(), l.cancel)
	l.every(s.CordonEvery.D(), l.cordon)
	l.every(s.RetireEvery.D(), l.retire)
	l.every(s.ReadEvery.D(), l.read)
	l.every(s.EvictEvery.D(), l.evict)
	l.every(s.GreedEvery.D(), l.exceedQuota)
	l.every(s.RefusedEvery.D(), l.sendRefused)
	if s.JobOptions {
		l.every(s.RunEvery.D(), l.touchJob)
	}
	l.every(4*s.TakeEvery.D(), l.visit)
	l.every(s.UpgradeEvery.D(), l.changeVersion)
	l.every(4*s.DemandEvery.D(), l.adoptTask)
	l.beginOptions()
	l.every(s.ProcessEvery.D(), l.addressProcess)
	l.every(4*s.AssignEvery.D(), l.meddle)
	l.beginZones()
	l.every(s.ParkEvery.D(), l.park)
}

func (l *workload) every(interval time.Duration, act func()) {
	if interval <= 0 {
		return
	}
	l.w.After(spread(l.rng, interval), func() {
		if !l.w.nemesis.over {
			act()
			l.every(interval, act)
		}
	})
}

// scopeName returns the name of the i-th scope of the world.
func (s *Scenario) scopeName(i int) string {
	switch {
	case s.AlikeNames:
		return alikeScopes[i%len(alikeScopes)]
	case i == 0:
		return core.GlobalControl
	case i%3 == 1:
		return fmt.Sprintf("custom/%d", i)
	case s.SecondSet && i%4 == 0:
		return fmt.Sprintf("shard/small/%02d", i)
	}
	return fmt.Sprintf("shard/sim/%02d", i)
}

func (l *workload) anyScope() string { return l.w.scenario.scopeName(l.rng.IntN(l.w.scenario.Scopes)) }

func (l *workload) anyMember() string {
	return l.w.members[l.rng.IntN(len(l.w.members))].member
}

func (l *workload) spec(i int) *logpb.ScopeSpec {
	spec := &logpb.ScopeSpec{Id: l.w.scenario.scopeName(i)}
	if i%5 == 3 && !l.w.scenario.Uniform {
		spec.PreferredMember = l.w.members[i%len(l.w.members)].member
	}
	if l.w.scenario.Selective {
		spec.Labels = map[string]string{tierLabel: strconv.Itoa(i % 2)}
	}
	if i < l.w.scenario.Gossip.FastScopes {
		spec.Failover = logpb.ScopeSpec_FAILOVER_FAST
	}
	return spec
}

// declareAll declares the scopes of the scenario, in as few commands as the registry allows.
func (l *workload) declareAll() {
	all := make([]*logpb.ScopeSpec, l.w.scenario.Scopes)
	for i := range all {
		all[i] = l.spec(i)
	}
	for some := range slices.Chunk(all, core.MaxScopesPerCmd) {
		l.submit(declaration(some...), 0).setUp = true
	}
}

func declaration(scopes ...*logpb.ScopeSpec) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: scopes}}}
}

// setUpRefused ends the run, because a world without its scopes proves nothing. A declaration that took long
// may be too old, or be overtaken by the operator who retires and declares scopes; then each scope is
// declared separately.
func (l *workload) setUpRefused(c *logpb.Command, r *core.Result) {
	s, code := &l.w.scenario, core.Code(r.Code)
	overtaken := (s.Workload.RetireEvery > 0 || s.Electors > 0) && (code == core.CodeRetiring || code == core.CodeLimit && s.Limits.Scopes >= s.Scopes)
	if overtaken || code == core.CodeTooOld {
		for _, spec := range c.GetDeclareScopes().Scopes {
			l.submit(declaration(spec), 0)
		}
		return
	}
	l.w.checks.failf(check.HarnessProperty, "", "the registry refused to declare the scenario's scopes (%s): %s", r.Code, r.Message)
	l.w.Over = true
}

func (l *workload) transfer() {
	to := ""
	if l.rng.IntN(4) > 0 {
		to = l.anyMember()
	}
	t := &logpb.Transfer{Scope: l.anyScope(), ToMember: to, Reason: core.AskTransfer}
	if most := l.w.scenario.Workload.WithinMax; most > 0 && l.rng.IntN(2) == 0 {
		within := max(0, l.rng.Int64N(2*int64(most))-int64(most))
		t.WithinNs = &within
	}
	l.submit(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: t}}, 0)
	if t.GetWithinNs() > 0 { // an impatient operator asks again, and does not repeat the successor
		again := &logpb.Transfer{Scope: t.Scope, Reason: core.AskTransfer, WithinNs: t.WithinNs}
		l.submit(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: again}}, time.Duration(t.GetWithinNs()/4))
	}
}

func (l *workload) evict() {
	l.evicted++
	t := &logpb.Transfer{Scope: l.w.scenario.scopeName(l.evicted % l.w.scenario.Scopes), Reason: core.AskTransfer, WithinNs: new(int64)}
	l.submit(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: t}}, 0)
}

// The greedy member campaigns for nothing, and lets its sessions expire.
const (
	greedyID       = "greedy"
	greedySessions = 2
)

func (l *workload) exceedQuota() {
	for range 2 * greedySessions {
		open := &logpb.OpenSession{MemberId: greedyID, TtlNs: int64(l.w.scenario.TTL)}
		l.submit(&logpb.Command{Quota: &logpb.Quota{MemberId: greedyID, Sessions: greedySessions}, Kind: &logpb.Command_OpenSession{OpenSession: open}}, 0)
	}
}

func (l *workload) cancel() {
	l.submit(&logpb.Command{Kind: &logpb.Command_CancelTransfer{CancelTransfer: &logpb.CancelTransfer{Scope: l.anyScope()}}}, 0)
}

// cordon cordons a member for a while, and sometimes drains it.
func (l *workload) cordon() {
	member := l.anyMember()
	l.submit(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: member, Cordoned: true, Drain: l.rng.IntN(2) == 0}}}, 0)
	lift := &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: member}}}
	l.submit(lift, min(spread(l.rng, 3*sec), l.w.nemesis.left()))
}

// retire retires a scope, and declares it again within 2 s.
func (l *workload) retire() {
	i := l.rng.IntN(l.w.scenario.Scopes)
	if l.w.scenario.Limits.Scopes > 0 {
		i = l.rng.IntN(l.w.scenario.Scopes + 3) // some are beyond the limit
	}
	l.retireScope(i)
}

func (l *workload) retireScope(i int) {
	l.submit(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{l.w.scenario.scopeName(i)}}}}, 0)
	for range 3 {
		l.submit(declaration(l.spec(i)), time.Duration(l.rng.Int64N(int64(2*sec))))
	}
}

// submit sends a command after a delay, with its own request id, and repeats it until it is
// answered, at most maxTries times.
func (l *workload) submit(c *logpb.Command, after time.Duration) *request {
	l.next++
	c.RequestId = fmt.Sprintf("op-%d", l.next)
	c.CorrelationId, c.Actor = c.RequestId, "operator"
	if c.GetAddNode() != nil || c.GetReplaceNode() != nil || c.GetRemoveNode() != nil {
		l.nodeRequests = append(l.nodeRequests, c)
	}
	l.w.checks.noStaleAssignment.Sent(c)
	r := &request{command: c}
	l.w.After(after, func() {
		c.Base = l.w.checks.reference.revision
		r.sentAt = l.w.Now
		l.try(r)
		if l.rng.IntN(10) == 0 { // an impatient client sends it twice at once
			l.send(r)
		}
		if l.rng.IntN(10) == 0 { // a client that lost the answer sends it again much later
			l.w.After(spread(l.rng, 10*sec), func() { l.send(r) })
		}
	})
	return r
}

func (l *workload) try(r *request) {
	if r.done || r.tries >= maxTries {
		return
	}
	r.tries++
	l.send(r)
	l.w.After(spread(l.rng, 2*sec), func() { l.try(r) })
}

// send sends the command to a random replica, if that is up.
func (l *workload) send(r *request) {
	if d := l.w.direct; d != nil {
		d.Request(proto.CloneOf(r.command), func(result *core.Result) { l.conclude(r, result) })
		return
	}
	to := pick(l.rng, l.w.running()...)
	if !to.Up {
		return
	}
	l.tags++
	l.waiting[l.tags] = r
	to.receive(log.Input{Request: &log.RequestInput{Tag: l.tags, Command: proto.CloneOf(r.command)}})
}

// answered handles a replica's answer.
func (l *workload) answered(from *replica, d *corereplica.RequestDone) {
	r := l.waiting[d.Tag]
	if r == nil {
		return
	}
	delete(l.waiting, d.Tag)
	l.w.Digest.Words(uint64(l.w.Now), d.Tag, d.Result.Revision)
	l.w.checks.answered(l.w.Now, r.command.RequestId, d.Result)
	l.w.tracef(aboutRequests, "%s answers %s: %q %s", from.Name, r.command.RequestId, d.Result.Code, d.Result.Message)
	if core.Code(d.Result.Code) == core.CodeUnavailable {
		l.w.checkUnavailable(from, "request "+r.command.RequestId)
	}
	l.conclude(r, d.Result)
}

// conclude ends a request at its first definite answer. After any other answer it is sent again.
func (l *workload) conclude(r *request, result *core.Result) {
	code := core.Code(result.Code)
	if code != core.CodeOK {
		l.w.probe("operator refused " + result.Code)
	}
	if r.done || code == core.CodeUnavailable || code == core.CodeOverloaded || code == core.CodeHalted {
		return
	}
	r.done = true
	if !r.invalid {
		l.w.checkValid(r.command, result)
	}
	if !r.unordered {
		l.w.checks.linearizable.Answered(r.sentAt, l.w.Now, r.command, result)
	}
	if r.then != nil {
		r.then(result)
	}
	if r.setUp && code != core.CodeOK {
		l.setUpRefused(r.command, result)
	}
}

func (l *workload) read() {
	to := pick(l.rng, l.w.running()...)
	if !to.Up {
		return
	}
	l.tags++
	l.reads[l.tags] = &read{scope: l.anyScope(), askedAt: l.w.Now, replica: to, life: to.Incarnation}
	to.receive(log.Input{Read: &log.ReadInput{Tag: l.tags}})
}

// readDone reads the registry at the moment at which the replica allows it.
func (l *workload) readDone(from *replica, d *corereplica.ReadDone) {
	r := l.reads[d.Tag]
	if r == nil {
		return
	}
	delete(l.reads, d.Tag)
	if d.Err != nil {
		if l.w.probe("read refused"); d.Err.Code == core.CodeUnavailable {
			l.w.checkUnavailable(from, "a read")
		}
		return
	}
	g := from.core.Registry()
	found := viewOf(g, r.scope)
	l.w.stats.Reads++
	l.w.tracef(r.scope, "a client that asked %s at %v reads %s: %+v at revision %d", from.Name, time.Duration(r.askedAt), r.scope, found, g.Revision())
	l.w.checks.linearizable.Read(r.askedAt, l.w.Now, from.Name, r.scope, found, g.Revision())
}

// viewOf returns what a reader finds of a scope.
func viewOf(g *registry.Registry, scope string) check.ScopeView {
	s, declared := g.Scope(scope)
	v := check.ScopeView{Declared: declared, Fence: s.Leader.Fence, Retiring: s.Retiring}
	if s.Ask != nil {
		v.Ask, v.Final = s.Ask.CorrelationID, s.Ask.Final
	}
	return v
}

// elected makes a member now and then give a scope up before its replica told it of the
// election, as a member may that heard of it elsewhere.
func (l *workload) elected(t core.Token) {
	w := l.w
	if w.nemesis.over || w.scenario.Uniform || l.rng.IntN(25) > 0 {
		return
	}
	if m := w.memberWith(t.Session); m != nil {
		m.act(func(core.Time) { m.app.giveUp(t) })
	}
}
