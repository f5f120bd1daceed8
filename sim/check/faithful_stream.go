package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// FaithfulStream follows one subscriber: wherever it resumes, and on whichever replica, its
// stream replays to the registry's state without a gap, a repetition or a change of order.
type FaithfulStream struct {
	report    Report
	chronicle *Chronicle
	name      string
	scope     string // the only scope of the stream; empty: all
	cursor    core.Cursor
	inside    bool // within a snapshot
	leaders   map[string]lead
	changed   []string // the scopes whose leaders the stream changed since the last comparison
}

type lead struct {
	session core.SessionID
	fence   uint64
}

// NewFaithfulStream follows a stream of one scope, or of all if scope is empty.
func NewFaithfulStream(report Report, chronicle *Chronicle, name, scope string) *FaithfulStream {
	return &FaithfulStream{report: report, chronicle: chronicle, name: name, scope: scope, leaders: map[string]lead{}}
}

// Cursor is the place after the last item.
func (c *FaithfulStream) Cursor() core.Cursor { return c.cursor }

// Restart is called when the subscriber starts over from a snapshot.
func (c *FaithfulStream) Restart() {
	c.cursor, c.inside = core.Cursor{}, true
	c.changed = slices.AppendSeq(c.changed, maps.Keys(c.leaders))
	clear(c.leaders)
}

// Whole reports whether the subscriber has a complete snapshot, and so may resume.
func (c *FaithfulStream) Whole() bool { return !c.inside }

// Item checks the next item of the stream.
func (c *FaithfulStream) Item(at int64, item registry.StreamItem) {
	switch item.Kind {
	case core.EventSnapshot:
		if !c.inside {
			c.fail(at, item.Token.Scope, "a snapshot item of %s amid events", item.Token.Scope)
		}
		c.leaders[item.Token.Scope] = lead{item.Token.Session, item.Token.Fence}
		c.changed = append(c.changed, item.Token.Scope)
	case core.EventObserved:
		c.mark(item)
	default:
		c.event(at, item)
	}
}

func (c *FaithfulStream) mark(item registry.StreamItem) {
	switch item.Reason {
	case core.ReasonResync:
		c.Restart()
	case core.ReasonSnapshotEnd:
		c.inside, c.cursor = false, item.Cursor
	}
}

func (c *FaithfulStream) event(at int64, item registry.StreamItem) {
	r := item.Record
	if c.inside {
		c.fail(at, r.Scope, "event %v before the end of the snapshot", item.Cursor)
		return
	}
	place := core.Cursor{Revision: r.Revision, Ordinal: r.Ordinal}
	if place != item.Cursor || place.Compare(c.cursor) <= 0 {
		c.fail(at, r.Scope, "event %v (record %v) after %v", item.Cursor, place, c.cursor)
	}
	if next := c.next(); next != nil && next.Seq != r.Seq {
		c.fail(at, next.Scope, "event %v after %v leaves out %d.%d (%s of %s)", place, c.cursor, next.Revision, next.Ordinal, core.EventKind(next.Kind), next.Scope)
	}
	if !c.tells(r.Scope) {
		c.fail(at, r.Scope, "event %v of %s in a stream about %s", place, r.Scope, c.scope)
	}
	c.cursor = place
	c.apply(at, r)
}

func (c *FaithfulStream) tells(scope string) bool { return c.scope == "" || c.scope == scope }

// next returns the first record after the cursor that belongs into the stream.
func (c *FaithfulStream) next() *core.Record {
	records := c.chronicle.Records()
	i, found := slices.BinarySearchFunc(records, c.cursor, func(r *core.Record, at core.Cursor) int {
		return core.Cursor{Revision: r.Revision, Ordinal: r.Ordinal}.Compare(at)
	})
	if found {
		i++
	}
	for ; i < len(records); i++ {
		if c.tells(records[i].Scope) {
			return records[i]
		}
	}
	return nil
}

func (c *FaithfulStream) apply(at int64, r *core.Record) {
	c.changed = append(c.changed, r.Scope)
	switch k := core.EventKind(r.Kind); {
	case k == core.EventElected:
		if had := c.leaders[r.Scope]; had.fence >= r.Fence {
			c.fail(at, r.Scope, "fence %d of %s is told again after %d", r.Fence, r.Scope, had.fence)
		}
		c.leaders[r.Scope] = lead{core.SessionID(r.Session), r.Fence}
	case k.EndsLeadership():
		delete(c.leaders, r.Scope)
	}
}

// CaughtUp is called when the stream has nothing more to return. It compares the leaders
// according to the stream with those of the replica.
func (c *FaithfulStream) CaughtUp(at int64, revision uint64, leaders []core.Token) {
	if c.inside || c.cursor.Revision > revision {
		return
	}
	c.changed = c.changed[:0]
	want := make(map[string]lead, len(leaders))
	for i := range leaders {
		if !c.tells(leaders[i].Scope) {
			continue
		}
		want[leaders[i].Scope] = lead{leaders[i].Session, leaders[i].Fence}
	}
	if maps.Equal(want, c.leaders) {
		return
	}
	scope := difference(want, c.leaders)
	c.fail(at, scope, "%s at revision %d: the stream says %+v and the registry %+v", scope, revision, c.leaders[scope], want[scope])
}

// CaughtUpAgain does what [FaithfulStream.CaughtUp] does, for a registry in which only the leaders of the given
// scopes may have changed since the last comparison. It costs time only for what changed.
func (c *FaithfulStream) CaughtUpAgain(at int64, g *registry.Registry, changed []string) {
	c.changed = append(c.changed, changed...)
	if c.inside || c.cursor.Revision > g.Revision() {
		return
	}
	slices.Sort(c.changed)
	for _, scope := range slices.Compact(c.changed) {
		var want lead
		if t, led := g.Token(scope); led && c.tells(scope) {
			want = lead{t.Session, t.Fence}
		}
		if c.leaders[scope] != want {
			c.fail(at, scope, "%s at revision %d: the stream says %+v and the registry %+v", scope, g.Revision(), c.leaders[scope], want)
			break
		}
	}
	c.changed = c.changed[:0]
}

func difference(a, b map[string]lead) string {
	for _, m := range []map[string]lead{a, b} {
		for _, scope := range slices.Sorted(maps.Keys(m)) {
			if a[scope] != b[scope] {
				return scope
			}
		}
	}
	return ""
}

func (c *FaithfulStream) fail(at int64, scope, format string, args ...any) {
	c.report.scope(FaithfulStreamProperty, at, scope, "subscriber %s: %s", c.name, fmt.Sprintf(format, args...))
}
