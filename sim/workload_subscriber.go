package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// subscriber follows the event stream of one replica after another, resuming where it
// stopped.
type subscriber struct {
	w      *World
	rng    *rand.Rand
	scope  string // whose events it wants; empty: all
	from   int    // index of the replica
	life   int    // its incarnation
	stream *registry.Subscription
	seen   uint64 // the revision at which it was last compared
	// stale are the scopes that have changed on the replica since then.
	stale  []string
	checks *check.FaithfulStream
	// renewed is when the stream last reported each leader. It lacks those that the stream had a reason to leave out since.
	renewed map[core.SessionID]core.Time
}

func newSubscriber(w *World, i int, rng *rand.Rand) *subscriber {
	scope := ""
	if w.scenario.AlikeNames && i%2 == 1 {
		scope = w.scenario.scopeName(rng.IntN(w.scenario.Scopes))
	}
	return &subscriber{w: w, rng: rng, scope: scope, checks: check.NewFaithfulStream(w.checks.violated, w.checks.chronicle, fmt.Sprint("subscriber-", i+1), scope)}
}

func (s *subscriber) begin() {
	s.checks.Restart()
	s.move()
}

// move changes to another replica now and then, and sometimes starts over.
func (s *subscriber) move() {
	running := s.w.running()
	s.from, s.stream = int(running[s.rng.IntN(len(running))].id)-1, nil
	if s.rng.IntN(8) == 0 {
		s.checks.Restart()
	}
	s.w.After(spread(s.rng, 3*sec), s.move)
}

// turned reads what a turn of its replica added; one time in four it leaves that for later.
func (s *subscriber) turned(r *replica) {
	if r != s.w.replicas[s.from] || s.rng.IntN(4) == 0 || s.w.lost(r.core.Registry().Revision()) {
		return
	}
	s.read(r, 1+s.rng.IntN(16))
}

func (s *subscriber) attach(r *replica) {
	s.life, s.seen, s.renewed = r.Incarnation, 0, map[core.SessionID]core.Time{}
	var resume *core.Cursor
	if s.checks.Whole() {
		c, err := core.ParseCursor(s.checks.Cursor().String()) // as in Last-Event-ID
		if err != nil || c != s.checks.Cursor() {
			s.w.checks.failf(check.FaithfulStreamProperty, "", "the cursor %+v is read back as %+v: %v", s.checks.Cursor(), c, err)
		}
		resume = &c
	} else {
		s.checks.Restart()
	}
	s.stream = registry.NewSubscription(registry.Filter{Scope: s.scope}, resume)
	if s.w.scenario.Workload.AllOptions {
		s.stream.WithRenewals()
	}
}

func (s *subscriber) read(r *replica, limit int) {
	if s.stream == nil || s.life != r.Incarnation {
		s.attach(r)
	}
	g := r.core.Registry()
	now := r.Clock.At(s.w.Now)
	items, _ := s.stream.PollAt(now, r.core.Heard(now), g, limit)
	if now.Sub(r.core.Heard(now)) >= g.ShortestTTL() { // then it must not report leases as renewed
		clear(s.renewed)
	}
	for i := range items {
		if items[i].Kind == core.EventRenewed {
			s.w.checkRenewal(r, items[i].Token)
			s.renewed[items[i].Token.Session] = now
			continue
		}
		s.w.Digest.Words(uint64(items[i].Kind), items[i].Cursor.Revision, uint64(items[i].Cursor.Ordinal))
		if items[i].Reason == core.ReasonResync {
			s.w.probe("stream resynchronised")
		}
		s.checks.Item(s.w.Now, items[i])
	}
	if len(items) < limit && !s.checks.Whole() {
		s.w.checks.failf(check.FaithfulStreamProperty, "", "a stream of %s has no more items, but its snapshot is incomplete", r.Name)
	}
	if len(items) < limit && (len(items) > 0 || s.seen != g.Revision()) {
		s.compare(g)
		s.checkRenewed(r, now)
	}
}

// checkRenewed checks that a stream which has been read to its end reports each responsive leader once per keepalive interval.
func (s *subscriber) checkRenewed(r *replica, now core.Time) {
	g := r.core.Registry()
	if !s.stream.Renews() || s.scope != "" || s.w.checks.light {
		return
	}
	for _, x := range g.State().Sessions {
		id, ttl := core.SessionID(x.Id), time.Duration(x.TtlNs)
		last, known := s.renewed[id]
		if !known || x.Noted || s.stream.Ahead(g) || len(g.LedBy(id, 1)) == 0 {
			delete(s.renewed, id)
		} else if now.Sub(last) > core.KeepaliveInterval(ttl) {
			s.w.checks.failf(check.FaithfulStreamProperty, "", "%s has reported no renewal of session %d for %v", r.Name, id, now.Sub(last))
		}
	}
}

// compare compares the leaders according to the stream with those of the replica: all of them the first time,
// and then those that changed.
func (s *subscriber) compare(g *registry.Registry) {
	if !s.checks.Whole() || s.checks.Cursor().Revision > g.Revision() {
		return
	}
	if s.seen == 0 {
		s.checks.CaughtUp(s.w.Now, g.Revision(), g.Tokens())
	} else {
		s.checks.CaughtUpAgain(s.w.Now, g, s.stale)
	}
	s.seen, s.stale = g.Revision(), s.stale[:0]
}

// changed notes the scopes that changed on a replica.
func (s *subscriber) changed(r *replica, scopes []string) {
	if r == s.w.replicas[s.from] && s.seen != 0 {
		s.stale = append(s.stale, scopes...)
	}
}

// finish reads the stream to its end.
func (s *subscriber) finish() {
	r := s.w.replicas[s.from]
	if r.core == nil || s.w.lost(r.core.Registry().Revision()) {
		return
	}
	s.seen = 0
	s.read(r, core.MaxHistory)
}
