package direct

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// A copy that is far from the store loses every race for the end of the log while a near one is busy. It then asks for a
// turn, and the others hold their appends back until it has appended, or for the time that it has asked for.
// A copy whose lease depends on its append does not wait.

const (
	turnPrefix = "t-"
	turnFormat = "%d %d %d %d %d"
	// A copy asks after so many refusals in a row, if the first is at least askAfter ago.
	askEvery = 3
	askAfter = 250 * time.Millisecond
	maxTurn  = 2 * time.Second
	// A request that is older by the wall clocks was left by a copy that has died.
	turnKeptFor = time.Minute
)

// turn is one copy's request.
type turn struct {
	copy   core.NodeID
	since  uint64 // the index of its first request, which orders the requests
	index  uint64 // of this request
	lasts  time.Duration
	wallNs int64
}

// granted is another copy's request, when this copy first saw it, and when it stops honouring it.
type granted struct {
	turn       turn
	seen, ends core.Time
}

// turns is what a copy knows of the requests.
type turns struct {
	refusedAt core.Time // when the first of the latest refusals came
	own       turn      // zero: this copy has not asked
	unsent    bool
	others    map[core.NodeID]granted // the latest request of each
	heldUntil core.Time               // this copy does not append before
}

func parseTurn(h store.Cell) (t turn, ok bool) {
	if !strings.HasPrefix(h.Name, turnPrefix) {
		return t, false
	}
	_, err := fmt.Sscanf(string(h.Value), turnFormat, &t.copy, &t.since, &t.index, &t.lasts, &t.wallNs)
	return t, err == nil
}

func (t turn) hint() store.Cell {
	return store.Cell{Name: fmt.Sprintf("%s%x", turnPrefix, uint64(t.copy)), Value: fmt.Appendf(nil, turnFormat, t.copy, t.since, t.index, t.lasts, t.wallNs)}
}

func (t turn) before(o turn) bool {
	return cmp.Or(cmp.Compare(t.since, o.since), cmp.Compare(t.copy, o.copy)) < 0
}

// askForTurn follows a refused append that took some time. It reports whether this copy has asked, now or before.
func (l *Log) askForTurn(took time.Duration) bool {
	t := &l.turns
	if l.conflicts == 1 {
		t.refusedAt = l.env.Now
	}
	if l.recovery == nil && l.conflicts%askEvery == 0 && l.env.Now.Sub(t.refusedAt) >= askAfter {
		// The others may see the request just after another doomed fetch has begun. Two rounds follow, of up to four trips.
		t.own, t.unsent = turn{l.env.Config.ID, cmp.Or(t.own.since, l.end.index), l.end.index, min(8*took, maxTurn), l.env.Wall}, true
	}
	return t.own != turn{}
}

// served reports whether a request is of no more use. It is then deleted, so that a dead copy's does not delay each new copy.
func (l *Log) served(t turn) bool {
	if t.copy == l.env.Config.ID {
		return l.turns.own == turn{}
	}
	if g := l.turns.others[t.copy]; g.turn == t && l.fetchedAt.Sub(g.seen) >= maxTurn {
		return true
	}
	return l.latest.Lead.Holder == uint64(t.copy) && l.end.index > t.index || time.Duration(l.env.Wall-t.wallNs) > turnKeptFor
}

// yieldTurns works out from a fetch how long this copy must let others append.
func (l *Log) yieldTurns() {
	t := &l.turns
	if len(l.planned)+len(l.decisions)+len(l.queue) == 0 {
		t.own, t.unsent, l.conflicts = turn{}, false, 0
	}
	// A fetch can miss a hint, so a request is remembered until it is too old to count.
	maps.DeleteFunc(t.others, func(_ core.NodeID, g granted) bool { return l.env.Now.Sub(g.ends) > turnKeptFor })
	t.heldUntil = core.MinTime
	for _, h := range l.latest.Hints {
		o, ok := parseTurn(h)
		if !ok || o.copy == l.env.Config.ID {
			continue
		}
		g := t.others[o.copy]
		if g.turn != o {
			// The wait also delays failovers, which a short TTL is meant to hurry.
			g = granted{o, l.env.Now, l.env.Now.Add(min(o.lasts, maxTurn, l.env.Config.DirectTTL/2))}
		}
		if l.served(o) {
			g.ends = l.env.Now
		}
		if t.others[o.copy] = g; g.ends > l.env.Now && (t.own == turn{} || o.before(t.own)) && !l.keeper.leaseAwaitsAppend() {
			t.heldUntil = max(t.heldUntil, g.ends)
			l.fetchAt = min(l.fetchAt, g.ends, l.env.Now.Add(max(o.lasts/4, time.Millisecond))) // the store may send no notifications
		}
	}
}
