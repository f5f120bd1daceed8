package registry

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A shard remembers the process that lost it by leaving, failing or a cordon, because it may still have its state. The former
// owner is preferred only among candidates that differ in nothing but load, and only as far as rebalancing tolerates.

// RemembersOwners reports whether shards return to their former owners, which they do from protocol 7 on.
func (g *Registry) RemembersOwners() bool { return g.follows(formerOwners) }

// ownerKey identifies a named process in four bytes, and is 0 for any other. A collision only misplaces a preference.
func ownerKey(s *logpb.Session) uint32 {
	if s.Process == "" {
		return 0
	}
	return crc32.ChecksumIEEE([]byte(core.ProcessID(s.MemberId, s.Process)))
}

func (g *Registry) addOwner(s *session) {
	if s.owner != 0 {
		g.owners[s.owner] = append(g.owners[s.owner], s)
	}
}

func (g *Registry) removeOwner(s *session) {
	if g.owners[s.owner] = without(g.owners[s.owner], func(x *session) bool { return x == s }); len(g.owners[s.owner]) == 0 {
		delete(g.owners, s.owner)
	}
}

func (s *scope) ownedBy(x *session) bool { return s.FormerOwner != 0 && s.FormerOwner == x.owner }

// formerOwner returns the newest session of a shard's former owner that campaigns for it, or nil.
func (g *Registry) formerOwner(sc *scope) *session {
	for _, s := range slices.Backward(g.owners[sc.FormerOwner]) {
		if _, campaigns := g.candidacy(s, sc); campaigns {
			return s
		}
	}
	return nil
}

// missesOwner reports whether a vacant shard has a former owner that is not back yet.
func (g *Registry) missesOwner(sc *scope) bool {
	return sc.leader == nil && sc.FormerOwner != 0 && g.formerOwner(sc) == nil
}

// rememberOwner is called when a leadership ends. Call edit before.
func (g *Registry) rememberOwner(sc *scope, kind core.EventKind) {
	if !sc.isShard() || !g.follows(formerOwners) || sc.orphaned() {
		return
	}
	switch _, campaigns := g.candidacy(sc.leader, sc); {
	case campaigns && kind == core.EventSteppedDown && g.movesBetweenSubstitutes(sc):
	case campaigns && kind == core.EventSteppedDown: // it was moved on purpose
		if sc.FormerOwner = 0; sc.cordoned { // it was only paused
			sc.FormerOwner = sc.leader.owner
		}
	case sc.FormerOwner == 0 || g.process(sc.leader, g.entry.WallNs).BecomesOwner(apart(g.entry.WallNs, sc.IssuedWallNs)):
		sc.FormerOwner = sc.leader.owner
	}
}

// ownServedShards makes a worker that is back from an outage the former owner of the shards that it had open, unless their former
// owner has a session. Soon after a deployment or a lost zone, they would otherwise wait for processes that are gone.
func (g *Registry) ownServedShards(s *session) {
	for _, id := range core.SortedKeys(s.leads) {
		if sc := s.leads[id]; s.reports(sc) && !sc.Opening && len(g.owners[sc.FormerOwner]) == 0 {
			g.edit(sc)
			sc.FormerOwner = s.owner
		}
	}
}

// movesBetweenSubstitutes reports whether a shard is being balanced, and neither its leader nor its successor is its former owner.
func (g *Registry) movesBetweenSubstitutes(sc *scope) bool {
	reason, to := sc.Ask.GetReason(), g.sessions[core.SessionID(sc.receiver())]
	return g.follows(absentOwnersKept) && (reason == core.AskRebalance || reason == core.AskAssign) &&
		to != nil && !sc.ownedBy(to) && !sc.ownedBy(sc.leader)
}

// FormerOwner returns the name of the live process to which a shard should return. It is empty if there is none, or if that
// process leads the shard.
func (g *Registry) FormerOwner(scope string) string {
	if sc := g.scopes[scope]; sc != nil && (sc.leader == nil || !sc.ownedBy(sc.leader)) {
		if s := g.formerOwner(sc); s != nil {
			return s.name
		}
	}
	return ""
}

// ownerAgainst returns the former owner of a shard as a candidate, if only its load can rank it behind a rated rival.
func (f *forecast) ownerAgainst(rival candidate, sc *scope) (c candidate, ok bool) {
	s := f.g.formerOwner(sc)
	if s == nil || s == rival.session || !f.g.pooled(sc) {
		return c, false
	}
	if c, ok = f.g.candidateFor(s, sc); !ok {
		return c, false
	}
	f.weigh(&c, sc, 1)
	if c = f.rate(c, sc); s.Resumed && sc.leader == nil { // after an outage, only the sessions that are about to end look stable
		c.merit |= rival.merit & meritStable
	}
	return c, c.mayFollow() && c.merit >= rival.merit && c.crowd <= rival.crowd
}

// ownerInsteadOf returns the former owner of a shard, unless rebalancing would move the shard from it to the best candidate.
// Right after an outage the loads say nothing, because the others have not got their shards back yet.
func (f *forecast) ownerInsteadOf(best candidate, sc *scope) *session {
	owner, ok := f.ownerAgainst(best, sc)
	if !ok {
		return nil
	}
	if f.weigh(&owner, sc, 0); best.compareWithinSet(&owner) < 0 && !f.g.policy().regains(owner.session, sc, f.wallNs) {
		return nil
	}
	return owner.session
}

// returnsToOwner makes the former owner the taker, and reports whether it would lead no more than the leader does now.
func (l *leadership) returnsToOwner(f *forecast, failed unfit) (ok bool) {
	f.weigh(&l.leader, l.scope, -failed.leavingBeside(l.scope))
	l.taker, ok = f.ownerAgainst(f.rate(l.leader, l.scope), l.scope)
	return ok && !l.scope.ownedBy(l.leader.session) && !failed.orLeader(l.scope)(l.taker.session) &&
		l.taker.compareWish(&l.leader) == 0 && l.taker.compareWithinSet(&l.leader) <= 0 && !f.g.policy().overloads(failed, l.taker.session, l.scope)
}

// ownersFirst puts the shards first whose former owners are back. The owners take turns, so that their loads rise together.
func (g *Registry) ownersFirst(open []*scope) []*scope {
	turns, f := map[*scope]int{}, forecast{g: g, loads: loads{}}
	for _, sc := range open {
		if s := g.formerOwner(sc); s != nil && turns[sc] == 0 {
			c := candidate{session: s}
			f.loads.add(s, sc, 1)
			f.weigh(&c, sc, 0)
			turns[sc] = int(cmp.Or(c.share, c.load)) * core.MaxWeight / int(s.weight())
		}
	}
	if len(turns) == 0 {
		return open
	}
	owned := without(open, func(sc *scope) bool { return turns[sc] == 0 })
	slices.SortStableFunc(owned, func(a, b *scope) int { return cmp.Compare(turns[a], turns[b]) })
	// Other kinds of scopes must not wait for the next entry because of the shards.
	return slices.Concat(without(open, (*scope).isShard), owned, without(open, func(sc *scope) bool { return turns[sc] != 0 || !sc.isShard() }))
}
