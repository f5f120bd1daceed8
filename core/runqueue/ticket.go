package runqueue

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// A caller for which the order matters publishes a ticket, and nobody takes a scope while a better ticket exists. The tickets
// of a copy are one hint in the store. They are not in the log, so they cost other copies no transaction, and they need
// neither a session nor a connection. A lost ticket or a wrong clock can only change the order.

const (
	ticketsPrefix = "w-"
	// TicketLife is how long tickets count after they were written, and so how long a dead waiter can delay others.
	TicketLife = 6 * time.Second
	// maxTickets limits the tickets that one copy publishes. They are for its oldest calls.
	maxTickets = 64
	// maxDropped keeps a call within etcd's limit on the operations of a transaction.
	maxDropped = 32
)

type ticket struct {
	Scope   string `json:"scope"`
	Rank    int64  `json:"rank"`
	SinceNs int64  `json:"since"`
	ID      uint32 `json:"id"` // random; it breaks ties
	Member  string `json:"member"`
}

// compareTickets sorts the best ticket first.
func compareTickets(a, b ticket) int {
	return cmp.Or(cmp.Compare(b.Rank, a.Rank), cmp.Compare(a.SinceNs, b.SinceNs), cmp.Compare(a.ID, b.ID))
}

// sheet is the hint with the tickets of one copy.
type sheet struct {
	WallNs  int64    `json:"at"`
	Tickets []ticket `json:"tickets"`

	name, raw string
	changedAt core.Time // when this copy first saw this value
	renewed   bool      // it has seen another before
}

// live reports whether the writer still waits. The wall clocks decide only until this copy has seen the sheet change.
func (s *sheet) live(at Moment) bool {
	return at.Now.Sub(s.changedAt) < TicketLife && (s.renewed || time.Duration(at.WallNs-s.WallNs).Abs() < TicketLife)
}

// readTickets keeps the other copies' sheets from a fetch.
func (q *Queue) readTickets(at Moment, hints []store.Cell) {
	before := map[string]*sheet{}
	for _, s := range q.sheets {
		before[s.name] = s
	}
	q.sheets, q.abandoned = nil, nil
	for _, h := range hints {
		if !strings.HasPrefix(h.Name, ticketsPrefix) || h.Name == q.name {
			continue
		}
		s := before[h.Name]
		if s == nil || s.raw != string(h.Value) {
			s = &sheet{name: h.Name, raw: string(h.Value), changedAt: at.Now, renewed: s != nil}
			if json.Unmarshal(h.Value, s) != nil || len(s.Tickets) > maxTickets {
				s.Tickets = nil
			}
		}
		if q.sheets = append(q.sheets, s); !s.live(at) && len(q.abandoned) < maxDropped {
			q.abandoned = append(q.abandoned, h.Name)
		}
	}
}

// line returns the tickets of the other callers of a scope, best first.
func (q *Queue) line(at Moment, c *Call) (all []ticket) {
	for _, s := range q.sheets {
		for _, t := range s.Tickets {
			if t.Scope == c.r.Scope() && s.live(at) {
				t.Member = core.RunError(t.Member) // it is printed
				all = append(all, t)
			}
		}
	}
	for _, other := range q.scopes[c.r.Scope()] {
		if other != c && other.queued {
			all = append(all, other.ticket)
		}
	}
	slices.SortFunc(all, compareTickets)
	return all
}

// ownTickets returns the tickets to publish.
func (q *Queue) ownTickets() (all []ticket) {
	for _, scope := range core.SortedKeys(q.scopes) {
		for _, c := range q.scopes[scope] {
			if c.queued {
				all = append(all, c.ticket)
			}
		}
	}
	slices.SortFunc(all, func(a, b ticket) int { return cmp.Or(cmp.Compare(a.SinceNs, b.SinceNs), cmp.Compare(a.ID, b.ID)) })
	return all[:min(len(all), maxTickets)]
}

// publication is one write of this copy's tickets.
type publication struct {
	tickets []ticket
	at      core.Time
}

// Publication returns the write that is due if this copy's tickets have changed, or if renew is true and they are getting old.
// Otherwise it returns nil. The first and the last write of a wait also delete the tickets of dead copies.
func (q *Queue) Publication(at Moment, renew bool) *store.Renew {
	own, abandoned := q.ownTickets(), slices.Clone(q.abandoned)
	if slices.Equal(own, q.published.tickets) && (!renew || len(own) == 0 || at.Now.Sub(q.published.at) < TicketLife/4) {
		return nil
	}
	q.publishing = publication{own, at.Now}
	change := &store.Renew{DropHints: append(abandoned, q.name)}
	if len(own) > 0 {
		value, _ := json.Marshal(sheet{WallNs: at.WallNs, Tickets: own}) // it has only strings and integers
		if change.Hints, change.DropHints = []store.Cell{{Name: q.name, Value: value}}, nil; len(q.published.tickets) == 0 {
			change.DropHints = abandoned
		}
	}
	return change
}

// Published reports that the store has accepted the latest [Queue.Publication].
func (q *Queue) Published() { q.published = q.publishing }
