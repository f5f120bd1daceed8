package swarm

import (
	"errors"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// newsDelay is how long the registry may take to learn that a worker campaigns, or has opened a shard.
const newsDelay = time.Second

// A load is one call of Gained. Times that have not come are forever.
type load struct {
	span
	by       *proc
	scope    string
	fence    uint64
	chosen   time.Duration // when Prepare began, or else Gained
	released time.Duration // by Lost, or by a failure
	err      error
	stopping bool // its worker had been stopped or killed when it returned
}

func (l *load) openedBy(at time.Duration) bool { return l.err == nil && l.to <= at }

// A loadLog judges the placement of one set among equal workers, from their callbacks. The history's mu guards it.
type loadLog struct {
	*history
	loads        []*load       // in the order of their starts
	healthyUntil time.Duration // no worker fails before
}

func (g *loadLog) begin(p *proc, scope string, fence uint64) *load {
	l := &load{span: span{g.now(), forever}, by: p, scope: scope, fence: fence, chosen: g.now(), released: forever}
	g.with(func() {
		g.loads = append(g.loads, l)
		g.note("%s gains %s", p, scope)
	})
	return l
}

func (g *loadLog) returns(l *load, err error) {
	g.with(func() {
		if l.to, l.err, l.stopping = g.now(), err, l.by.ctx.Err() != nil; err != nil {
			l.released = l.to
		}
		g.note("%s returns from Gained for %s: %v", l.by, l.scope, err)
	})
}

func (g *loadLog) release(p *proc, scope string) {
	g.with(func() {
		for _, l := range g.loads {
			if l.by == p && l.scope == scope {
				l.released = min(l.released, g.now())
			}
		}
		g.note("%s leaves %s", p, scope)
	})
}

// The remaining methods need mu.

// servedSince counts the shards that a live worker has served after a time.
func (g *loadLog) servedSince(from time.Duration) int {
	served := map[string]bool{}
	for _, l := range g.loads {
		if l.openedBy(g.now()) && l.released > from && !l.by.dead.Load() {
			served[l.scope] = true
		}
	}
	return len(served)
}

func (g *loadLog) judge() {
	for i, l := range g.loads {
		if l.from < g.healthyUntil {
			g.judgeShare(l, g.loads[:i])
		}
		if errors.Is(l.err, errWork) {
			g.judgeRetry(l, g.loads[i+1:])
		} else if l.err != nil && !l.stopping {
			g.judgeInterruption(l, g.loads[i+1:])
		}
	}
}

// judgeShare counts only the candidates that the registry must have known when it chose the worker.
func (g *loadLog) judgeShare(l *load, earlier []*load) {
	held, candidates := 1, 1
	for _, other := range earlier {
		if other.by == l.by && other.released > l.from {
			held++
		}
	}
	for _, c := range g.campaigns {
		if c.by != l.by && c.from+newsDelay <= l.chosen && c.to > l.from {
			candidates++
		}
	}
	if fair := (g.shardCount + candidates - 1) / candidates; held > 2*fair {
		g.breach(ruleFairShare, l.by.name, "at %v it has %d of %d shards, as one of %d candidates", l.from, held, g.shardCount, candidates)
	}
}

// judgeInterruption judges a move at its start, which is when the successor began to prepare, if it did.
func (g *loadLog) judgeInterruption(l *load, later []*load) {
	began := l.to
	if i := slices.IndexFunc(later, func(next *load) bool { return next.scope == l.scope }); i >= 0 && later[i].chosen >= l.from {
		began = min(began, later[i].chosen)
	}
	hadOpened := slices.ContainsFunc(g.loads, func(other *load) bool { return other.by == l.by && other.openedBy(began-newsDelay) })
	if hadOpened && !g.wasSurplus(l, began) {
		g.breach(ruleLoadsFinish, l.scope, "%s had opened other shards, loaded this one %v, and was told: %v", l.by, l.span, l.err)
	}
}

// wasSurplus reports whether the registry may have seen a fair share of older loads at the same worker.
func (g *loadLog) wasSurplus(l *load, at time.Duration) bool {
	older, candidates := 0, 0
	for _, other := range g.loads {
		if other.fence < l.fence && other.by == l.by && other.to > at-newsDelay {
			older++
		}
	}
	for _, c := range g.campaigns {
		if c.from <= at && c.to > at-g.ttl { // a dead worker counts until it is marked unresponsive
			candidates++
		}
	}
	return older > 0 && older*candidates >= g.shardCount
}

func (g *loadLog) judgeRetry(failed *load, later []*load) {
	next := g.now()
	if i := slices.IndexFunc(later, func(l *load) bool { return l.scope == failed.scope }); i >= 0 {
		next = later[i].from
	}
	if next-failed.to > core.DefaultMaxElectionWindow {
		g.breach(ruleRetried, failed.scope, "it failed at %s, and nobody tried it %v", failed.by, span{failed.to, next})
	}
}
