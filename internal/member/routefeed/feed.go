package routefeed

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire"
)

const (
	// snapshotLife is how long routers that start share a snapshot. The update that follows it makes up for its age.
	snapshotLife, lifePerLeader = time.Second, 250 * time.Microsecond
	// updateLife is how long routers at the same cursor share an update although newer records exist. It outlasts the longest
	// pause of a stream. A later router gets those merged into its own. An update that was expensive to merge is shared for longer.
	updateLife, lifePerRecord = Heartbeat * 3 / 2, 25 * time.Microsecond
	// cacheBytes limits the shared messages, each of which counts entryBytes beyond its data.
	cacheBytes, entryBytes = 16 << 20, 4 << 10
	// pollItems is how much of a snapshot is read at once. The node cannot apply log entries during a read.
	pollItems = 1024
)

// Source is a node's copy of the registry.
type Source interface {
	// Poll returns the next items of a subscription.
	Poll(sub *registry.Subscription, limit int) (items []registry.StreamItem, again time.Duration)
	// Records returns a new slice of the records after a cursor, and the cursor of the latest state. ok is false if some are no longer kept.
	Records(after core.Cursor) (records []*core.Record, end core.Cursor, ok bool)
	// End returns the cursor of the latest state.
	End() core.Cursor
}

// Message is a snapshot or an update, which must not be modified.
type Message struct {
	Batches []Batch
	Cursor  core.Cursor // at which it was read
	Empty   bool        // an update changes no route, so it need not be sent
	made    time.Time
	life    time.Duration
}

// Feed encodes the routes of one node, once for all routers that need the same. It is safe for concurrent use.
//
// The updates of a pattern form a chain, in which each begins where the one before it ends. A router at any other cursor gets an update
// up to the tip of the chain, and shares all that follow.
type Feed struct {
	source Source

	mu    sync.Mutex
	cache map[cacheKey]*Message
	bytes int
	swept time.Time
}

type cacheKey struct {
	pattern  string
	snapshot bool
	tip      bool // the message has only the cursor at which the newest update ends
	after    core.Cursor
}

// NewFeed returns the feed of a source.
func NewFeed(source Source) *Feed { return &Feed{source: source, cache: map[cacheKey]*Message{}} }

// SharedSnapshot returns a recent result of [Feed.Snapshot], or nil.
func (f *Feed) SharedSnapshot(pattern string) *Message {
	return f.shared(cacheKey{pattern: pattern, snapshot: true})
}

// Snapshot returns the leaders of the scopes that match a pattern. It may be some seconds old.
func (f *Feed) Snapshot(pattern string) (*Message, error) {
	if m := f.SharedSnapshot(pattern); m != nil {
		return m, nil
	}
	var leaders []Change
	for sub := registry.NewSubscription(registry.Filter{Scope: pattern}, nil); ; {
		items, _ := f.source.Poll(sub, pollItems)
		for _, item := range items {
			if item.Kind == core.EventSnapshot {
				leaders = append(leaders, Change{Scope: item.Token.Scope, Leadership: leadershipOf(new(wire.TokenOf(*item.Token)))})
				continue
			}
			batches, err := encode(leaders, item.Cursor, kindSnapshot, kindSnapshot)
			if err != nil {
				return nil, err
			}
			life := snapshotLife + time.Duration(len(leaders))*lifePerLeader
			return f.share(cacheKey{pattern: pattern, snapshot: true}, &Message{Batches: batches, Cursor: item.Cursor, life: life}), nil
		}
	}
}

// Update returns what has changed after a cursor, at least up to the cursor least. It may lack the last moment's records. It
// returns nil if the records are no longer kept, and an empty update without batches if the source is behind the reader.
func (f *Feed) Update(pattern string, after, least core.Cursor) (*Message, error) {
	key := cacheKey{pattern: pattern, after: after}
	if m := f.shared(key); m != nil && m.Cursor.Compare(least) >= 0 {
		return m, nil
	}
	records, end, ok := f.source.Records(after)
	switch {
	case !ok:
		f.forgetSnapshot(pattern, after)
		return nil, nil
	case end.Compare(after) < 0:
		return &Message{Cursor: after, Empty: true}, nil
	}
	if tip := f.tip(pattern); after.Compare(tip) < 0 && least.Compare(tip) <= 0 && tip.Compare(end) <= 0 {
		end = tip
	} else if end != after {
		f.share(cacheKey{pattern: pattern, tip: true}, &Message{Cursor: end, life: updateLife})
	}
	records = slices.DeleteFunc(records, func(r *core.Record) bool {
		return core.CursorOf(r).Compare(end) > 0 || pattern != "" && !core.MatchScope(pattern, r.Scope)
	})
	changes := merge(records)
	batches, err := encode(changes, end, kindPartial, kindUpdate)
	m := &Message{Batches: batches, Cursor: end, Empty: len(changes) == 0, life: updateLife + time.Duration(len(records))*lifePerRecord}
	if err == nil && end != after {
		f.share(key, m)
	}
	return m, err
}

