package direct

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// keeper makes the decisions of a registrar's [lease.Keeper] from the renewals in the store. It tracks no pending
// decision: each is appended right after the entry that it was made from, or not at all.
type keeper struct {
	env       *log.Env
	own       map[core.SessionID]*ownSession
	watched   map[core.SessionID]*watchedSession
	excusedAt core.Time // when the store last failed or was slow
	acks      []lease.KeeperAck
}

// ownSession is a session whose member is attached to this copy.
type ownSession struct {
	conn core.ConnID
	// The latest keepalive that has reached each stage.
	received, writing, written, checking, acked keepalive
	// lapsedAt is when an acknowledgement may have come too late. Only a later keepalive shows that the member has kept the session.
	lapsedAt core.Time
	// See resume.go.
	changedAt uint64 // the latest revision that may have changed the session
	fate      fate
	mustSee   uint64 // the view position below which keepalives do not count
	// See stamp.go.
	jobTTL      time.Duration // 0: it needs no stamps
	heartbeatAt core.Time     // when the latest heartbeat was sent
	// See refusal.go.
	required core.Claim
}

// ackedAge returns how much of the lease has passed. It is 0 before the first acknowledgement.
func (o *ownSession) ackedAge(now core.Time) time.Duration {
	if o.acked.number == 0 {
		return 0
	}
	return now.Sub(o.acked.at)
}

// keepalive is the number of a keepalive, and when and where this copy received it.
type keepalive struct {
	number uint64
	at     core.Time
	conn   core.ConnID
}

// watchedSession is what this copy has seen of a live session's renewals.
type watchedSession struct {
	number  uint64    // 0: none
	heardAt core.Time // when this copy first saw that number, so the keepalive was sent earlier
	noted   bool      // the session was marked unresponsive at the previous fetch
	renewed bool      // this copy has seen the number or the heartbeat change
	stale   bool      // by the wall clocks its lease is over, and this copy has not seen it renewed
	job     bool      // it has the long lease of a job
	// See overdue.go.
	heartbeat  string
	quietSince core.Time // when this copy first saw that heartbeat; Never: it does not watch for one
	overdueEnd core.Time // see [Log.NextOverdue]
	undated    bool      // no stamp dates its lease
	stamped    bool      // by this copy
}

func newKeeper(env *log.Env) keeper {
	return keeper{env: env, own: map[core.SessionID]*ownSession{}, watched: map[core.SessionID]*watchedSession{}, excusedAt: core.MinTime}
}

// Renew takes a keepalive of a member that is attached to this copy.
func (l *Log) Renew(conn core.ConnID, k *core.Keepalive) {
	s, live := l.env.Registry.Session(k.Session)
	if !live {
		return
	}
	o := l.keeper.own[k.Session]
	if o == nil {
		o = &ownSession{changedAt: l.env.Registry.Revision(), heartbeatAt: core.MinTime}
		l.keeper.own[k.Session] = o
		l.keeper.noteSuccessor(conn, k.Session)
	}
	l.noteJob(&s)
	if k.Number > o.received.number && k.ViewPosition >= o.mustSee {
		o.conn, o.received = conn, keepalive{k.Number, l.env.Now, conn}
	}
}

// TakeAcks returns and clears the pending acknowledgements.
func (l *Log) TakeAcks() []lease.KeeperAck {
	acks := l.keeper.acks
	l.keeper.acks = nil
	return acks
}

// unwritten lists the sessions with a keepalive to write. A member that has not answered an eviction renews nothing,
// so its session expires like that of a silent member.
func (k *keeper) unwritten() []core.SessionID {
	ids := core.SortedKeysWhere(k.own, func(o *ownSession) bool { return o.received.number > o.written.number && o.fate == kept })
	return slices.DeleteFunc(ids, func(id core.SessionID) bool {
		s, _ := k.env.Registry.Session(id)
		return s.Insisted
	})
}

// leaseAwaitsAppend reports whether a lease of this copy cannot be renewed until an entry is appended: a resignation after
// an eviction, or the end of a mark as unresponsive.
func (k *keeper) leaseAwaitsAppend() bool {
	return slices.ContainsFunc(core.SortedKeys(k.own), func(id core.SessionID) bool {
		s, _ := k.env.Registry.Session(id)
		return s.Insisted || s.Noted
	})
}

func (k *keeper) wantsWrite() bool { return len(k.unwritten()) > 0 }

func (k *keeper) beginWrite() (renewals []store.Renewal) {
	ids := k.unwritten()
	for _, id := range ids[:min(len(ids), maxSessionsPerCall)] {
		o := k.own[id]
		o.writing = o.received
		renewals = append(renewals, store.Renewal{Session: id, Number: o.writing.number, WallNs: k.env.Wall})
	}
	return renewals
}

func (k *keeper) endWrite(succeeded bool) {
	for _, id := range core.SortedKeys(k.own) {
		if o := k.own[id]; succeeded {
			o.written = o.writing
		} else {
			o.writing = o.written
		}
	}
}

// beginFetch notes which keepalives the fetch can confirm: those that were written before it began.
func (k *keeper) beginFetch() {
	for _, id := range core.SortedKeys(k.own) {
		k.own[id].checking = k.own[id].written
	}
}

// excuse postpones marking sessions unresponsive, because the store may have kept their copies from renewing.
func (k *keeper) excuse() { k.excusedAt = k.env.Now }

