package copies

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// ticketSeenWithin covers the write of a ticket, and the next read by a copy that gets no notifications.
const ticketSeenWithin = sec

type takeChecks struct {
	requests map[string]*takeCall // by request id, which is also the correlation id of its commands
	keys     map[jobKey]*keyRuns
	// By fence:
	elections map[uint64]election
	givenBack map[uint64]bool
	succeeded map[uint64]jobKey
}

type jobKey struct{ scope, key string }

// keyRuns is what callers have done with a key since the store last lost writes.
type keyRuns struct {
	since     int64
	started   uint32
	completed bool
}

type election struct {
	request string
	at      int64
}

// place is a call's claim to its turn.
type place struct {
	calledAt, arrivedAt int64 // a call arrives again if it has taken its scope in vain
	ticketAt            int64 // since when it must have a ticket; 0: it need not
}

func newTakeChecks() takeChecks {
	return takeChecks{
		requests: map[string]*takeCall{}, keys: map[jobKey]*keyRuns{},
		elections: map[uint64]election{}, givenBack: map[uint64]bool{}, succeeded: map[uint64]jobKey{},
	}
}

func (k *takeCall) key() jobKey { return jobKey{k.scope, k.work.Key} }

// intact reports whether the store has lost nothing since a fence was issued.
func (t *takes) intact(fence uint64) bool { return t.w.history.lostAt < t.checks.elections[fence].at }

// allCalls lists the calls of the running copies for a scope.
func (t *takes) allCalls(scope string) (all []*takeCall) {
	for _, c := range t.w.services() {
		all = append(all, c.taker.calls...)
	}
	return slices.DeleteFunc(all, func(k *takeCall) bool { return k.scope != scope })
}

// checkEntry checks that each take of an entry has got the session and the fence that its copy predicted, and leaves no candidacy.
func (t *takes) checkEntry(e *entry, out *registry.Outcome) {
	w, won := t.w, map[string]*core.Record{}
	for _, r := range out.Records {
		if core.EventKind(r.Kind) == core.EventElected {
			t.checks.elections[r.Fence] = election{r.CorrelationId, w.Now}
			won[r.Scope] = cmp.Or(won[r.Scope], r)
		}
	}
	taken, opened := 0, map[*takeCall]uint64{}
	for i, c := range out.Commands {
		k := t.checks.requests[c.CorrelationId]
		switch stand, begin := c.GetStand(), c.GetBeginRun(); {
		case strings.HasPrefix(c.RequestId, "release/") && e.jump.parent == nil:
			w.probe(probeUnclaimed)
		case k == nil:
		case c.GetOpenSession() != nil:
			opened[k] = out.Results[i].Session
		case stand != nil && opened[k] != 0 && opened[k] != stand.Session:
			w.failf(check.TakenFenceProperty, k.scope, "call %s predicted session %d, and opened session %d", k.id, stand.Session, opened[k])
		case stand != nil && (won[k.scope].GetSession() != stand.Session || won[k.scope].MemberId != k.c.Name):
			w.failf(check.TakenFenceProperty, k.scope, "call %s planned to take %s with session %d, but the election is {%v}", k.id, k.scope, stand.Session, won[k.scope])
		case stand != nil:
			if taken++; k.client != &k.shared && len(e.session(core.SessionID(stand.Session)).GetStands()) > 0 {
				w.failf(check.ReleasedRunProperty, k.scope, "the candidacy of call %s has outlasted entry %d", k.id, e.Index)
			}
			t.checkOrder(k)
		case begin != nil && (begin.Fence != won[k.scope].GetFence() || out.Results[i].Code != ""):
			w.failf(check.TakenFenceProperty, k.scope, "call %s predicted fence %d for %s, got fence %d, and is answered {%v}",
				k.id, begin.Fence, k.scope, won[k.scope].GetFence(), out.Results[i])
		}
	}
	if taken > 1 {
		w.probe(probeSharedEntry)
	}
}

// noteWaiting notes that a job needs a ticket if it has a priority, or waits for anything but its own key.
func (k *takeCall) noteWaiting() {
	g := k.c.replica.Registry()
	_, led := g.Token(k.scope)
	if k.place.ticketAt == 0 && k.work != nil && !k.noWait && led && (k.priority != 0 || g.JobHistory(k.scope).Running().GetKey() != k.work.Key) {
		k.place.ticketAt = k.w.Now
	}
}

// checkOrder checks that a take does not overtake a healthy waiter with a higher priority, or with the same that came earlier.
func (t *takes) checkOrder(k *takeCall) {
	w := t.w
	if t.operated || !w.mix.clocksAgree() || w.mix.cutShort > 0 || w.healthy(k.c) < ticketSeenWithin {
		return
	}
	for _, o := range t.allCalls(k.scope) {
		p := o.place
		if o == k || o.state != watching && o.state != taking || p.ticketAt == 0 || w.since(p.ticketAt) < ticketSeenWithin || w.healthy(o.c) < w.since(p.arrivedAt) {
			continue
		}
		if _, verdict := o.request.Judge(w.Registry(), o.c.Wall()); verdict != core.KeyDue {
			continue
		}
		if cmp.Or(cmp.Compare(o.priority, k.priority), cmp.Compare(k.place.calledAt, p.arrivedAt+int64(w.mix.skew))) > 0 {
			w.failf(check.ArrivalOrderProperty, k.scope, "call %s took %s before call %s, which has waited for %v", k.id, k.scope, o.id, w.since(p.arrivedAt))
		}
		w.probe(probeInOrder)
	}
}

