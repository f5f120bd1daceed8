package direct

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// A sighting helps only its own host. For all others, a new copy records how long it knows that a jump or a dead leader has been
// watched. A copy that reads such a tally counts on from it. The tally was written before it was read, so no clocks are compared.

// tallyEvery is the least progress that is worth a write.
const tallyEvery = 500 * time.Millisecond

// tallyName is that of a sighting, so that earlier releases delete it too. Its time is a duration.
func tallyName(id core.SessionID) string { return fmt.Sprintf("%sany-%x", sightingPrefix, uint64(id)) }

// tally returns for how long copies have watched a session's latest renewal, or the jump.
func (l *Log) tally(id core.SessionID) time.Duration {
	name := tallyName(id)
	if s, ok := parseSighting(store.Cell{Name: name, Value: []byte(l.hint(name))}); ok && s.session == id && l.current(s) {
		return min(max(time.Duration(s.at), 0), 2*core.MaxDirectTTL)
	}
	return 0
}

// watchedSince returns a time by which some copy had seen a session's latest renewal, or the jump.
func (l *Log) watchedSince(id core.SessionID) core.Time {
	if len(l.latest.Hints) == 0 {
		return l.env.Now
	}
	return min(l.sightedAt(id), l.env.Now.Add(-l.tally(id)))
}

// tallied lists what this copy has been waiting out since it started.
func (l *Log) tallied() (all []sighting) {
	g := l.env.Registry
	if l.term != l.firstTerm {
		return nil
	}
	if g.Wait() > 0 {
		all = append(all, sighting{session: theJump, at: l.termSeenAt})
	}
	for _, id := range core.SortedKeysWhere(l.keeper.watched, func(w *watchedSession) bool { return w.stale && !w.job }) {
		if s, _ := g.Session(id); s.Led > 0 && s.SuspendedAt == 0 && id < l.firstSession && len(all) < maxCellsPerCall/2 {
			all = append(all, sighting{session: id, number: l.keeper.watched[id].number, at: l.keeper.watched[id].heardAt})
		}
	}
	return all
}

// nextTally returns when this copy can add enough to a tally.
func (l *Log) nextTally() core.Time {
	at := core.Never
	for _, s := range l.tallied() {
		at = min(at, max(s.at.Add(l.tally(s.session)), l.talliedAt).Add(tallyEvery))
	}
	return at
}

// dueTallies returns the tallies to write now.
func (l *Log) dueTallies() (hints []store.Cell) {
	if l.env.Now < l.tallyAt {
		return nil
	}
	l.tallyAt, l.talliedAt = core.Never, l.env.Now
	for _, s := range l.tallied() {
		value := fmt.Appendf(nil, sightingFormat, s.session, l.term, s.number, l.env.Now.Sub(s.at), 0)
		hints = append(hints, store.Cell{Name: tallyName(s.session), Value: value})
	}
	return hints
}
