package registry

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
)

// Filter limits a stream to some scopes.
type Filter struct {
	Scope string // an id or a pattern, see [core.CheckScopePattern]; empty: all scopes
}

func (f Filter) admits(scope string) bool { return f.Scope == "" || core.MatchScope(f.Scope, scope) }

// single reports whether the filter names one scope.
func (f Filter) single() bool { return f.Scope != "" && !strings.HasSuffix(f.Scope, "*") }

// Subscription is one reader's position in the event stream of one replica. It is a cursor into
// the history and not a queue, so a slow reader costs nothing and blocks nothing.
//
// The stream begins with a snapshot at one revision (SNAPSHOT items) and its end marker (OBSERVED,
// ReasonSnapshotEnd), followed by every later event in order. If events that the reader has not
// seen are no longer kept, it gets an OBSERVED item with ReasonResync and a new snapshot. Events
// are never skipped silently.
type Subscription struct {
	filter       Filter
	started      bool
	cursor       core.Cursor
	snapshotLeft *Listing     // the rest of the snapshot, to deliver after pending; nil: none
	pending      []StreamItem // renewal and marker items to deliver before further events
	renewals     *renewals    // nil: renewals are not reported
}

// StreamItem is one item of a [Subscription]: an event, a leader in a snapshot, a renewal or a marker.
type StreamItem struct {
	Kind core.EventKind
	// Cursor resumes the stream after this item. It is zero within a snapshot, because a reader
	// that stops there must start over, and for RENEWED, which is not in the log.
	Cursor core.Cursor
	Token  *core.Token  // SNAPSHOT, RENEWED: a leader's token
	Record *core.Record // nil unless the item is an event from the log
	Reason string       // OBSERVED: ReasonSnapshotEnd or ReasonResync
}

// NewSubscription returns a stream that resumes after the cursor; nil starts with a snapshot.
func NewSubscription(f Filter, resume *core.Cursor) *Subscription {
	s := &Subscription{filter: f}
	if resume != nil {
		s.started, s.cursor = true, *resume
	}
	return s
}

// Ahead reports whether the reader has seen a later revision than g. If g only lags, it will catch
// up. But if g is known to hold everything acknowledged (after a linearizable read), the reader's
// cursor comes from another history, and the caller must call [Subscription.Resync].
func (s *Subscription) Ahead(g *Registry) bool {
	return s.started && s.cursor.Revision > g.m.State.Revision
}

// Resync restarts the stream with an OBSERVED item with ReasonResync, then a snapshot.
func (s *Subscription) Resync() {
	s.started = false
	s.pending = []StreamItem{{Kind: core.EventObserved, Reason: core.ReasonResync}}
}

// SkipTo moves a reader that has read everything to a later cursor. The caller must know that no event up to there passes
// the filter.
func (s *Subscription) SkipTo(c core.Cursor) {
	if c.Compare(s.cursor) > 0 {
		s.cursor = c
	}
}

// Poll returns the next items, at most limit. There are none if nothing is new or if g is behind
// the reader's cursor.
func (s *Subscription) Poll(g *Registry, limit int) []StreamItem {
	var items []StreamItem
	for len(items) < limit {
		if !s.started {
			s.snapshot(g)
		}
		if n := min(limit-len(items), len(s.pending)); n > 0 {
			items = append(items, s.pending[:n]...)
			s.pending = s.pending[n:]
			continue
		}
		if s.snapshotLeft != nil {
			for _, t := range s.snapshotLeft.take(limit-len(items), s.filter) {
				items = append(items, StreamItem{Kind: core.EventSnapshot, Token: &t})
			}
			if len(s.snapshotLeft.scopes) == 0 {
				s.snapshotLeft = nil
				s.pending = append(s.pending, StreamItem{Kind: core.EventObserved, Reason: core.ReasonSnapshotEnd, Cursor: s.cursor})
			}
			continue
		}
		more, progressed := s.events(g, limit-len(items))
		items = append(items, more...)
		if !progressed {
			break
		}
	}
	return items
}

// snapshot begins a snapshot of the current leaders that pass the filter.
func (s *Subscription) snapshot(g *Registry) {
	s.renewals.elected()
	s.snapshotLeft = &Listing{}
	if !s.filter.single() {
		s.snapshotLeft = g.List()
	} else if t, led := g.Token(s.filter.Scope); led {
		s.pending = append(s.pending, StreamItem{Kind: core.EventSnapshot, Token: &t})
	}
	s.cursor = g.EndCursor()
	s.started = true
}

// events returns the next events that pass the filter. progressed is false if there are no further
// records.
func (s *Subscription) events(g *Registry, limit int) (items []StreamItem, progressed bool) {
	if s.Ahead(g) {
		return nil, false
	}
	if origin, isNew := g.Origin(); isNew && s.cursor.Revision <= origin.Index { // the reader asks for all events, and the jump skipped none
		s.cursor = core.Cursor{Revision: origin.First}
	}
	records, ok := g.History().After(s.cursor, limit)
	if !ok {
		s.Resync()
		return nil, true
	}
	for _, r := range records {
		s.cursor = core.CursorOf(r)
		if core.EventKind(r.Kind) == core.EventElected {
			s.renewals.elected()
		}
		if s.filter.admits(r.Scope) {
			items = append(items, StreamItem{Kind: core.EventKind(r.Kind), Cursor: s.cursor, Record: r})
		}
	}
	return items, len(records) > 0
}

