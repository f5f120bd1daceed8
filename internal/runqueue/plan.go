package runqueue

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// A take is made of commands that protocol 5 already has: OpenSession if necessary, Stand, BeginRun and Withdraw. They are
// appended right after the state from which they were planned, so the session's id and the fencing token are known in
// advance. The registry still checks each command. If it refuses one, later takes of the entry name numbers that do not exist
// yet, and are refused too.

// maxPlanned leaves a quarter of an entry to other commands.
const maxPlanned = core.MaxBatch*3/4 - 4

// ticketsCountWithin is how long a copy may take a scope again after its own run without reading the tickets.
const ticketsCountWithin = 100 * time.Millisecond

// derivedID returns the request id of a further command of a request.
func derivedID(id string, part any) string {
	return fmt.Sprintf("take/%.12x", sha256.Sum256(fmt.Append(nil, id, "/", part)))
}

// opening returns the request id under which a session for the run is opened.
func (r *Request) opening(g *registry.Registry) string {
	return derivedID(r.Open.RequestId, r.lease(g))
}

// Fetched is part of log.Planner.
func (q *Queue) Fetched(g *registry.Registry, wallNs int64, hints []store.Cell) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.readTickets(hints, wallNs)
	q.readAt, q.readRevision = time.Now(), g.Revision()
}

// Plan is part of log.Planner.
func (q *Queue) Plan(g *registry.Registry, wallNs int64) (_ []*logpb.Command, needsFetch bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.changed)
	q.changed = make(chan struct{})

	p := plan{g: g, opened: map[string]uint64{}}
	var takers []*call
	for _, id := range core.SortedKeys(q.scopes) {
		if c := q.taker(q.scopes[id], &p, wallNs); c != nil {
			takers = append(takers, c)
		}
	}
	// The takes of a new session stay together. If its opening is refused, the next opening gets its id.
	slices.SortStableFunc(takers, func(a, b *call) int {
		return cmp.Or(cmp.Compare(a.Open.RequestId, b.Open.RequestId), cmp.Compare(a.lease(g), b.lease(g)))
	})
	// Tickets come without a notification. If another copy has freed a scope, the fetch of that entry has brought them.
	unread := g.Revision() != q.readRevision && time.Since(q.readAt) > ticketsCountWithin
	for _, c := range takers {
		if unread && c.fence != 0 && c.plannedAt != g.Revision() {
			needsFetch = true
		} else {
			p.take(c)
		}
	}
	return p.commands, needsFetch
}

// taker returns the caller of a scope that takes it now, or nil. It ends the takes that cannot succeed. mu is held.
func (q *Queue) taker(calls []*call, p *plan, wallNs int64) (best *call) {
	for _, c := range calls {
		switch c.judge(p.g, wallNs); {
		case c.decided == nil:
		case c.plannedAt != p.g.Revision() && !q.mayTake(c, p.g, wallNs): // a planned take may be on its way to the store
			close(c.decided)
			c.decided = nil
		case best == nil || compareTickets(c.ticket, best.ticket) < 0:
			best = c
		}
		if c.decided == nil {
			p.wait(c)
		}
	}
	return best
}

func (q *Queue) mayTake(c *call, g *registry.Registry, wallNs int64) bool {
	return g.Reply(c.Begin.RequestId) == nil && q.outlook(c, g, wallNs).Next == Take && (c.session(g) != 0 || g.Reply(c.opening(g)) == nil)
}

// plan is the beginning of the next entry.
type plan struct {
	g        *registry.Registry
	commands []*logpb.Command
	opened   map[string]uint64 // the new sessions, by request id
	elected  uint64
}

func (p *plan) add(c *call, id string, command *logpb.Command) {
	command.RequestId, command.Base, command.Actor, command.CorrelationId = id, p.g.Revision(), c.Begin.Actor, c.Begin.CorrelationId
	p.commands = append(p.commands, p.g.Compatible(command))
}

