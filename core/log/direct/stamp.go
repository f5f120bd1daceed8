package direct

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// This file writes and reads the hints that date the lease of a job. overdue.go draws the conclusions from them.

const (
	// The name of such a hint is the prefix, the session, and one of the kinds below.
	jobHintPrefix = "j-"
	// The kinds sort so that a fetch which returns a stamp also returns every hint that could speak against it.
	heartbeatKind = "beat"     // its value changes while the holder's copy reaches the store
	holderKind    = "holder"   // followed by a suffix; written with each renewal
	observerKind  = "observer" // followed by a suffix; written by another copy if the holder's is of no use
	// countdownSuffix marks the hint that a store without a clock drops when the lease is over.
	countdownSuffix = "-countdown"
	stampSuffix     = "-stamp"

	stampFormat = "%d %d %d %d %d"
	// monotonicOnly replaces the stamp of a holder whose lease must not depend on wall clocks.
	monotonicOnly = "monotonic"

	heartbeatEvery = watchFor / 5
	// maxSessionsPerCall keeps a call within etcd's 128 operations, of which a session takes up to five.
	maxSessionsPerCall = 24
)

// stamp dates a moment by which a session had sent its keepalives up to a number, and all those of earlier terms.
type stamp struct {
	term, number uint64
	suspendedAt  uint64 // of the session, as an observer found it
	storeNs      int64  // by the store's clock; 0: it has none, and the stamp has a countdown
	wallNs       int64  // by the writer's clock
}

func jobHintName(id core.SessionID, kind string) string {
	return jobHintPrefix + strconv.FormatUint(uint64(id), 16) + "-" + kind
}

// sessionOfHint returns the session of a job's hint, and false for any other hint.
func sessionOfHint(name string) (core.SessionID, bool) {
	rest, ok := strings.CutPrefix(name, jobHintPrefix)
	digits, _, _ := strings.Cut(rest, "-")
	id, err := strconv.ParseUint(digits, 16, 63)
	return core.SessionID(id), ok && err == nil
}

// jobHint returns a hint's value as of the latest fetch. It is empty if there is none.
func (l *Log) jobHint(id core.SessionID, kind string) string { return l.hint(jobHintName(id, kind)) }

func (l *Log) hint(name string) string {
	i, found := slices.BinarySearchFunc(l.latest.Hints, name, func(h store.Cell, name string) int { return strings.Compare(h.Name, name) })
	if !found {
		return ""
	}
	return string(l.latest.Hints[i].Value)
}

// readStamp returns a session's stamp of a kind, if that covers the session's latest renewal.
func (l *Log) readStamp(id core.SessionID, kind string) (s stamp, ok bool) {
	_, err := fmt.Sscanf(l.jobHint(id, kind+stampSuffix), stampFormat, &s.term, &s.number, &s.suspendedAt, &s.storeNs, &s.wallNs)
	return s, err == nil && s.number >= l.latest.Renewals[id].Number
}

// addStamp dates s with the present, and adds it to a call.
func (l *Log) addStamp(r *store.Renew, id core.SessionID, kind string, s stamp) {
	epsilon := l.env.Config.Epsilon
	s.term, s.wallNs = l.term, l.env.Wall
	if read := l.latest.Clock.NowNs; read != 0 { // the store's clock cannot show more than this by now
		s.storeNs = read + int64(epsilon.Stretch(l.env.Now.Sub(l.fetchedAt)))
	} else {
		if r.Countdowns == nil {
			r.Countdowns = map[string]time.Duration{}
		}
		session, _ := l.env.Registry.Session(id)
		r.Countdowns[jobHintName(id, kind+countdownSuffix)] = epsilon.Stretch(session.TTL)
	}
	value := fmt.Appendf(nil, stampFormat, s.term, s.number, s.suspendedAt, s.storeNs, s.wallNs)
	r.Hints = append(r.Hints, store.Cell{Name: jobHintName(id, kind+stampSuffix), Value: value})
}

