package copies

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/runqueue"
)

const (
	// answerWithin is how long a caller waits for the outcome of a take, and then for its lease, before it asks again.
	answerWithin = sec
	maxWork      = 1500 * ms
	jobPeriod    = 4 * sec
)

var errWorkFailed = errors.New("the work failed")

type callState int

const (
	retrying callState = iota // it has no answer, and will repeat its request
	taking
	watching
	campaigning
	leasing // it has taken the scope, and waits for the lease
	working
	over
)

// takeCall is one call for a job or a lock.
type takeCall struct {
	*taker
	client           *client
	id, scope        string
	work             *logpb.BeginRun // nil for a lock
	priority         int32
	noWait, fixedTTL bool
	losesAnswers     bool

	state        callState
	due, leaveAt int64 // when the state ends by itself, and when the caller stops waiting
	request      *runqueue.Request
	entered      *runqueue.Call // nil between two requests
	holder       *holder
	token        core.Token

	place place
}

func (a *taker) startCall() {
	w, rng := a.w, a.c.Rand
	if a.c.member == nil || a.c.leaving {
		return
	}
	k := &takeCall{
		taker: a, client: &a.shared, id: a.newID(), scope: a.anyScope("job"), priority: pick[int32](rng, 0, 0, 0, 1),
		noWait: chance(rng, 10), fixedTTL: chance(rng, 50), losesAnswers: chance(rng, a.careless), place: place{calledAt: w.Now, arrivedAt: w.Now},
	}
	if chance(rng, 80) {
		k.work = a.anyWork(k.scope)
	} else if chance(rng, 80) {
		k.scope = a.anyScope("lock")
	}
	if chance(rng, 25) || slices.ContainsFunc(a.calls, func(o *takeCall) bool { return o.scope == k.scope && o.client == k.client }) {
		k.client = &client{opening: a.newID()}
	}
	patience := takesFaulty + takesQuiet
	if chance(rng, a.careless) {
		patience = between(rng, 0, pick(rng, 2*w.mix.latency, 8*w.mix.latency, 2*sec))
	}
	k.leaveAt, a.calls = k.wakeIn(patience), append(a.calls, k)
	w.tracef("call %s wants %s with priority %d for %v: {%v}", k.id, k.scope, k.priority, patience, k.work)
	k.take()
}

// anyWork returns a period or a named key. All callers of a key have the same limit on attempts.
func (a *taker) anyWork(scope string) *logpb.BeginRun {
	start, n := time.Duration(a.w.Wall()).Truncate(jobPeriod), a.c.Rand.Uint32N(4)
	work := &logpb.BeginRun{Scope: scope, Key: fmt.Sprint(int64(start/sec), ".", n), MaxAttempts: n % 3}
	if n == 3 {
		work.Period, work.PeriodNs = &logpb.Period{Schedule: jobPeriod.String(), StartS: int64(start / sec)}, int64(jobPeriod)
	}
	return work
}

func (k *takeCall) wakeIn(d time.Duration) int64 {
	k.c.after(d, func() {})
	return k.w.Now + int64(d)
}

func (k *takeCall) selector() *logpb.Selector {
	return &logpb.Selector{Id: k.scope, Kind: core.KindCustom}
}

// mayUse reports whether a grant of the call's scope to a holder may be meant for the call.
func (k *takeCall) mayUse(h *holder) bool {
	return k.client == h.client && (k.state < watching || k.state > watching && k.holder == h)
}

// take sends a new request.
func (k *takeCall) take() {
	id, name := k.newID(), k.c.Name
	open := &logpb.OpenSession{MemberId: name, Labels: k.labels(), Weight: 1, TtlNs: int64(k.c.ttl)}
	stand := &logpb.Stand{Selector: k.selector(), Priority: k.priority, Declare: true}
	k.request = &runqueue.Request{
		Call: k.id, NoWait: k.noWait, FixedTTL: k.fixedTTL, Timeout: time.Hour,
		Open:  &logpb.Command{RequestId: k.client.opening, Kind: &logpb.Command_OpenSession{OpenSession: open}},
		Stand: &logpb.Command{RequestId: id, Actor: name, CorrelationId: id, Kind: &logpb.Command_Stand{Stand: stand}},
	}
	if k.work != nil {
		k.request.Begin = &logpb.Command{RequestId: id, Kind: &logpb.Command_BeginRun{BeginRun: k.work}}
	}
	k.checks.requests[id] = k
	k.send()
}

