package direct

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// callKind is a kind of call on the store. At most one call of each kind is in progress.
type callKind int

const (
	callRenew callKind = iota
	callAppend
	callFetch
	callPublish
	callTidy
	callCheckpoint
	callKinds
)

// slot is the state of one kind of call.
type slot struct {
	id        uint64 // of the call in progress; 0: none
	began     core.Time
	failures  int // in a row
	notBefore core.Time
}

// The pause after a failed call doubles between these.
const minRetryPause, maxRetryPause = 25 * time.Millisecond, 400 * time.Millisecond

// due returns when the next call of a kind is to be made.
func (l *Log) due(kind callKind) core.Time {
	at, usable := core.Never, l.latest != nil && l.recovery == nil
	switch {
	case l.slots[kind].id != 0, kind != callFetch && l.readsOnly(), (kind == callAppend || kind == callPublish) && l.changing():
	case kind == callPublish && usable && l.fetchedAt >= l.appendFrom:
		at = l.publishAt
	case kind == callFetch:
		at = l.nextFetch()
	case kind == callRenew && usable:
		at = l.nextRenewCall()
	case kind == callTidy && usable && !l.turns.unsent:
		at = min(l.tidyAt, l.tallyAt)
	case kind == callAppend && l.wantsAppend(),
		kind == callTidy && usable,
		kind == callCheckpoint && usable && l.wantsCheckpoint():
		at = l.env.Now
	}
	return max(at, l.slots[kind].notBefore)
}

// Deadline is when the next call is due.
func (l *Log) Deadline() core.Time {
	at := core.Never
	for kind := range callKinds {
		at = min(at, l.due(kind))
	}
	return at
}

// plan makes the calls that are due.
func (l *Log) plan() {
	if l.replan && l.latest != nil && l.recovery == nil && l.fetchedAt >= l.appendFrom && !l.changing() {
		l.consultPlanner(false)
	}
	for kind := range callKinds {
		if l.env.Now < l.due(kind) {
			continue
		}
		c, s := l.compose(kind), &l.slots[kind]
		l.lastID++
		s.id, s.began = l.lastID, l.env.Now
		c.ID, c.Timeout = s.id, max(c.Timeout, l.timeout(s))
		l.calls = append(l.calls, c)
	}
}

// timeout leaves a lease time for another attempt. A whole registry may take longer to read, and no lease is at stake then.
func (l *Log) timeout(s *slot) time.Duration {
	d := min(max(l.env.Config.DirectTTL/3, time.Second), 5*time.Second)
	if l.recovery != nil {
		return d << min(s.failures, 3)
	}
	return d
}

func (l *Log) compose(kind callKind) store.Call {
	switch kind {
	case callRenew:
		return store.Call{Renew: l.renewCall()}
	case callAppend:
		return store.Call{Append: l.appendCall(), Head: l.knownHead()}
	case callPublish:
		return store.Call{Publish: l.publication(core.MaxBatchBytes), Head: l.knownHead()}
	case callFetch:
		return store.Call{Fetch: l.fetchCall()}
	case callTidy:
		return l.tidyCall()
	}
	return store.Call{Checkpoint: l.checkpointCall(), Timeout: checkpointTimeout}
}

// receive handles a reply. An error means that this build cannot use the registry.
func (l *Log) receive(r *store.Reply) error {
	kind := callKind(slices.IndexFunc(l.slots[:], func(s slot) bool { return s.id != 0 && s.id == r.ID }))
	if kind < 0 {
		return nil
	}
	s := &l.slots[kind]
	s.id = 0
	if r.Status == store.OK || r.Status == store.Refused && kind == callAppend {
		s.failures = 0
	} else {
		pause := min(minRetryPause<<min(s.failures, 8), maxRetryPause)
		s.failures, s.notBefore = s.failures+1, l.env.Now.Add(pause-l.random(pause/2))
	}
	if s.failures > 0 && r.Status != store.Refused || kind != callCheckpoint && l.env.Now.Sub(s.began) > l.pollInterval()/2 {
		l.keeper.excuse()
	}
	switch kind {
	case callFetch:
		return l.fetched(s, r)
	case callRenew:
		l.keeper.endWrite(r.Status == store.OK)
	case callAppend:
		l.appended(s, r)
		return nil
	case callPublish:
		l.published(r)
		return nil
	case callCheckpoint:
		l.checkpointed(s, r)
	}
	l.fetchAt = l.env.Now
	return nil
}

// random returns a duration from 0 to most.
func (l *Log) random(most time.Duration) time.Duration {
	return time.Duration(l.env.Rand.Int64N(int64(most) + 1))
}