// nextHeartbeat returns when a session of this copy needs a heartbeat. Heartbeats renew nothing, and end with the lease.
func (l *Log) nextHeartbeat(o *ownSession) core.Time {
	at := o.heartbeatAt.Add(heartbeatEvery)
	if o.jobTTL == 0 || o.written.number == 0 || l.latest.Clock == nil || at > o.written.at.Add(l.env.Config.Epsilon.Stretch(o.jobTTL)) {
		return core.Never
	}
	return at
}

// heartbeatsDue lists the sessions that need a heartbeat before a time, the most urgent first.
func (l *Log) heartbeatsDue(before core.Time) []core.SessionID {
	own := l.keeper.own
	ids := core.SortedKeysWhere(own, func(o *ownSession) bool { return l.nextHeartbeat(o) < before })
	slices.SortStableFunc(ids, func(a, b core.SessionID) int { return cmp.Compare(own[a].heartbeatAt, own[b].heartbeatAt) })
	return ids
}

// nextRenewCall returns when a keepalive or a heartbeat is to be written.
func (l *Log) nextRenewCall() core.Time {
	if l.keeper.wantsWrite() {
		return l.env.Now
	}
	if ids := l.heartbeatsDue(core.Never); len(ids) > 0 {
		return l.nextHeartbeat(l.keeper.own[ids[0]])
	}
	return core.Never
}

// renewCall writes keepalives. It takes along the heartbeats that are due soon, so that a copy's sessions share calls.
func (l *Log) renewCall() *store.Renew {
	r := &store.Renew{Identity: l.latest.Identity, Renewals: l.keeper.beginWrite()}
	var ids []core.SessionID
	for _, renewal := range r.Renewals {
		ids = append(ids, renewal.Session)
	}
	for _, id := range l.heartbeatsDue(l.env.Now.Add(heartbeatEvery)) {
		if len(ids) < maxSessionsPerCall && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		l.addHolderHints(r, id)
	}
	l.updateRefusal(r)
	return r
}

func (l *Log) addHolderHints(r *store.Renew, id core.SessionID) {
	session, _ := l.env.Registry.Session(id)
	switch o := l.keeper.own[id]; {
	case l.latest.Clock == nil && session.TTL > watchFor: // also for a service, which may begin a run before it renews again
		r.Hints = append(r.Hints, store.Cell{Name: jobHintName(id, holderKind+stampSuffix), Value: []byte(monotonicOnly)})
	case o.jobTTL != 0 && l.latest.Clock != nil:
		o.heartbeatAt = l.env.Now
		r.Hints = append(r.Hints, store.Cell{Name: jobHintName(id, heartbeatKind), Value: strconv.AppendUint(nil, l.lastID, 10)})
		if s, ok := l.readStamp(id, holderKind); !ok || s.term != l.term || s.number < o.writing.number {
			l.addStamp(r, id, holderKind, stamp{number: o.writing.number})
		}
	}
}

// unstamped lists the sessions that this copy should stamp as an observer. It does so once, and only until it has seen a
// sign of life.
func (l *Log) unstamped() []core.SessionID {
	return core.SortedKeysWhere(l.keeper.watched, func(w *watchedSession) bool { return w.undated && !w.stamped && !w.renewed })
}

// observerCall writes the stamps of an observer. It returns nil if none is needed.
func (l *Log) observerCall() *store.Renew {
	ids := l.unstamped()
	if len(ids) == 0 {
		return nil
	}
	r := &store.Renew{Identity: l.latest.Identity}
	for _, id := range ids[:min(len(ids), maxSessionsPerCall)] {
		s, _ := l.env.Registry.Session(id)
		w := l.keeper.watched[id]
		w.stamped = true
		l.addStamp(r, id, observerKind, stamp{number: w.number, suspendedAt: s.SuspendedAt})
	}
	return r
}
