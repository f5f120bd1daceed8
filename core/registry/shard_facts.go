package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file describes sessions and shards to package placement.

// pooled reports whether a scope is a shard for which sessions campaign only by kind or labels. A job never is.
func (g *Registry) pooled(sc *scope) bool {
	return sc.isShard() && g.follows(shardsInSteps) && g.demand.named[sc.Spec.Id] == 0
}

// beginSteps records that a session joins: at its first candidacy for more than one scope. Call editSession before.
func (g *Registry) beginSteps(s *session, stands []*logpb.Stand) {
	if g.follows(shardsInSteps) && s.JoinedNs == 0 && slices.ContainsFunc(stands, func(st *logpb.Stand) bool { return st.Selector.GetId() == "" }) {
		s.JoinedNs = g.entry.WallNs
	}
}

// age returns how long ago a session joined.
func age(s *logpb.Session, wallNs int64) time.Duration {
	if s.JoinedNs == 0 {
		return placement.Never
	}
	return placement.Age(time.Duration(wallNs - s.JoinedNs))
}

// since is like apart for a stored time that may be unset.
func since(thenNs, wallNs int64) time.Duration {
	if thenNs == 0 {
		return placement.Never
	}
	return apart(wallNs, thenNs)
}

// process describes a session at wallNs. It is small enough to be inlined, so the result stays on the stack.
func (g *Registry) process(s *session, wallNs int64) *placement.Process {
	var p placement.Process
	g.describeProcess(&p, s, wallNs)
	return &p
}

func (g *Registry) describeProcess(p *placement.Process, s *session, wallNs int64) {
	*p = placement.Process{
		Age: age(s.Session, wallNs), TTL: time.Duration(s.TtlNs), Weight: int(s.weight()), Resumed: s.Resumed, Prepares: s.Prepares,
		Node: g.isNode(s), PrepareTimeout: g.prepareTimeout(s),
		Shards: s.shards, Arriving: g.incoming[s.Id], Preparing: len(s.preparing), Regained: s.regained,
		HasOpened: s.hasOpened(), SlowestLoad: time.Duration(s.SlowestOpenNs), Unprepared: s.Unprepared,
		Failures: s.Failures, SinceFailure: apart(wallNs, s.FailedNs), FollowsEarlyDeath: s.Failures == 0 && s.FailedNs != 0,
		SinceFailedLoad: since(s.OpenFailedNs, wallNs), FailedPrepares: s.FailedPrepares, SinceFailedPrepare: since(s.PrepareFailedNs, wallNs),
		SinceLapse: since(s.LapsedNs, wallNs),
	}
}

func (g *Registry) isNode(s *session) bool {
	return s.Process == s.MemberId && g.NodeNamed(s.MemberId) != nil
}

// hasOpened also covers the shards that a session opened before protocol 9.
func (s *session) hasOpened() bool { return s.HasOpened || s.SlowestOpenNs != 0 }

// worker describes a session as a candidate for a shard at wallNs.
func (g *Registry) worker(s *session, sc *scope, wallNs int64) *placement.Worker {
	var w placement.Worker
	g.describeWorker(&w, s, sc, wallNs)
	return &w
}

func (g *Registry) describeWorker(w *placement.Worker, s *session, sc *scope, wallNs int64) {
	g.describeProcess(&w.Process, s, wallNs)
	w.Reports, w.Owner, w.AwaitsOwn = s.reports(sc), sc.ownedBy(s), g.awaitsOwnShards(s, sc, wallNs)
	w.WaitedInQueue = w.Owner && g.waitedInQueue(s, sc)
	has := g.shareOf(s, sc)
	if w.Open, w.Opening, w.Incoming = has.open(), has.opening, has.incoming; has.opening > 0 {
		w.OpeningFor = time.Duration(wallNs - has.openingSince[0])
	}
}

