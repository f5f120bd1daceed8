package swarm

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// newsWithin is how long a healthy process may take to learn of a change.
const newsWithin = 3 * time.Second

// An observer compares the event stream with the leaders that had effects. The history's mu guards it.
type observer struct {
	*proc
	cursor  *core.Cursor  // nil during a snapshot
	since   time.Duration // the end of the snapshot
	leaders map[string]wire.Token
	newest  map[string]uint64 // the highest fence that the stream has shown since then, by scope
}

func newObserver(p *proc) *observer {
	return &observer{proc: p, leaders: map[string]wire.Token{}, newest: map[string]uint64{}}
}

// observe is the main function of a process that reads all events. Now and then it stops, and resumes from its cursor.
func (p *proc) observe() {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	for w, o := p.w, newObserver(p); p.ctx.Err() == nil; pause(p.ctx, upTo(p.r, time.Second)) {
		if o.cursor == nil {
			o = newObserver(p)
		}
		ctx, cancel := context.WithTimeout(p.ctx, within(p.r, newsWithin, storm/2))
		for e, err := range c.Events(ctx, client.Watch{From: o.cursor, Probe: time.Second}) {
			w.with(func() { o.read(e, err) })
			time.Sleep(time.Millisecond)
		}
		cancel()
		w.with(func() { w.judgeView(p, "", o.leaders) })
	}
}

func (o *observer) read(e client.Event, err error) {
	w, at := o.w, &core.Cursor{Revision: e.Revision, Ordinal: e.Ordinal}
	switch {
	case err != nil:
		w.breach(ruleEvents, o.name, "the stream has ended: %v", err)
	case e.Kind == core.EventSnapshot.String() && o.cursor == nil:
		o.leaders[e.Scope], o.newest[e.Scope] = *e.Token, e.Token.FenceToken
	case e.Reason == core.ReasonResync:
		*o = *newObserver(o.proc)
	case e.Reason == core.ReasonSnapshotEnd && o.cursor == nil:
		o.cursor, o.since = at, w.now()
	case o.cursor == nil || cmp.Or(cmp.Compare(at.Revision, o.cursor.Revision), cmp.Compare(at.Ordinal, o.cursor.Ordinal)) <= 0:
		w.breach(ruleEvents, e.Scope, "%s reads %s (%s) at %v after %v", o, e.Kind, e.Reason, at, o.cursor)
	default:
		o.cursor = at
		o.apply(e)
	}
}

func (o *observer) apply(e client.Event) {
	w := o.w
	switch before, led := o.leaders[e.Scope]; e.Kind {
	case core.EventElected.String():
		if led || e.Token.FenceToken <= o.newest[e.Scope] {
			w.breach(ruleEvents, e.Scope, "%s reads of fence %d after fence %d (still leading: %q)", o, e.Token.FenceToken, o.newest[e.Scope], before.Process)
		}
		for _, t := range w.tenures[e.Scope] {
			if t.from > o.since+newsWithin && t.fence > o.newest[e.Scope] && t.fence < e.Token.FenceToken && !w.lost(span{o.since, t.from}) {
				w.breach(ruleEvents, e.Scope, "%s has missed the election of %s under fence %d", o, t.by, t.fence)
			}
		}
		o.leaders[e.Scope], o.newest[e.Scope] = *e.Token, e.Token.FenceToken
	case core.EventExpired.String(), core.EventSteppedDown.String(), core.EventLost.String():
		delete(o.leaders, e.Scope)
	}
}

// judgeView compares the leaders that a process knows, of the scopes with a prefix, with those that work. mu is held.
func (h *history) judgeView(p *proc, prefix string, leaders map[string]wire.Token) {
	lately := span{h.now() - newsWithin, h.now()}
	if p.ctx.Err() != nil || p.startedAt+p.needs() > lately.from || !h.calm(lately) {
		return
	}
	for scope, tenures := range h.tenures {
		t, known := tenures[len(tenures)-1], leaders[scope]
		missing := t.from < lately.from && t.told == forever && (known.FenceToken != t.fence || known.Process != t.by.knownAs)
		outdated := t.to < lately.from && known.FenceToken == t.fence && !t.durable
		if strings.HasPrefix(scope, prefix) && (missing || outdated) {
			h.breach(ruleEvents, scope, "%s knows of %q under fence %d, but %s leads %v under %d", p, known.Process, known.FenceToken, t.by, t.span, t.fence)
		}
	}
}