// renewals tracks the RENEWED items of one reader. Each leader is reported once per KeepaliveInterval of its session, and
// once more when it is marked unresponsive, since the end of its lease is known only then.
type renewals struct {
	latest map[core.SessionID]renewal // the latest renewal reported for each leader
	next   core.Time                  // nothing is due before this time, unless a leader is elected
	steady bool                       // no leader was marked unresponsive when all were last examined
}

type renewal struct {
	at           core.Time
	unresponsive bool // the session was marked unresponsive
}

// WithRenewals makes [Subscription.PollAt] report renewals.
func (s *Subscription) WithRenewals() *Subscription {
	s.renewals = &renewals{latest: map[core.SessionID]renewal{}, next: core.MinTime}
	return s
}

// Renews reports whether the reader asked for renewals.
func (s *Subscription) Renews() bool { return s.renewals != nil }

// AwaitsAnyEntry reports whether an entry without a matching event may give the reader a renewal, for example because a
// leader is no longer marked unresponsive.
func (s *Subscription) AwaitsAnyEntry() bool { return s.renewals != nil && !s.renewals.steady }

// PollAt is like [Subscription.Poll] for a stream with renewals. lastContact is when the replica last had contact with a
// registrar; see Replica.Heard in package replica. next is when to call PollAt again if nothing changes earlier; without
// renewals it is [core.Never].
func (s *Subscription) PollAt(now, lastContact core.Time, g *Registry, limit int) (items []StreamItem, next core.Time) {
	items = s.Poll(g, limit)
	if len(items) == limit {
		return items, now
	}
	next = s.renew(now, lastContact, g, limit-len(items))
	return append(items, s.Poll(g, limit-len(items))...), next
}

// elected makes the next poll examine all leaders, since there may be new ones. r may be nil.
func (r *renewals) elected() {
	if r != nil {
		r.next = core.MinTime
	}
}

// renewalWindow is how many leaderships one poll examines for renewals, even if none passes the filter.
const renewalWindow = 2048

// renew queues RENEWED items for a reader that has read everything else, for at most about room
// leaderships, and returns when to call it again. Without a registrar no lease is renewed, so a
// replica that has had no contact with one for a TTL reports nothing: another member may lead by now.
func (s *Subscription) renew(now, lastContact core.Time, g *Registry, room int) (next core.Time) {
	r := s.renewals
	if r == nil || s.Ahead(g) { // the reader may have seen these leaderships end
		return core.Never
	}
	if now < r.next {
		return r.next
	}
	next = core.Never
	unresponsive, examined := false, 0
	for _, leader := range s.leaders(g) {
		if len(s.pending) >= room || examined >= renewalWindow {
			return now // continue later, so as not to block the registry for long
		}
		ttl := time.Duration(leader.TtlNs)
		every := core.KeepaliveInterval(ttl)
		last, known := r.latest[leader.ID()]
		// Leaders are reported up to half an interval early, so that one call serves many of them.
		due := !known || last.unresponsive != leader.Noted || !leader.Noted && now.Sub(last.at) >= every/2
		if due && now.Sub(lastContact) < ttl {
			last = renewal{now, leader.Noted}
			r.latest[leader.ID()] = last
			examined += s.queueRenewals(leader)
		}
		if unresponsive = unresponsive || leader.Noted; !leader.Noted {
			next = min(next, max(last.at, now.Add(-every/2)).Add(every))
		}
	}
	maps.DeleteFunc(r.latest, func(id core.SessionID, _ renewal) bool { return g.m.Sessions[id] == nil })
	r.steady = !unresponsive
	if r.next = next; unresponsive {
		r.next = now // the next entry may remove the unresponsive mark
	}
	return next
}

// leaders lists the sessions that lead scopes the reader is interested in.
func (s *Subscription) leaders(g *Registry) (leading []*session) {
	if s.filter.single() {
		if sc := g.m.Scopes[s.filter.Scope]; sc != nil && sc.LeaderSession != nil && !sc.Orphaned() {
			leading = append(leading, sc.LeaderSession)
		}
		return leading
	}
	for _, p := range g.m.State.Sessions {
		if leader := g.m.Sessions[core.SessionID(p.Id)]; len(leader.Leads) > 0 {
			leading = append(leading, leader)
		}
	}
	return leading
}

// queueRenewals returns how many leaderships it has examined.
func (s *Subscription) queueRenewals(leader *session) int {
	ids, examined := []string{s.filter.Scope}, 1
	if !s.filter.single() {
		ids, examined = core.SortedKeysWhere(leader.Leads, func(sc *scope) bool { return s.filter.admits(sc.Spec.Id) }), len(leader.Leads)
	}
	tokens := make([]core.Token, len(ids))
	s.pending = slices.Grow(s.pending, len(ids))
	for i, id := range ids {
		tokens[i] = leader.Leads[id].Token()
		s.pending = append(s.pending, StreamItem{Kind: core.EventRenewed, Token: &tokens[i]})
	}
	return examined
}
