package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// elector is a Kubernetes leader elector together with the Lease API that serves it. It reads its Lease from any
// replica, writes it conditionally, and sends a keepalive after each accepted write. It runs on a member's machine.
type elector struct {
	w     *World
	rng   *rand.Rand
	name  string // its member id
	scope string
	host  *member
	clock *kernel.Clock
	conn  core.ConnID
	ttl   time.Duration

	writes int
	token  core.Token           // of its latest leadership; zero: it has given that up
	leases map[uint64]core.Time // by keepalive: until when an acknowledgement lets it lead
	until  core.Time
}

func leaseScope(i int) string { return fmt.Sprintf("lease/sim/%d", i) }

func newElector(w *World, i int) *elector {
	rng := w.Source(fmt.Sprint("elector", i))
	w.conns++
	return &elector{
		w: w, rng: rng, name: fmt.Sprint("elector-", i+1), scope: leaseScope(i / 3), host: w.members[i%len(w.members)],
		clock: w.newClock(rng), conn: core.ConnID(w.conns), ttl: max(2*sec, 4*w.scenario.roundTrip()), leases: map[uint64]core.Time{},
	}
}

func (e *elector) begin() {
	e.w.After(spread(e.rng, e.ttl/4), func() {
		if r := pick(e.rng, e.w.running()...); r.core != nil && e.w.network.Open(e.host.at, r.at) {
			e.act(r.core.Registry().Lease(e.scope))
		}
		if e.rng.IntN(12) == 0 && !e.w.nemesis.over {
			e.operate()
		}
		e.begin()
	})
}

// act makes one write. l is the Lease as the elector has read it, which may be out of date.
func (e *elector) act(l *logpb.Lease) {
	c := &logpb.WriteLease{Scope: e.scope, Version: l.GetVersion(), MemberId: e.name, Identity: "pod-" + e.name, TtlNs: int64(e.ttl)}
	e.writes++
	c.Object = fmt.Appendf(nil, `{"by":%q,"write":%d}`, e.name, e.writes/2)
	holds, roll := e.token.Fence != 0 && l.GetFence() == e.token.Fence, e.rng.IntN(20)
	switch {
	case holds && roll < 15:
		c.Action = logpb.WriteLease_ACTION_RENEW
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

func (e *elector) write(c *logpb.WriteLease) {
	command := &logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: c}, Quota: &logpb.Quota{MemberId: e.name}}
	e.w.workload.order(command).then = func(r *core.Result) {
		if r.Code != "" {
			return
		}
		e.w.probe("lease " + c.Action.String())
		id := core.SessionID(r.Session)
		if c.Action == logpb.WriteLease_ACTION_TAKE && r.Fence > e.token.Fence && !e.w.checks.causes.released[id] {
			e.token, e.until = core.Token{Scope: e.scope, LeaderID: e.name, Session: id, Fence: r.Fence}, core.MinTime
		}
		if id == e.token.Session && id != 0 && (c.Action == logpb.WriteLease_ACTION_TAKE || c.Action == logpb.WriteLease_ACTION_RENEW) {
			e.keepAlive()
		}
	}
}

func (e *elector) keepAlive() {
	w, to, now := e.w, pick(e.rng, e.w.running()...), e.clock.At(e.w.Now)
	k := &core.Keepalive{Session: e.token.Session, Number: uint64(len(e.leases) + 1)}
	e.leases[k.Number] = now.Add(w.scenario.Epsilon.Shrink(e.ttl))
	w.checks.sent(k.Session, k.Number, now, e.ttl, e.clock)
	w.network.Send(e.host.at, to.at, func() {
		w.checks.heard(w.Now, k.Session)
		to.receive(log.Input{Member: &log.MemberInput{Conn: e.conn, Message: core.MemberMessage{Keepalive: k}}})
	})
}

// acknowledge sends a replica's acknowledgement to the elector.
func (e *elector) acknowledge(from *replica, a *core.Ack) {
	e.w.network.Send(from.at, e.host.at, func() {
		if a.Session == e.token.Session {
			e.until = max(e.until, e.leases[a.Number])
			e.w.compareBeliefs(e.scope)
		}
	})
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