// observe handles the renewals of a fetch, whose entries the registry must have applied. It returns the decisions for
// the next entry, and when another fetch could lead to more. jumpedAt and sightedAt say when this host first saw the
// latest jump and a session's renewal. byClocks is [Log.endsByClocks].
func (k *keeper) observe(
	began, jumpedAt core.Time, renewals map[core.SessionID]store.Renewal, sightedAt func(core.SessionID) core.Time,
	byClocks func(*registry.SessionStatus, *watchedSession) core.Time,
) (decisions []*logpb.KeeperDecision, next core.Time) {
	next = core.Never
	watched := make(map[core.SessionID]*watchedSession, len(k.watched))
	for _, s := range k.env.Registry.Sessions() {
		w, number := k.watched[s.ID], renewals[s.ID].Number
		revived := w != nil && w.noted && w.number != number
		if w == nil || w.number != number {
			w = &watchedSession{number: number, heardAt: k.env.Now, renewed: w != nil, job: core.IsJobLease(s.TTL)}
			w.quietSince = core.Never
		}
		watched[s.ID], w.noted, w.heardAt = w, s.Noted, min(w.heardAt, sightedAt(s.ID))
		w.stale = !w.renewed && k.own[s.ID] == nil && k.silentFor(s.ID, renewals) > s.TTL
		held := k.acknowledge(&s, number)
		kind, at := k.nextDecision(&s, w)
		cancels := s.Noted && (revived || held)
		if s.SuspendedAt != 0 { // every acknowledged renewal came before the jump, whatever the store holds now
			cancels, at = k.resumes(&s), jumpedAt.Add(k.env.Config.Epsilon.Stretch(s.TTL))
		}
		at = min(at, byClocks(&s, w))
		if cancels {
			kind, at = logpb.KeeperDecision_KIND_CANCEL, began
		}
		if at > began {
			next = min(next, at)
			continue
		}
		silent := int64(max(began.Sub(w.heardAt), 0))
		decisions = append(decisions, &logpb.KeeperDecision{Kind: kind, Session: uint64(s.ID), AgeNs: silent, SilentNs: silent})
	}
	k.watched = watched
	maps.DeleteFunc(k.own, func(id core.SessionID, _ *ownSession) bool { return watched[id] == nil })
	return decisions, next
}

// acknowledge answers the keepalive that the fetch has confirmed. It reports whether the answer must wait, because the
// session is marked unresponsive: another copy may be expiring it without having seen this keepalive.
func (k *keeper) acknowledge(s *registry.SessionStatus, stored uint64) (held bool) {
	o := k.own[s.ID]
	switch {
	case o == nil || o.checking == o.acked || o.fate != kept:
		return false
	case stored < o.checking.number: // the read is stale, or the store has lost the renewal
		return false
	case s.Noted:
		return true
	}
	if o.ackedAge(k.env.Now) > s.TTL*3/4 {
		o.lapsedAt = k.env.Now
	}
	o.acked = o.checking
	// Over HTTP, each keepalive waits on a connection of its own, and the next one may have come before a far store has answered.
	for _, conn := range slices.Compact([]core.ConnID{o.acked.conn, o.conn}) {
		k.acks = append(k.acks, lease.KeeperAck{Ack: &core.Ack{Session: s.ID, Number: o.acked.number}, Home: k.env.Config.ID, Conn: conn})
	}
	return false
}

// nextDecision returns what happens to a session that stays silent, and when.
func (k *keeper) nextDecision(s *registry.SessionStatus, w *watchedSession) (logpb.KeeperDecision_Kind, core.Time) {
	expiry := w.heardAt.Add(k.env.Config.Epsilon.Stretch(s.TTL))
	if s.Noted {
		return logpb.KeeperDecision_KIND_EXPIRE, expiry
	}
	return logpb.KeeperDecision_KIND_NOTE, min(expiry, max(w.heardAt, k.excusedAt).Add(core.NoteAfter(s.TTL)))
}

// ownsOldest reports whether no responsive session is older than this copy's. Jobs do not count, because it takes
// too long to notice that one has died. Nor do stale sessions, which short-lived copies may never get to expire.
func (k *keeper) ownsOldest() bool {
	responsive := core.SortedKeysWhere(k.watched, func(w *watchedSession) bool { return !w.noted && !w.job && !w.stale })
	return len(responsive) == 0 || k.own[responsive[0]] != nil
}

// StewardLooksDead reports whether only this copy's wall clock says that the oldest responsive session is dead. That lasts until
// the session is renewed or marked unresponsive.
func (l *Log) StewardLooksDead() bool {
	responsive := core.SortedKeysWhere(l.keeper.watched, func(w *watchedSession) bool { return !w.noted && !w.job })
	return len(responsive) > 0 && l.keeper.watched[responsive[0]].stale
}

// Seniority returns how many responsive sessions of services are older than this copy's, or false if it has none.
func (l *Log) Seniority() (older int, ok bool) {
	responsive := core.SortedKeysWhere(l.keeper.watched, func(w *watchedSession) bool { return !w.noted && !w.job })
	responsive = slices.DeleteFunc(responsive, func(id core.SessionID) bool { // the keeper has not seen the entry that is being applied
		_, open := l.env.Registry.Session(id)
		return !open
	})
	older = slices.IndexFunc(responsive, func(id core.SessionID) bool { return l.keeper.own[id] != nil })
	return older, older >= 0
}
