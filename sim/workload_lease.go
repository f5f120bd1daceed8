package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// elector is a Kubernetes leader elector together with the Lease API that serves it. It reads its Lease from any
// replica and writes it conditionally. It leads for a TTL from each renewal that it learns of, by a reply or by a read.
// It runs on a member's machine.
type elector struct {
	w     *World
	rng   *rand.Rand
	name  string // its member id
	scope string
	host  *member
	clock *kernel.Clock
	ttl   time.Duration

	writes int
	token  core.Token // of its latest leadership; zero: it has given that up
	until  core.Time

	repliedAt  int64         // when its latest write was accepted, in true time
	pausing    bool          // it waits for the last moment to renew
	unanswered *electorWrite // the latest renewal whose reply it ignores
}

// electorWrite is a write that an elector has sent.
type electorWrite struct {
	*logpb.WriteLease
	until core.Time // until when the write lets the elector lead
}

func leaseScope(i int) string { return fmt.Sprintf("lease/sim/%d", i) }

func newElector(w *World, i int) *elector {
	rng := w.Source(fmt.Sprint("elector", i))
	return &elector{
		w: w, rng: rng, name: fmt.Sprint("elector-", i+1), scope: leaseScope(i / 3), host: w.members[i%len(w.members)],
		clock: w.newClock(rng), ttl: max(2*sec, 4*w.scenario.roundTrip()),
	}
}

func (e *elector) begin() {
	e.w.After(spread(e.rng, e.ttl/4), func() {
		if g := e.read(); g != nil && !e.pausing {
			e.act(g)
		}
		if e.rng.IntN(12) == 0 && !e.w.nemesis.over {
			e.operate()
		}
		e.begin()
	})
}

// read returns the registry of a replica, which may be out of date, or nil if the elector cannot reach that replica.
func (e *elector) read() *registry.Registry {
	r := pick(e.rng, e.w.running()...)
	if r.core == nil || !e.w.network.Open(e.host.at, r.at) {
		return nil
	}
	g := r.core.Registry()
	if l, u := g.Lease(e.scope), e.unanswered; u != nil && e.holds(l) && bytes.Equal(l.Object, u.Object) {
		e.w.probe("renewal read after a lost reply")
		e.unanswered = nil
		e.leadUntil(u.until)
	}
	return g
}

func (e *elector) holds(l *logpb.Lease) bool {
	return e.token.Fence != 0 && l.GetFence() == e.token.Fence
}

func (e *elector) leadUntil(until core.Time) {
	e.until = max(e.until, until)
	e.w.compareBeliefs(e.scope)
}

// newWrite returns a renewal of the Lease in g.
func (e *elector) newWrite(g *registry.Registry) *electorWrite {
	e.writes++
	return &electorWrite{
		WriteLease: &logpb.WriteLease{
			Action: logpb.WriteLease_ACTION_RENEW, Scope: e.scope, Version: g.Lease(e.scope).GetVersion(), MemberId: e.name,
			Identity: "pod-" + e.name, TtlNs: int64(e.ttl), Object: fmt.Appendf(nil, `{"by":%q,"write":%d}`, e.name, e.writes/2),
		},
		until: e.clock.At(e.w.Now).Add(e.w.scenario.Epsilon.Shrink(e.ttl)),
	}
}

// act makes one write to the Lease as it is in g.
func (e *elector) act(g *registry.Registry) {
	l, c := g.Lease(e.scope), e.newWrite(g)
	holds, roll := e.holds(l), e.rng.IntN(20)
	switch {
	case holds && roll < 3: // the reply is lost
		c.Object, e.unanswered = fmt.Appendf(nil, `{"by":%q,"unanswered":%d}`, e.name, e.writes), c
		e.submit(c)
		return
	case holds && roll < 6:
		e.renewLate()
		return
	case holds && roll < 15:
	case holds && roll == 15: // the process dies
		e.token = core.Token{}
		return
	case holds:
		c.Action = pick(e.rng, logpb.WriteLease_ACTION_RELEASE, logpb.WriteLease_ACTION_DELETE, logpb.WriteLease_ACTION_TAKE)
		e.stop(e.token.Session)
	case roll < 2:
		c.Action = logpb.WriteLease_ACTION_STORE
	case l.GetHolder() == nil && roll < 5 || !l.GetElector() && roll < 4: // these must be refused, except for deleting a free Lease
		c.Action = pick(e.rng, logpb.WriteLease_ACTION_RENEW, logpb.WriteLease_ACTION_RELEASE, logpb.WriteLease_ACTION_DELETE)
	case l.GetHolder() == nil || roll < 6 && l.Holder.MemberId != e.name:
		c.Action = logpb.WriteLease_ACTION_TAKE
	default:
		c.Action = logpb.WriteLease_ACTION_WAIT
	}
	e.write(c)
}

// stop ends the elector's leadership before it asks the registry to end the session.
func (e *elector) stop(id core.SessionID) {
	e.token = core.Token{}
	e.w.checks.causes.closed[id], e.w.checks.causes.released[id] = true, true
}

// renewLate sends the next renewal so late that it races with the expiry.
func (e *elector) renewLate() {
	w, clock := e.w, e.w.nemesis.registrar().Clock
	expiry := clock.When(clock.At(e.repliedAt).Add(w.scenario.Epsilon.Stretch(e.ttl)))
	e.pausing = true
	w.After(max(0, time.Duration(expiry-w.Now-e.rng.Int64N(int64(w.scenario.roundTrip()/2)))), func() {
		e.pausing = false
		if g := e.read(); g != nil && e.holds(g.Lease(e.scope)) {
			e.write(e.newWrite(g))
		}
	})
}

func (e *elector) submit(c *electorWrite) *request {
	return e.w.workload.order(&logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: c.WriteLease}, Quota: &logpb.Quota{MemberId: e.name}})
}

func (e *elector) write(c *electorWrite) {
	e.submit(c).then = func(r *core.Result) {
		if r.Code != "" {
			return
		}
		e.w.probe("lease " + c.Action.String())
		id, takes := core.SessionID(r.Session), c.Action == logpb.WriteLease_ACTION_TAKE
		if takes && r.Fence > e.token.Fence && !e.w.checks.causes.released[id] {
			e.token, e.until = core.Token{Scope: e.scope, LeaderID: e.name, Session: id, Fence: r.Fence}, core.MinTime
		}
		if id == e.token.Session && id != 0 && (takes || c.Action == logpb.WriteLease_ACTION_RENEW) {
			e.repliedAt = e.w.Now
			e.leadUntil(c.until)
		}
	}
}

// believes reports whether the elector holds a valid lease on a scope.
func (e *elector) believes(scope string) bool {
	return e.token.Scope == scope && e.clock.At(e.w.Now) < e.until
}

// operate sends an operator's command about the elector or its Lease.
func (e *elector) operate() {
	l := e.w.workload
	transfer := &logpb.Transfer{Scope: e.scope, ToMember: pick(e.rng, "", e.name, e.name, e.host.member)}
	switch e.rng.IntN(7) {
	case 0:
		l.drain(e.name, nil)
	case 1:
		l.order(commandOf(&logpb.RetireScopes{Scopes: []string{e.scope}}))
	case 2:
		l.order(declaration(&logpb.ScopeSpec{Id: e.scope, Kind: "lease"}))
	case 3:
		transfer.WithinNs = l.within()
		fallthrough
	default:
		l.order(commandOf(transfer))
	}
}