// awaitsOwnShards reports whether a process has restarted while its earlier session, which may be about to expire, still leads
// shards like sc. Any other shard that it took now would displace one of those.
func (g *Registry) awaitsOwnShards(s *session, sc *scope, wallNs int64) bool {
	return slices.ContainsFunc(g.owners[s.owner], func(earlier *session) bool {
		if earlier.Id >= s.Id || earlier.shards == 0 || !g.pooled(sc) {
			return false
		}
		_, campaigns := g.candidacy(earlier, sc)
		return campaigns && g.process(s, wallNs).Succeeds(time.Duration(earlier.TtlNs), !earlier.Noted)
	})
}

// receiving is like worker, and adds what only a move needs, because it is costly to count.
func (g *Registry) receiving(s *session, sc *scope, wallNs int64) *placement.Worker {
	w := g.worker(s, sc, wallNs)
	w.Receives, w.PreparesNow = sc.receiver() == s.Id, sc.Ask.GetPreparing() == s.Id
	if w.StepsByAge() {
		w.Served = len(core.SortedKeysWhere(s.leads, func(led *scope) bool {
			return led.isShard() && apart(wallNs, led.IssuedWallNs) >= placement.ServedAfter
		}))
	}
	return w
}

// roster lists the responsive sessions of some slates.
type roster struct {
	slates   []*slate
	sessions []*session
	ids      []uint64 // of the sessions, sorted
	weight   int
	silent   []uint64 // the ids of the unresponsive ones

	keepsGrades bool
	books       []gradeBook
}

// of returns the roster of a scope, and keeps it for the next scope with the same slates. Candidacies and notes of silence must
// not change between two calls.
func (r *roster) of(g *Registry, sc *scope) roster {
	slates := g.slates.selecting(sc)
	if slices.Equal(slates, r.slates) {
		return *r
	}
	*r = roster{slates: slates, keepsGrades: r.keepsGrades}
	for _, l := range slates {
		r.sessions = slices.Grow(r.sessions, len(l.stands))
		for _, x := range l.stands {
			if x.session.Noted {
				r.silent = append(r.silent, x.session.Id)
			} else {
				r.sessions = append(r.sessions, x.session)
			}
		}
	}
	if len(slates) > 1 {
		slices.SortFunc(r.sessions, func(a, b *session) int { return cmp.Compare(a.Id, b.Id) })
	}
	slices.Sort(r.silent)
	r.sessions, r.silent = slices.Compact(r.sessions), slices.Compact(r.silent)
	r.ids = make([]uint64, len(r.sessions))
	for i, s := range r.sessions {
		r.ids[i] = s.Id
		r.weight += int(s.weight())
	}
	return *r
}

// pool is the policy's view of one shard. It implements [placement.Workers].
type pool struct {
	placement.Pool
	g        *Registry
	scope    *scope
	wallNs   int64
	roster   roster
	grades   gradeList // nil if they are not shared
	unable   exclusion // sessions that cannot get the shard, and so must not displace others
	restarts exclusion // see nextLives; it may be nil
}

func (g *Registry) poolOf(sc *scope, wallNs int64, r *roster, unable exclusion) *pool {
	p := &pool{g: g, scope: sc, wallNs: wallNs, roster: r.of(g, sc), unable: unable}
	p.Workers = p
	p.Shard = placement.Shard{
		SetSize: g.sets[sc.set].shards, Led: sc.leader != nil, OwnerAbsent: g.missesOwner(sc), Failed: sc.OpenFailed, Retry: sc.AwaitsRetry,
	}
	return p
}

func (p *pool) Len() int { return len(p.roster.sessions) }

func (p *pool) Weight() int { return p.roster.weight }

func (p *pool) At(i int) placement.Worker { return *p.worker(p.roster.sessions[i]) }

func (p *pool) Able(i int) bool {
	s := p.roster.sessions[i]
	return !p.unable(s) && !p.g.full(s, p.scope) && !p.scope.passesOver(s)
}

func (p *pool) worker(s *session) *placement.Worker {
	var w placement.Worker
	p.describe(&w, s)
	return &w
}

func (p *pool) describe(w *placement.Worker, s *session) {
	p.g.describeWorker(w, s, p.scope, p.wallNs)
	w.MayBeRestart = p.restarts != nil && p.restarts(s)
}
