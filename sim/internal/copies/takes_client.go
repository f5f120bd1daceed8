package copies

import (
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/core/store"
)

// keepSession is how long an adopted session stays open for the next call.
const keepSession = sec

// taker is the [Application] of a copy that takes jobs and locks.
type taker struct {
	*takes
	c     *appCopy
	queue *runqueue.Queue

	holders    []*holder // by connection, from 1; the first has the copy's own member
	shared     client
	calls      []*takeCall
	ids        int
	identity   string // of the server that answered last
	publishing bool
}

// client is a group of calls that share their sessions. It has one call for each scope at a time.
type client struct {
	opening string // the request id under which its next session is opened
}

// holder renews a session.
type holder struct {
	*lease.Member
	client  *client
	adopted core.SessionID // 0 for the copy's own member
	usedAt  int64
	ending  bool
}

func (a *taker) newID() string {
	a.ids++
	return fmt.Sprint(a.c.Name, "-", a.ids)
}

func (a *taker) labels() map[string]string {
	return map[string]string{registry.ExitDigestLabel: registry.ExitDigest(a.c.Name)}
}

func (a *taker) moment() runqueue.Moment { return runqueue.Moment{Now: a.c.now(), WallNs: a.c.Wall()} }

// addHolder returns a member that renews at the copy's pace, whatever its TTL.
func (a *taker) addHolder(of *client, ttl time.Duration) *holder {
	c := a.c
	m, err := lease.NewMember(lease.MemberConfig{
		MemberID: c.Name, Instance: a.newID(), Labels: a.labels(), TTL: ttl, Backoff: c.ttl / 10, Manual: true, Seed: c.Rand.Uint64(),
		RenewalLead: core.DefaultEpsilon.Shrink(ttl) - core.KeepaliveInterval(c.ttl),
	}, c.now())
	must(err)
	h := &holder{Member: m, client: of, usedAt: a.w.Now}
	a.holders = append(a.holders, h)
	return h
}

// sessions lists the sessions that a client offers for its takes.
func (a *taker) sessions(of *client) (ids []uint64) {
	for _, h := range a.holders {
		if id := h.Session(); h.client == of && id != 0 && !h.ending && (h.adopted == 0 || h.adopted == id) {
			ids = append(ids, uint64(id))
		}
	}
	return ids
}

// holderOf returns the holder of the session that a call has taken its scope with, and adopts that session if it is new.
func (a *taker) holderOf(k *takeCall, id core.SessionID) *holder {
	i := slices.IndexFunc(a.holders, func(h *holder) bool { return h.adopted == id })
	if i >= 0 || slices.Contains(k.request.Sessions, uint64(id)) {
		a.w.probe(probeKnownSession)
		return a.holders[max(i, 0)]
	}
	a.w.probe(probeNewSession)
	g := a.c.replica.Registry()
	s, _ := g.Session(id)
	h := a.addHolder(k.client, s.TTL)
	h.Adopt(id, g.Revision(), a.c.ttl)
	h.adopted, k.client.opening = id, a.newID()
	return h
}

func (a *taker) Attach() *lease.Member {
	a.shared.opening = a.newID()
	return a.addHolder(&a.shared, a.c.ttl).Member
}

func (a *taker) Step(m core.ReplicaMessage)  { a.holders[0].Step(a.c.now(), m) }
func (a *taker) Wants(*logpb.ScopeSpec) bool { return false }
func (a *taker) Deaf() bool                  { return false }

func (a *taker) Close() {
	a.calls = nil
	a.queue.Clear()
	for _, h := range a.holders {
		h.Close()
	}
}

// Turn sends the messages of all members itself, because each has a connection of its own.
func (a *taker) Turn() lease.MemberEmission {
	for _, k := range a.calls {
		k.advance()
	}
	a.calls = slices.DeleteFunc(a.calls, func(k *takeCall) bool { return k.state == over })
	for i, h := range a.holders {
		if !h.Closed() {
			a.tidy(h)
			a.flush(core.ConnID(i+1), h)
		}
	}
	a.publishTickets()
	return lease.MemberEmission{}
}

func (a *taker) flush(conn core.ConnID, h *holder) {
	h.Tick(a.c.now())
	out := h.TakeOutput()
	for _, m := range out.Messages {
		for _, st := range append(m.Command.GetOpenSession().GetStands(), m.Command.GetStand()) {
			if st != nil {
				st.Declare = true // as the API does
			}
		}
		a.c.inbox = append(a.c.inbox, log.Input{Member: &log.MemberInput{Conn: conn, Message: m}})
	}
	for i := range out.Changes {
		a.checkChange(a.c, h, &out.Changes[i])
	}
}

// deadline is when a member must next be given a turn.
func (a *taker) deadline() core.Time {
	due := core.Never
	for _, h := range a.holders {
		due = min(due, h.Deadline())
	}
	return due
}

// tidy gives back what was won for calls that have left, and closes an adopted session that no call needs.
func (a *taker) tidy(h *holder) {
	for _, held := range h.Held(a.c.now()) {
		if !slices.ContainsFunc(a.calls, func(k *takeCall) bool { return k.scope == held.Scope && k.mayUse(h) }) {
			a.giveBack(h, held.Scope, held.Fence)
		}
	}
	if h.adopted == 0 || slices.ContainsFunc(a.calls, func(k *takeCall) bool { return k.mayUse(h) }) {
		h.usedAt = a.w.Now
	}
	if h.ending = h.ending || a.w.since(h.usedAt) > keepSession; h.ending && h.Session() != 0 && !h.Reporting("") {
		h.Close()
	}
}

func (a *taker) giveBack(h *holder, scope string, fence uint64) {
	a.w.tracef("%s gives %s back under fence %d", a.c.Name, scope, fence)
	a.checks.givenBack[fence] = true
	h.GiveBack(scope, fence)
}

func (a *taker) publishTickets() {
	if a.queue.Demand(a.c.now()); a.publishing || a.identity == "" {
		return
	}
	r := a.queue.Publication(a.moment(), true)
	if r == nil {
		return
	}
	r.Identity, a.publishing = a.identity, true
	a.w.startCall(a.c, &store.Call{Renew: r, Timeout: sec}, func(reply *store.Reply) {
		pause := 250 * ms
		if reply.Status == store.OK {
			a.queue.Published()
			pause = 5 * ms
		}
		a.c.after(pause, func() { a.publishing = false })
	})
}
