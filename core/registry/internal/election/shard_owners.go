package election

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// A shard remembers the process that lost it by leaving, failing or a cordon, because it may still have its state. The former
// owner is preferred only among candidates that differ in nothing but load, and only as far as rebalancing tolerates.

// FormerOwner returns the newest session of a shard's former owner that campaigns for it, or nil.
func (g *Elector) FormerOwner(sc *scope) *session {
	for _, s := range slices.Backward(g.SessionsByOwner[sc.FormerOwner]) {
		if _, campaigns := g.CampaigningCandidate(s, sc); campaigns {
			return s
		}
	}
	return nil
}

// missesOwner reports whether a vacant shard has a former owner that is not back yet.
func (g *Elector) missesOwner(sc *scope) bool {
	return sc.LeaderSession == nil && sc.FormerOwner != 0 && g.FormerOwner(sc) == nil
}

// MovesBetweenSubstitutes reports whether a shard is being balanced, and neither its leader nor its successor is its former owner.
func (g *Elector) MovesBetweenSubstitutes(sc *scope) bool {
	reason, to := sc.Ask.GetReason(), g.Sessions[core.SessionID(sc.ReceiverID())]
	return g.Follows(rule.AbsentOwnersKept) && (reason == core.AskRebalance || reason == core.AskAssign) &&
		to != nil && !sc.FormerlyOwnedBy(to) && !sc.FormerlyOwnedBy(sc.LeaderSession)
}

// OwnerAgainst returns the former owner of a shard as a candidate, if only its load can rank it behind a rival that has its zone score.
func (f *Forecast) OwnerAgainst(rival Candidate, sc *scope) (c Candidate, ok bool) {
	s := f.g.FormerOwner(sc)
	if s == nil || s == rival.Session || !f.g.IsPooled(sc) {
		return c, false
	}
	if c, ok = f.g.CandidateFor(s, sc); !ok {
		return c, false
	}
	f.SetLoad(&c, sc, 1)
	if c = f.WithZoneScore(c, sc); s.Resumed && sc.LeaderSession == nil { // after an outage, only the sessions that are about to end look stable
		c.Score |= rival.Score & ScoreStable
	}
	return c, c.MayReplaceLeader() && c.Score >= rival.Score && c.ZoneLoad <= rival.ZoneLoad
}

// ownerInsteadOf returns the former owner of a shard, unless rebalancing would move the shard from it to the best candidate.
// Right after an outage the loads say nothing, because the others have not got their shards back yet.
func (f *Forecast) ownerInsteadOf(best Candidate, sc *scope) *session {
	owner, ok := f.OwnerAgainst(best, sc)
	if !ok {
		return nil
	}
	if f.SetLoad(&owner, sc, 0); best.CompareWithinSet(&owner) < 0 && !f.g.Policy().regains(owner.Session, sc, f.WallNs) {
		return nil
	}
	return owner.Session
}

// OwnersFirst moves the shards whose former owners are back ahead of the other shards. The owners take turns, so that
// their loads rise together.
func (g *Elector) OwnersFirst(open []*scope) []*scope {
	turns, f := map[*scope]int{}, Forecast{g: g, Loads: Loads{}}
	for _, sc := range open {
		if s := g.FormerOwner(sc); s != nil && turns[sc] == 0 {
			c := Candidate{Session: s}
			f.Loads.Add(s, sc, 1)
			f.SetLoad(&c, sc, 0)
			turns[sc] = int(cmp.Or(c.Share, c.Load)) * core.MaxWeight / int(s.PositiveWeight())
		}
	}
	if len(turns) == 0 {
		return open
	}
	owned := tables.Without(open, func(sc *scope) bool { return turns[sc] == 0 })
	slices.SortStableFunc(owned, func(a, b *scope) int { return cmp.Compare(turns[a], turns[b]) })
	// Other kinds of scopes must not wait for the next entry because of the shards.
	return slices.Concat(tables.Without(open, (*scope).IsShard), owned, tables.Without(open, func(sc *scope) bool { return turns[sc] != 0 || !sc.IsShard() }))
}