// send sends the latest request, with the sessions that the client has now.
func (k *takeCall) send() {
	k.endRequest(false)
	r := *k.request
	r.Sessions = k.sessions(k.client)
	entered, err := k.queue.Enter(k.moment(), &r, true)
	must(err)
	k.request, k.entered, k.state, k.due = &r, entered, taking, k.wakeIn(answerWithin)
	k.c.inbox = append(k.c.inbox, log.Input{Replan: true})
}

func (k *takeCall) endRequest(last bool) {
	if k.entered != nil {
		k.queue.Leave(k.c.now(), k.entered, last)
		k.entered = nil
	}
}

// dropOpening keeps later takes from asking for a session that may be of no use.
func (k *takeCall) dropOpening() {
	if k.client.opening == k.request.Open.RequestId {
		k.client.opening = k.newID()
	}
}

// advance does what is due in a turn of the copy.
func (k *takeCall) advance() {
	switch due := k.w.Now >= k.due; {
	case k.state == working:
		if due || !k.holds() {
			k.finish()
		}
	case k.w.Now >= k.leaveAt:
		k.leave()
	case k.state == taking && !k.entered.Pending():
		k.answered(k.entered.Outcome(k.c.replica.Registry()))
	case k.state == watching:
		k.watch()
	case k.state == campaigning:
		if k.token, _ = k.holder.Holds(k.scope, k.c.now()); k.token.Fence != 0 {
			k.start()
		}
	case k.state == leasing && k.holds():
		k.start()
	case due:
		k.send()
	}
}

func (k *takeCall) holds() bool {
	t, ok := k.holder.Holds(k.scope, k.c.now())
	return ok && t.Fence == k.token.Fence
}

func (k *takeCall) answered(o runqueue.Outcome) {
	k.w.detailf("call %s for %s: appended %v, fence %d, stranded %d", k.id, k.scope, o.Appended, o.Token.Fence, o.Stranded)
	k.checkOutcome(k, &o)
	won := o.Token.Fence != 0 && (k.work == nil || o.Attempts > 0)
	switch rng := k.c.Rand; {
	case won && k.losesAnswers:
		k.w.probe(probeLostOutcome)
		k.endRequest(chance(rng, 50)) // the API may not know that its answer is lost
		k.state, k.losesAnswers, k.due = retrying, false, k.wakeIn(between(rng, 0, pick(rng, 50*ms, 2*k.c.ttl)))
	case won:
		k.endRequest(true)
		k.state, k.token, k.holder, k.due = leasing, o.Token, k.holderOf(k, o.Token.Session), k.wakeIn(answerWithin)
	default:
		if o.Stranded != 0 {
			k.giveBack(k.holders[0], k.scope, o.Stranded)
		}
		k.dropOpening()
		k.state = watching
		k.watch()
	}
}

func (k *takeCall) watch() {
	o := k.queue.Outlook(k.moment(), k.entered, k.c.replica.Registry())
	switch {
	case o.Next == runqueue.Watch:
		k.noteWaiting()
	case o.Next == runqueue.Take:
		k.take()
	case o.Next == runqueue.Campaign && k.work == nil && k.client == &k.shared:
		k.endRequest(true)
		k.state, k.holder = campaigning, k.holders[0]
		must(k.holder.Stand(k.selector(), k.priority))
	default: // the main part of a run has jobs that campaign
		k.w.probe("call stops: " + o.Verdict)
		k.leave()
	}
}

// leave ends a call that has not started its work. The client gives back what it learns of later.
func (k *takeCall) leave() {
	k.w.tracef("call %s for %s leaves", k.id, k.scope)
	k.endRequest(k.state == watching)
	k.dropOpening()
	switch k.state {
	case leasing:
		k.giveBack(k.holder, k.scope, k.token.Fence)
	case campaigning:
		k.holder.Withdraw(k.selector())
	}
	k.state = over
}

func (k *takeCall) start() {
	k.w.tracef("call %s starts on %s under fence %d", k.id, k.scope, k.token.Fence)
	k.checkStart(k)
	k.w.noteActing(k.c.Name, k.token.Session)
	k.state, k.due = working, k.wakeIn(between(k.c.Rand, 0, pick(k.c.Rand, 20*ms, maxWork, maxWork)))
}

func (k *takeCall) finish() {
	switch k.state = over; {
	case k.work == nil:
		k.holder.Withdraw(k.selector())
		k.holder.GiveUp(k.scope, k.token.Fence)
	case chance(k.c.Rand, 50):
		k.holder.Finish(k.scope, k.token.Fence, errWorkFailed)
	default:
		k.checks.succeeded[k.token.Fence] = k.key()
		k.holder.Finish(k.scope, k.token.Fence, nil)
	}
}
