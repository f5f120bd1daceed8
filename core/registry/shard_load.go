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

// share counts a session's shards of one set. led includes opening.
type share struct {
	set                    string
	led, opening, incoming int
	openingSince           []int64 // when the opening shards were elected, sorted
}

func (s *share) open() int { return s.led - s.opening }

func (s *share) pending() int { return s.opening + s.incoming }

// findShare searches the session's shares. After an outage, each election reads those of all workers, and a map is too slow for that.
func (s *session) findShare(set string) (at int, found bool) {
	if len(s.shares) == 1 && s.shares[0].set == set {
		return 0, true
	}
	return slices.BinarySearchFunc(s.shares, set, func(x *share, set string) int { return cmp.Compare(x.set, set) })
}

func (g *Registry) shareOf(s *session, sc *scope) *share {
	if at, found := s.findShare(sc.set); found {
		return s.shares[at]
	}
	return &g.noShare
}

func (s *session) editShare(set string, edit func(*share)) {
	at, found := s.findShare(set)
	if !found {
		s.shares = slices.Insert(s.shares, at, &share{set: set})
	}
	if edit(s.shares[at]); s.shares[at].led == 0 && s.shares[at].incoming == 0 {
		s.shares = slices.Delete(s.shares, at, at+1)
	}
}

// countShare adds a led scope to the share of its leader (sign 1), or subtracts it (sign -1).
func (g *Registry) countShare(sc *scope, sign int) {
	if !sc.isShard() {
		return
	}
	sc.leader.editShare(sc.set, func(x *share) {
		x.led += sign
		switch at, _ := slices.BinarySearch(x.openingSince, sc.IssuedWallNs); {
		case !sc.Opening:
		case sign > 0:
			g.opening[sc.Spec.Id] = sc
			x.openingSince = slices.Insert(x.openingSince, at, sc.IssuedWallNs)
		default:
			delete(g.opening, sc.Spec.Id)
			x.openingSince = slices.Delete(x.openingSince, at, at+1)
		}
		x.opening = len(x.openingSince)
	})
}

// loadKey stands for a session's shards of one set or, without a set, for all its scopes.
type loadKey struct {
	session *session
	set     string
}

// shareKey stands for the shards of the same set at the leader of a scope.
func (s *scope) shareKey() loadKey { return loadKey{s.leader, s.set} }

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
