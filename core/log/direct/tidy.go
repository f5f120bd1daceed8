package direct

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// This file schedules publications, writes and deletes hints, deletes the cells of ended sessions, and replaces old
// entries by a snapshot.

const (
	// tidyAfter is how long the copy that appended last waits before it tidies, so that it does not delay a handover.
	tidyAfter = 20 * time.Millisecond
	// stewardTidiesAfter is when the steward does it instead.
	stewardTidiesAfter = time.Second
	// maxCellsPerCall keeps a call within etcd's limit on the operations of a transaction.
	maxCellsPerCall = 32

	checkpointTimeout = 30 * time.Second
	// checkpointPause follows each attempt, so that two stewards do not keep cancelling each other's uploads.
	checkpointPause = 5 * time.Second
	// Every start of a copy reads the snapshot and the entries after it, so both are kept small.
	snapshotRecords = 1024
	maxLogBytes     = 4 << 20
)

// Busy reports whether a copy that exits now would leave work for the next one.
func (l *Log) Busy() bool {
	if l.latest == nil || l.recovery != nil {
		return false
	}
	calling := slices.ContainsFunc(l.slots[:], func(s slot) bool { return s.id != 0 })
	return calling || len(l.planned)+len(l.decisions) > 0 || min(l.tidyAt, l.publishAt) != core.Never
}

func (l *Log) scheduleTidying() {
	l.tallyAt = l.nextTally()
	l.publishAt = l.tidyTime(l.publishAt, len(l.unpublished()) > 0)
	if len(l.newSightings()) > 0 || len(l.unstamped()) > 0 {
		l.tidyAt = min(l.tidyAt, l.env.Now.Add(tidyAfter))
	} else {
		l.tidyAt = l.tidyTime(l.tidyAt, l.leftovers() != nil)
	}
}

// tidyTime returns when this copy does work that any copy could do. at is the time so far.
func (l *Log) tidyTime(at core.Time, needed bool) core.Time {
	switch {
	case !needed:
		return core.Never
	case l.latest.Lead.Holder == uint64(l.env.Config.ID), l.trailLags():
		return min(at, l.env.Now.Add(tidyAfter))
	case len(l.keeper.own) == 0 && l.env.Now < l.authorTidiesUntil: // all copies that only watch a job may be stewards
		return core.Never
	case l.steward && len(l.keeper.own) == 0: // it may be waiting to exit
		return min(at, l.env.Now.Add(tidyAfter))
	case l.steward:
		return min(at, l.env.Now.Add(stewardTidiesAfter))
	}
	return at
}

// tidyCall does one step. The fetch after it schedules the next.
func (l *Log) tidyCall() store.Call {
	l.tidyAt = core.Never
	hints := l.newSightings()
	if l.turns.unsent {
		hints, l.turns.unsent = append(hints, l.turns.own.hint()), false
	}
	l.noteWritten(hints)
	if hints = append(hints, l.dueTallies()...); len(hints) > 0 {
		return store.Call{Renew: &store.Renew{Identity: l.latest.Identity, Hints: hints}}
	}
	if r := l.observerCall(); r != nil {
		return store.Call{Renew: r}
	}
	return store.Call{Renew: cmp.Or(l.leftovers(), &store.Renew{Identity: l.latest.Identity})}
}

// leftovers returns the call that deletes the cells of ended sessions and outdated hints, or nil if there are none.
func (l *Log) leftovers() *store.Renew {
	g, r := l.env.Registry, &store.Renew{Identity: l.latest.Identity}
	for _, id := range core.SortedKeys(l.latest.Renewals) {
		// A renewal may have been read later than the entries, and belong to a session that is not known yet.
		if l.keeper.watched[id] == nil && id < g.NextSession() && len(r.DropSessions) < maxCellsPerCall {
			r.DropSessions = append(r.DropSessions, id)
		}
	}
	for _, key := range l.latest.Exits {
		if len(r.DropExits) < maxCellsPerCall && len(g.WitnessedSessions(key)) == 0 {
			r.DropExits = append(r.DropExits, key)
		}
	}
	for _, h := range l.latest.Hints {
		if len(r.DropHints) < maxCellsPerCall && l.outdated(h) {
			r.DropHints = append(r.DropHints, h.Name)
		}
	}
	if len(r.DropSessions)+len(r.DropExits)+len(r.DropHints) == 0 {
		return nil
	}
	return r
}

// outdated reports whether a hint is of no more use. One that this release does not know is kept.
func (l *Log) outdated(h store.Cell) bool {
	if s, ok := parseSighting(h); ok {
		return !l.current(s)
	}
	id, ok := sessionOfHint(h.Name)
	if h.Name == refusalHint {
		id, _, ok = parseRefusal(string(h.Value))
	}
	if ok {
		return l.keeper.watched[id] == nil && id < l.env.Registry.NextSession()
	}
	t, ok := parseTurn(h)
	return ok && l.served(t)
}

// keptEntries is how many entries a snapshot leaves in the log, for copies that are a little behind.
func (l *Log) keptEntries() uint64 { return l.env.Config.SnapshotEntries / 2 }

func (l *Log) wantsCheckpoint() bool {
	return l.steward && (l.end.index >= l.first+l.env.Config.SnapshotEntries+l.keptEntries() || l.logBytes > maxLogBytes || l.slowReplay())
}

// slowReplay reports whether the entries since the last snapshot would take a starting copy long to apply.
func (l *Log) slowReplay() bool {
	record, _ := l.env.Registry.History().Head()
	return record > l.snapshotRecord+log.MaxReplayRecords
}

func (l *Log) checkpointCall() *store.Checkpoint {
	state := l.env.Registry.Snapshot()
	// No decision depends on old records, and the trail has them.
	if old := len(state.History) - max(snapshotRecords, len(l.unpublished())); old > 0 {
		floor := core.CursorOf(state.History[old-1])
		if floor.Compare(core.Cursor{Revision: state.FloorRevision, Ordinal: state.FloorOrdinal}) > 0 {
			state.FloorRevision, state.FloorOrdinal = floor.Revision, floor.Ordinal
		}
		state.History = state.History[old:]
	}
	c := &store.Checkpoint{
		Term: l.term, TrimTo: l.end.index, Snapshot: &store.Snapshot{Index: l.end.index, Term: l.end.term, Chain: l.end.chain},
		Data: func() ([]byte, error) { return registry.EncodeSnapshot(state) },
	}
	if l.logBytes <= maxLogBytes {
		c.TrimTo = max(c.TrimTo, l.keptEntries()+1) - l.keptEntries() // a starting copy gets the snapshot only if the first entry is gone
	}
	l.snapshotRecord, _ = l.env.Registry.History().Head()
	return c
}

func (l *Log) checkpointed(s *slot, r *store.Reply) {
	s.notBefore = l.env.Now.Add(checkpointPause - l.random(checkpointPause/2))
	if r.Status == store.OK {
		l.checkpoints++
	}
}