// checkOutcome checks that a caller is told only of fences that its own request has won.
func (t *takes) checkOutcome(k *takeCall, o *runqueue.Outcome) {
	if o.Refusal != nil {
		t.w.failf(check.RefusalProperty, k.scope, "the valid call %s was refused: %v", k.id, o.Refusal)
	}
	if fence := cmp.Or(o.Token.Fence, o.Stranded); fence != 0 && t.checks.elections[fence].request != k.request.ID() {
		t.w.failf(check.TakenFenceProperty, k.scope, "request %s of call %s is told of fence %d, which %s has won",
			k.request.ID(), k.id, fence, t.checks.elections[fence].request)
	}
	if o.Appended || k.token.Fence != 0 {
		k.place.arrivedAt, k.place.ticketAt = t.w.Now, 0
	}
}

// checkStart checks that work starts alone, within its attempts, and not after a recorded success.
func (t *takes) checkStart(k *takeCall) {
	w := t.w
	if !t.intact(k.token.Fence) {
		return
	}
	if o := lists.First(t.allCalls(k.scope), func(o *takeCall) bool { return o.state == working && o.holds() && t.intact(o.token.Fence) }); o != nil {
		w.failf(check.ExclusiveLeaseProperty, k.scope, "call %s starts on %s while call %s holds it", k.id, k.scope, o.id)
	}
	if k.work == nil {
		if k.state == leasing {
			w.probe(probeLockTaken)
		}
		return
	}
	runs := t.runsOf(k.key())
	if runs.started++; t.checks.givenBack[k.token.Fence] || k.work.MaxAttempts > 0 && runs.started > k.work.MaxAttempts {
		w.failf(check.CountedAttemptsProperty, k.scope, "call %s makes start %d of {%v}, which no attempt covers", k.id, runs.started, k.work)
	}
	if runs.completed {
		w.failf(check.RunOnceProperty, k.scope, "call %s starts {%v} after its success was recorded", k.id, k.work)
	}
}

func (t *takes) runsOf(key jobKey) *keyRuns {
	if runs := t.checks.keys[key]; runs == nil || runs.since <= t.w.history.lostAt {
		t.checks.keys[key] = &keyRuns{since: t.w.Now}
	}
	return t.checks.keys[key]
}

// checkChange checks that a session which has had a lease ends only after a fault, and that a run which was given back does not count.
func (t *takes) checkChange(c *appCopy, h *holder, change *lease.MemberChange) {
	scope, fence, state := change.Token.Scope, change.Token.Fence, t.w.primary.end
	switch key, succeeded := t.checks.succeeded[fence]; {
	case change.Kind == lease.ChangeSessionLost && !h.ending && c.seen.confirmed[change.Session] > 0:
		t.w.checkSessionLoss(c, change)
	case change.Kind != lease.ChangeFinished || change.Reason != "" || !t.intact(fence):
	case succeeded:
		t.runsOf(key).completed = true
	case t.checks.givenBack[fence]:
		if t.w.probe(probeGivenBack); transition.KeepsAttempt(state.state.State, scope, fence) {
			t.w.failf(check.CountedAttemptsProperty, scope, "the run of %s under fence %d was given back, and still counts", scope, fence)
		}
	}
}

// sample checks the liveness properties of the episode, now and at every later sample.
func (t *takes) sample() {
	w := t.w
	if w.primary.usable() {
		w.checkExpiries()
		t.checkReleases()
		t.checkWaiters()
	}
	maps.DeleteFunc(w.progress.debts, func(_ debt, p period) bool { return p.to != w.Now })
	w.After(sampleEvery, t.sample)
}

// checkReleases checks that a healthy copy releases a scope that none of its callers uses within its own TTL, however long the lease is.
func (t *takes) checkReleases() {
	w, e := t.w, t.w.primary.end
	for _, sc := range e.state.Scopes {
		s := e.session(core.SessionID(sc.Leader))
		if s == nil || !t.intact(sc.Fence) {
			continue
		}
		c := w.progress.byName[s.MemberId]
		if c.Up && !slices.ContainsFunc(t.allCalls(sc.Spec.Id), func(k *takeCall) bool { return k.c == c && (k.state == working || k.state == retrying) }) {
			w.owe(debt{check.ReleasedRunProperty, sc.Spec.Id, c.Name + " has held a scope for nobody", sc.Fence}, w.healthy(c), outlasts(c.ttl)+sec+slack)
		}
	}
}

// checkWaiters checks that a healthy caller waits for a vacant scope only until the tickets of dead callers have expired.
func (t *takes) checkWaiters() {
	w, state := t.w, t.w.primary.end.state
	for _, c := range w.services() {
		for _, k := range c.taker.calls {
			sc, _ := w.Registry().Scope(k.scope)
			if (k.state == taking || k.state == watching) && !sc.Led && state.WaitNs == 0 && state.ScopeCordons[k.scope] == nil && !state.Cordoned[c.Name] {
				able := min(w.calm(), w.since(w.progress.exitAt))
				w.owe(debt{check.ElectionSLAProperty, k.scope, "call " + k.id + " has waited for a vacant scope", sc.Fence}, able, outlasts(runqueue.TicketLife)+sec+slack)
			}
		}
	}
}
