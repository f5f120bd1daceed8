package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// The queue of shards is not stored. It consists of the orphans, and the vacant pooled shards that have an eligible
// candidate now. This file chooses its order. Apply does not depend on that order, so a release may change it.

// ShardWork estimates how many shards a command would vacate, elect or begin to hand over.
func (g *Registry) ShardWork(c *logpb.Command) (shards int) {
	ends := c.GetOpenSession().GetReplaces() + c.GetCloseSession().GetSession()
	if w := c.GetWithdraw(); w.GetDrain() {
		ends = w.Session
	}
	if k := c.GetKeeper(); k.GetKind() == logpb.KeeperDecision_KIND_EXPIRE || k.GetKind() == logpb.KeeperDecision_KIND_NOTE && len(g.m.FastScopes) > 0 {
		ends = k.Session
	}
	if s := g.m.Sessions[core.SessionID(ends)]; s != nil {
		return s.Shards
	}
	for _, l := range c.GetResign().GetGivenUp() {
		if sc := g.m.Scopes[l.GetScope()]; sc != nil && sc.IsShard() && sc.Ask == nil {
			shards++
		}
	}
	return shards
}

// Batch is the result of [Registry.PlanBatch].
type Batch struct {
	Shards []string
	// Waiting counts the shards that were passed over because they wait for a retry or for more candidates.
	Waiting int
}

// PlanBatch returns the next n queued shards at wallNs, a time in Unix nanoseconds. The sets take turns. Within a set, shards whose
// former owners are back come first, which gives the other owners more time. Retries of failed shards come after all others.
func (g *Registry) PlanBatch(n int, wallNs int64) Batch {
	p := batchPlan{g: g, Ballot: g.m.NewForecast(wallNs).NewBallot()}
	for _, sets := range p.queues() {
		for len(sets) > 0 && len(p.Shards) < n {
			sets = slices.DeleteFunc(sets, func(q *setQueue) bool { return len(p.Shards) == n || !p.takeFrom(q) })
		}
	}
	return p.Batch
}

type batchPlan struct {
	g *Registry
	Batch
	election.Ballot
}

// setQueue holds the shards of one set that may be queued.
type setQueue struct {
	byOwner  map[uint32]*ownerQueue
	returned []*ownerQueue // of the former owners that are back
	unowned  ownerQueue
}

// ownerQueue holds the shards of a setQueue that have the same former owner.
type ownerQueue struct {
	shards []*scope
	owner  *session
	load   int // of the owner, with the shards in the batch

	// The last shard that was examined, and the result. Most others are like it.
	examined       *scope
	lists          []*tables.CandidacyList
	ready, waiting bool
}

// queues returns the sets with first tries, and those with retries.
func (p *batchPlan) queues() (queues [2][]*setQueue) {
	g, bySet := p.g, [2]map[string]*setQueue{{}, {}}
	if len(g.m.EndedSessions)+len(g.m.Vacant.WithTrait(tables.Trait{Name: tables.TraitKind, Value: core.KindShard})) == 0 {
		return queues
	}
	for _, sc := range g.m.ScopeList {
		if !sc.Orphaned() && (sc.LeaderSession != nil || g.m.State.Forming || sc.Cordoned) || !g.m.IsPooled(sc) {
			continue
		}
		if g.m.WaitsForRetry(sc, p.WallNs) {
			if g.m.HasEligibleCandidate(sc, tables.IsUnresponsive) {
				p.Waiting++
			}
			continue
		}
		try := 0
		if sc.OpenFailed {
			try = 1
		}
		q := bySet[try][sc.Set]
		if q == nil {
			q = &setQueue{byOwner: map[uint32]*ownerQueue{}}
			bySet[try][sc.Set], queues[try] = q, append(queues[try], q)
		}
		q.add(g, sc)
	}
	for _, q := range queues[1] { // or the first ones could fail again and again before the last has its turn
		slices.SortStableFunc(q.unowned.shards, func(a, b *scope) int { return cmp.Compare(a.VacantSinceNs, b.VacantSinceNs) })
	}
	return queues
}

func (q *setQueue) add(g *Registry, sc *scope) {
	o := q.byOwner[sc.FormerOwner]
	if o == nil {
		o = &q.unowned
		if s := g.m.FormerOwner(sc); s != nil {
			o = &ownerQueue{owner: s, load: g.m.ShareOf(s, sc).Led}
			q.returned = append(q.returned, o)
		}
		q.byOwner[sc.FormerOwner] = o
	}
	o.shards = append(o.shards, sc)
}

// next returns the queue whose turn it is, which is empty only if all are. An owner that is back from an outage gets all its shards
// together, which saves messages. Other owners keep theirs only while their loads rise together.
func (q *setQueue) next() *ownerQueue {
	next := &q.unowned
	for _, o := range q.returned {
		switch {
		case len(o.shards) == 0:
		case o.owner.Resumed:
			return o
		case next.owner == nil || (o.load+1)*int(next.owner.PositiveWeight()) < (next.load+1)*int(o.owner.PositiveWeight()):
			next = o
		}
	}
	return next
}

// takeFrom adds one shard of a set to the batch, and reports whether there was one.
func (p *batchPlan) takeFrom(q *setQueue) bool {
	for o := q.next(); len(o.shards) > 0; o = q.next() {
		for len(o.shards) > 0 {
			sc := o.shards[0]
			if o.shards = o.shards[1:]; sc.Orphaned() || p.isReady(o, sc) {
				o.load++
				p.Shards = append(p.Shards, sc.Spec.Id)
				return true
			}
		}
	}
	return false
}

func (p *batchPlan) isReady(o *ownerQueue, sc *scope) bool {
	lists := p.g.m.Candidacies.Matching(sc)
	if o.examined == nil || !slices.Equal(lists, o.lists) || !waitsAlike(sc, o.examined) {
		o.examined, o.lists = sc, lists
		o.ready, o.waiting = p.g.electable(&p.Ballot, sc)
	}
	if o.waiting {
		p.Waiting++
	}
	return o.ready
}

// waitsAlike reports whether two shards with the same candidates are ready at the same time. It ignores what only changes the winner
// of a cold start, whose wait has a deadline.
func waitsAlike(a, b *scope) bool {
	return len(a.Rests)+len(b.Rests) == 0 && a.WaitingSinceNs == b.WaitingSinceNs && (a.FormerOwner == 0) == (b.FormerOwner == 0)
}
