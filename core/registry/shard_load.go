package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// A set is the shards of one namespace. Each set is balanced by itself, because the shards of different sets are different
// work. Other scopes are balanced by everything that their candidates lead.

func setOf(sc *scope) string {
	if !sc.isShard() {
		return ""
	}
	return sc.Spec.Labels[core.LabelNamespace]
}

// balancedSet returns the set within which a scope is balanced. It is empty if there is none.
func (g *Registry) balancedSet(sc *scope) string {
	if sc.set == "" || !g.follows(loadBySet) || !g.pooled(sc) {
		return ""
	}
	return sc.set
}

type shareKey struct {
	session uint64
	set     string
}

// share counts a session's shards of one set. led includes opening.
type share struct{ led, opening, incoming int }

func (s share) open() int { return s.led - s.opening }

func (s share) pending() int { return s.opening + s.incoming }

func (g *Registry) shareOf(s *session, sc *scope) share { return g.shares[shareKey{s.Id, sc.set}] }

func (g *Registry) addShare(session uint64, sc *scope, more share) {
	key := shareKey{session, sc.set}
	had := g.shares[key]
	if sum := (share{had.led + more.led, had.opening + more.opening, had.incoming + more.incoming}); sum != (share{}) {
		g.shares[key] = sum
	} else {
		delete(g.shares, key)
	}
}

// countShare adds a led scope to the share of its leader (sign 1), or subtracts it (sign -1).
func (g *Registry) countShare(sc *scope, sign int) {
	key := shareKey{sc.Leader, sc.set}
	since := g.openingSince[key]
	at, _ := slices.BinarySearch(since, sc.IssuedWallNs)
	switch {
	case !sc.isShard():
	case !sc.Opening:
		g.addShare(sc.Leader, sc, share{led: sign})
	case sign > 0:
		g.addShare(sc.Leader, sc, share{led: 1, opening: 1})
		g.opening[sc.Spec.Id] = sc
		g.openingSince[key] = slices.Insert(since, at, sc.IssuedWallNs)
	default:
		g.addShare(sc.Leader, sc, share{led: -1, opening: -1})
		delete(g.opening, sc.Spec.Id)
		if g.openingSince[key] = slices.Delete(since, at, at+1); len(since) == 1 {
			delete(g.openingSince, key)
		}
	}
}

// loadKey stands for a session's shards of one set or, without a set, for all its scopes.
type loadKey struct {
	session *session
	set     string
}

// loads says how many scopes sessions will lead more than now, or less if negative.
type loads map[loadKey]int

func (l loads) of(s *session) uint64 { return uint64(len(s.leads) + l[loadKey{session: s}]) }

func (l loads) add(s *session, sc *scope, n int) {
	if l[loadKey{session: s}] += n; sc.set != "" {
		l[loadKey{s, sc.set}] += n
	}
}

// weigh sets the load that a candidate will have with some more scopes like sc.
func (f *forecast) weigh(c *candidate, sc *scope, more int) {
	c.load, c.share = f.loads.of(c.session)+uint64(more), 0
	if set := f.g.balancedSet(sc); set != "" {
		c.share = uint64(max(f.g.shareOf(c.session, sc).led+f.loads[loadKey{c.session, set}], 0, -more) + more)
	}
}

// reweigh updates a candidate that has gained scopes since it was ranked, and reports whether it has.
func (f *forecast) reweigh(c *candidate, sc *scope) bool {
	now := *c
	if f.weigh(&now, sc, 1); now.load <= c.load && now.share <= c.share {
		return false
	}
	c.load, c.share = max(c.load, now.load), max(c.share, now.share)
	return true
}

func (c *candidate) compareShare(b *candidate) int {
	return cmp.Compare(c.share*b.weight, b.share*c.weight)
}

// compareWithinSet is like compareLoad, but other scopes do not count for a shard of a set. c must include the scope.
func (c *candidate) compareWithinSet(b *candidate) int {
	if c.share == 0 {
		return c.compareLoad(b)
	}
	return c.compareShare(b)
}

// relieves reports whether a move evens out the loads. c is weighed with the scope, and leader without it.
//
// The shares of a set may differ by one shard, and other loads by two scopes. Processes of one service also even out their
// totals where that leaves the set as even as it was, or a few of them would keep the odd shards of all its sets.
func (c *candidate) relieves(leader *candidate) bool {
	fewerInAll := c.load*leader.weight < leader.load*c.weight
	if c.share == 0 {
		return fewerInAll
	}
	noWorse := (2*c.share-1)*leader.weight <= (2*leader.share+1)*c.weight // the sum of share²/weight does not grow
	return c.compareShare(leader) <= 0 || noWorse && fewerInAll && c.session.service == leader.session.service
}