// wait adds the commands of a caller that waits. Of all copies that plan such a command, only the first appends it.
func (p *plan) wait(c *call) {
	w := c.work
	if c.NoWait || c.verdict != core.KeyDue || len(p.commands) >= maxPlanned { // a caller that is about to leave changes nothing
		return
	}
	if w.Period != nil && !c.history.Knows(w.Key, w.Period) { // it supersedes earlier periods
		period := &logpb.AnnouncePeriod{Scope: w.Scope, Key: w.Key, Period: w.Period}
		p.addOnce(c, "announce", &logpb.Command{Kind: &logpb.Command_AnnouncePeriod{AnnouncePeriod: period}})
	}
	// A drain moves only scopes that have a successor, and the registry does not know of this one.
	sc, _ := p.g.Scope(w.Scope)
	if leader, _ := p.g.Session(sc.Leader.Session); leader.Draining && sc.Ask == nil && c.prospect(p.g).CordonedBy == "" {
		p.addOnce(c, sc.Fence, &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: w.Scope, Fence: sc.Fence, Reason: core.AskDrain}}})
	}
}

// addOnce adds a command unless the registry has answered it, so that a refusal does not repeat.
func (p *plan) addOnce(c *call, name any, command *logpb.Command) {
	if id := derivedID(c.Call, name); p.g.Reply(id) == nil {
		p.add(c, id, command)
	}
}

// take adds the commands of a take. One that does not fit is left to the next entry.
func (p *plan) take(c *call) {
	if len(p.commands) >= maxPlanned {
		return
	}
	opening := c.opening(p.g)
	session := cmp.Or(c.session(p.g), p.opened[opening])
	if session == 0 {
		if len(p.opened) >= room(p.g, c.lease(p.g)) {
			return
		}
		open := proto.CloneOf(c.Open)
		open.GetOpenSession().TtlNs = int64(c.lease(p.g))
		p.add(c, opening, open)
		session = uint64(p.g.NextSession()) + uint64(len(p.opened))
		p.opened[opening] = session
	}
	p.elected++
	id, stand, begin := c.Begin.RequestId, proto.CloneOf(c.Stand), proto.CloneOf(c.work)
	selector := stand.GetStand().Selector
	stand.GetStand().Session, begin.Session, begin.Fence, c.plannedAt = session, session, p.g.LastFence()+p.elected, p.g.Revision()
	p.add(c, derivedID(id, "stand"), stand)
	p.add(c, id, &logpb.Command{Kind: &logpb.Command_BeginRun{BeginRun: begin}})
	p.add(c, derivedID(id, "withdraw"), &logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: session, Selector: selector}}})
}

// Outcome is what a take has done.
type Outcome struct {
	// Token is the leadership that the take has won, while that lasts. Otherwise its fence is 0.
	Token core.Token
	// Attempts is above 0 if the run has begun under Token. Without that, the leadership must be resigned.
	Attempts uint32
	// Refusal is an objection of the registry that another take would meet too.
	Refusal error
}

// OutcomeOf returns the outcome of a request, which is empty if it has appended nothing.
func OutcomeOf(r *Request, g *registry.Registry) (o Outcome) {
	opened, begun := g.Reply(r.opening(g)), g.Reply(r.Begin.RequestId)
	if begun == nil {
		return o
	}
	for _, reply := range []*core.Result{begun, g.Reply(derivedID(r.Begin.RequestId, "stand")), opened} {
		if code := core.Code(reply.GetCode()); code != core.CodeOK && code != core.CodeNotLeader && code != core.CodeNotFound {
			o.Refusal = &core.Error{Code: code, Field: reply.Field, Message: reply.Message}
		}
	}
	t, led := g.Token(r.scope())
	leader, _ := g.Session(t.Session)
	switch running := g.JobHistory(t.Scope).Running(); {
	case !led || uint64(t.Session) != opened.GetSession() && !slices.Contains(r.Sessions, uint64(t.Session)):
	case running != nil && begun.Verdict == core.KeyDue:
		o.Token, o.Attempts = t, begun.Attempts
	case running == nil && len(leader.Stands) == 0: // with a candidacy, the session may have been elected for other work
		o.Token = t
	}
	return o
}