// Updates is like [Feed.Update], and adds the shared updates that follow, so that a late router catches up in one turn.
func (f *Feed) Updates(pattern string, after, least core.Cursor) (*Message, error) {
	first, err := f.Update(pattern, after, least)
	if first == nil || err != nil {
		return nil, err
	}
	all := &Message{Batches: slices.Clip(first.Batches), Cursor: first.Cursor, Empty: first.Empty}
	for {
		next := f.shared(cacheKey{pattern: pattern, after: all.Cursor})
		if next == nil {
			return all, nil
		}
		if all.Cursor = next.Cursor; !next.Empty {
			all.Batches, all.Empty = append(all.Batches, next.Batches...), false
		}
	}
}

// tip returns where the newest update of a pattern ends, or the zero cursor if there is no recent one.
func (f *Feed) tip(pattern string) core.Cursor {
	if m := f.shared(cacheKey{pattern: pattern, tip: true}); m != nil {
		return m.Cursor
	}
	return core.Cursor{}
}

// merge returns one change for each scope whose leader or cordon the records have changed.
func merge(records []*core.Record) []Change {
	type summary struct{ firstEnd, last, cordon *core.Record }
	byScope := make(map[string]summary, len(records)/2)
	for _, r := range records {
		s := byScope[r.Scope]
		switch kind := core.EventKind(r.Kind); {
		case kind.EndsLeadership() && s.last == nil:
			s.firstEnd, s.last = r, r
		case kind.EndsLeadership(), kind == core.EventElected:
			s.last = r
		case kind == core.EventScopeCordoned, kind == core.EventScopeUncordoned:
			s.cordon = r
		default:
			continue
		}
		byScope[r.Scope] = s
	}
	changes := make([]Change, 0, len(byScope))
	var last *spec
	for scope, s := range byScope {
		c := Change{Scope: scope, Ended: s.last != nil, Expired: deposed(s.firstEnd)}
		if core.EventKind(s.last.GetKind()) == core.EventElected {
			c.Ended, c.Leadership = false, electedBy(s.last, last)
			last = c.spec
		}
		if s.cordon != nil {
			c.Cordoned = new(core.EventKind(s.cordon.Kind) == core.EventScopeCordoned)
		}
		changes = append(changes, c)
	}
	return changes
}

// shared returns a message that is within its life, or an update that is still the latest.
func (f *Feed) shared(key cacheKey) *Message {
	f.mu.Lock()
	m := f.cache[key]
	f.mu.Unlock()
	if m != nil && (time.Since(m.made) < m.life || !key.snapshot && m.Cursor == f.source.End()) {
		return m
	}
	return nil
}

func (f *Feed) share(key cacheKey, m *Message) *Message {
	f.mu.Lock()
	defer f.mu.Unlock()
	m.made = time.Now()
	if full := f.bytes > cacheBytes; full || m.made.Sub(f.swept) >= snapshotLife {
		maps.DeleteFunc(f.cache, func(_ cacheKey, old *Message) bool {
			return full || m.made.Sub(old.made) >= max(old.life, snapshotLife)
		})
		f.bytes, f.swept = 0, m.made
		for _, kept := range f.cache {
			f.bytes += kept.size()
		}
	}
	if old := f.cache[key]; old != nil {
		f.bytes -= old.size()
	}
	f.cache[key] = m
	f.bytes += m.size()
	return m
}

// forgetSnapshot drops a shared snapshot that no update can follow, because the records after a cursor are gone.
func (f *Feed) forgetSnapshot(pattern string, gone core.Cursor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := cacheKey{pattern: pattern, snapshot: true}
	if m := f.cache[key]; m != nil && m.Cursor.Compare(gone) <= 0 {
		delete(f.cache, key)
	}
}

func (m *Message) size() int {
	n := entryBytes
	for _, b := range m.Batches {
		n += len(b.Data)
	}
	return n
}

// deposed reports whether a record, which may be nil, ends a leadership without a word from its leader. A leader that reports a lapse
// has stopped by itself, and its last answers may be on their way.
func deposed(r *core.Record) bool {
	return core.EventKind(r.GetKind()) == core.EventExpired && r.Reason != core.ReasonLapsed
}
