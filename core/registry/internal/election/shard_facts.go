package election

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file describes sessions and shards to package placement.

// ProcessFacts describes a session at wallNs. It is small enough to be inlined, so the result stays on the stack.
func (g *Elector) ProcessFacts(s *session, wallNs int64) *placement.Process {
	var p placement.Process
	g.describeProcess(&p, s, wallNs)
	return &p
}

func (g *Elector) describeProcess(p *placement.Process, s *session, wallNs int64) {
	*p = placement.Process{
		Age: tables.SessionAge(s.Session, wallNs), TTL: time.Duration(s.TtlNs), Weight: int(s.PositiveWeight()), Resumed: s.Resumed, Prepares: s.Prepares,
		Node: g.IsNode(s), PrepareTimeout: g.PrepareTimeout(s),
		Shards: s.Shards, Arriving: g.Incoming[s.Id], Preparing: len(s.Preparing), Regained: s.RegainedShards,
		HasOpened: s.EverOpened(), SlowestLoad: time.Duration(s.SlowestOpenNs), Unprepared: s.Unprepared,
		Failures: s.Failures, SinceFailure: tables.TimeBetween(wallNs, s.FailedNs), FollowsEarlyDeath: s.Failures == 0 && s.FailedNs != 0,
		SinceFailedLoad: tables.TimeSince(s.OpenFailedNs, wallNs), FailedPrepares: s.FailedPrepares, SinceFailedPrepare: tables.TimeSince(s.PrepareFailedNs, wallNs),
		SinceLapse: tables.TimeSince(s.LapsedNs, wallNs),
	}
}

// WorkerFacts describes a session as a candidate for a shard at wallNs.
func (g *Elector) WorkerFacts(s *session, sc *scope, wallNs int64) *placement.Worker {
	var w placement.Worker
	g.describeWorker(&w, s, sc, wallNs)
	return &w
}

func (g *Elector) describeWorker(w *placement.Worker, s *session, sc *scope, wallNs int64) {
	g.describeProcess(&w.Process, s, wallNs)
	w.Reports, w.Owner, w.AwaitsOwn = s.Reports(sc), sc.FormerlyOwnedBy(s), g.awaitsOwnShards(s, sc, wallNs)
	w.WaitedInQueue = w.Owner && g.waitedInQueue(s, sc)
	has := g.ShareOf(s, sc)
	if w.Open, w.Opening, w.Incoming = has.Open(), has.Opening, has.Incoming; has.Opening > 0 {
		w.OpeningFor = time.Duration(wallNs - has.OpeningSince[0])
	}
}

// awaitsOwnShards reports whether a process has restarted while its earlier session, which may be about to expire, still leads
// shards like sc. Any other shard that it took now would displace one of those.
func (g *Elector) awaitsOwnShards(s *session, sc *scope, wallNs int64) bool {
	return slices.ContainsFunc(g.SessionsByOwner[s.OwnerKey], func(earlier *session) bool {
		if earlier.Id >= s.Id || earlier.Shards == 0 || !g.IsPooled(sc) {
			return false
		}
		_, campaigns := g.CampaigningCandidate(earlier, sc)
		return campaigns && g.ProcessFacts(s, wallNs).Succeeds(time.Duration(earlier.TtlNs), !earlier.Noted)
	})
}

// ReceiverFacts is like [Elector.WorkerFacts], and adds the facts that only a move needs, which are costly to count.
func (g *Elector) ReceiverFacts(s *session, sc *scope, wallNs int64) *placement.Worker {
	w := g.WorkerFacts(s, sc, wallNs)
	w.Receives, w.PreparesNow = sc.ReceiverID() == s.Id, sc.Ask.GetPreparing() == s.Id
	if w.StepsByAge() {
		w.Served = len(core.SortedKeysWhere(s.Leads, func(led *scope) bool {
			return led.IsShard() && tables.TimeBetween(wallNs, led.IssuedWallNs) >= placement.ServedAfter
		}))
	}
	return w
}

// Roster lists the responsive sessions of some candidacy lists.
type Roster struct {
	lists        []*tables.CandidacyList
	sessions     []*session
	ids          []uint64 // of the sessions, sorted
	weight       int
	unresponsive []uint64 // the ids of the unresponsive ones

	keepsGrades bool
	books       []gradeBook
	// knowsAges means that allStarting is set; see [Ballot.allAreStarting].
	knowsAges, allStarting bool
}

// of returns the roster of a scope, and keeps it for the next scope with the same candidacy lists. The candidacies, and which
// sessions are marked unresponsive, must not change between two calls.
func (r *Roster) of(g *Elector, sc *scope) Roster {
	lists := g.Candidacies.Matching(sc)
	if slices.Equal(lists, r.lists) {
		return *r
	}
	*r = Roster{lists: lists, keepsGrades: r.keepsGrades}
	for _, l := range lists {
		r.sessions = slices.Grow(r.sessions, len(l.Candidacies))
		for _, x := range l.Candidacies {
			if x.Session.Noted {
				r.unresponsive = append(r.unresponsive, x.Session.Id)
			} else {
				r.sessions = append(r.sessions, x.Session)
			}
		}
	}
	if len(lists) > 1 {
		slices.SortFunc(r.sessions, func(a, b *session) int { return cmp.Compare(a.Id, b.Id) })
	}
	slices.Sort(r.unresponsive)
	r.sessions, r.unresponsive = slices.Compact(r.sessions), slices.Compact(r.unresponsive)
	r.ids = make([]uint64, len(r.sessions))
	for i, s := range r.sessions {
		r.ids[i] = s.Id
		r.weight += int(s.PositiveWeight())
	}
	return *r
}

// Pool is the policy's view of one shard. It implements [placement.Workers].
type Pool struct {
	placement.Pool
	g        *Elector
	scope    *scope
	wallNs   int64
	roster   Roster
	grades   gradeList // nil if they are not shared
	unable   Exclusion // sessions that cannot get the shard, and so must not displace others
	restarts Exclusion // see PossibleRestarts; it may be nil
}

// PoolOf returns the pool of a shard. r caches the roster between calls, and unable selects the sessions that cannot get the shard.
func (g *Elector) PoolOf(sc *scope, wallNs int64, r *Roster, unable Exclusion) *Pool {
	p := &Pool{g: g, scope: sc, wallNs: wallNs, roster: r.of(g, sc), unable: unable}
	p.Workers = p
	p.Shard = placement.Shard{
		SetSize: g.Sets[sc.Set].Shards, Led: sc.LeaderSession != nil, OwnerAbsent: g.missesOwner(sc), Failed: sc.OpenFailed, Retry: sc.AwaitsRetry,
	}
	return p
}

func (p *Pool) Len() int { return len(p.roster.sessions) }

func (p *Pool) Weight() int { return p.roster.weight }

func (p *Pool) At(i int) placement.Worker { return *p.WorkerFacts(p.roster.sessions[i]) }

func (p *Pool) Able(i int) bool {
	s := p.roster.sessions[i]
	return !p.unable(s) && !p.g.IsFull(s, p.scope) && !p.scope.PassesOver(s)
}

// WorkerFacts describes a session as a candidate for the pool's shard.
func (p *Pool) WorkerFacts(s *session) *placement.Worker {
	var w placement.Worker
	p.describe(&w, s)
	return &w
}

func (p *Pool) describe(w *placement.Worker, s *session) {
	p.g.describeWorker(w, s, p.scope, p.wallNs)
	w.MayBeRestart = p.restarts != nil && p.restarts(s)
}

// waitedInQueue reports whether a worker has been back from an outage while its own shard was queued. However long that took, the
// loads still say nothing, because other workers have not got their shards back either.
func (g *Elector) waitedInQueue(s *session, sc *scope) bool {
	return s.Resumed && g.InBatch() && sc.FormerlyOwnedBy(s) && sc.IssuedWallNs <= s.JoinedNs && sc.ResignedBy != s.Id
}

// An election may need the grades of all workers, and changes only that of its winner. So the elections of one list of vacancies
// share the grades. This cache changes no result, but without it the cost would be shards times workers.

// gradeList holds what is known about the workers of a roster for one kind of shard, in the roster's order. The second grade of a worker
// applies if it may be a restart of the shard's leader.
type gradeList [][2]placement.Grade

// gradedShard is what a grade depends on, unless the worker is the shard's former owner.
type gradedShard struct {
	set   string
	facts placement.Shard
}

type gradeBook struct {
	shard  gradedShard
	grades gradeList
}

// gradesFor returns the shared grades, or nil if the roster keeps none.
func (r *Roster) gradesFor(shard gradedShard) gradeList {
	if !r.keepsGrades {
		return nil
	}
	at := slices.IndexFunc(r.books, func(b gradeBook) bool { return b.shard == shard })
	if at < 0 {
		r.books = slices.DeleteFunc(r.books, func(b gradeBook) bool { return b.shard.set != shard.set })
		at, r.books = len(r.books), append(r.books, gradeBook{shard, make(gradeList, len(r.sessions))})
	}
	return r.books[at].grades
}

// KeepGrades turns the cache of grades on or off. While it is on, only elections may change workers, and each must call [Roster.Regrade].
func (r *Roster) KeepGrades(keep bool) { r.keepsGrades, r.books, r.knowsAges = keep, nil, false }

// Regrade drops the cached grades that the election of winner has made stale.
func (r *Roster) Regrade(g *Elector, winner *session) {
	if len(g.SessionsByOwner[winner.OwnerKey]) > 1 && winner.Shards == 1 { // other sessions with its process name may now wait for its shards
		r.books = nil
	}
	if at, listed := slices.BinarySearch(r.ids, winner.Id); listed {
		for _, b := range r.books {
			b.grades[at] = [2]placement.Grade{}
		}
	}
}

// Grade returns the grade of worker i, from the cache if possible.
func (p *Pool) Grade(i int, shard *placement.Shard) placement.Grade {
	s := p.roster.sessions[i]
	if p.grades == nil || p.scope.FormerlyOwnedBy(s) {
		return p.WorkerFacts(s).Grade(*shard)
	}
	known := &p.grades[i][0]
	if p.restarts != nil && p.restarts(s) {
		known = &p.grades[i][1]
	}
	if *known == (placement.Grade{}) {
		*known = p.WorkerFacts(s).Grade(*shard)
	}
	return *known
}

func (p *Pool) skips(s *session) bool {
	if at, listed := slices.BinarySearch(p.roster.ids, s.Id); listed {
		return p.Skips(p.Grade(at, &p.Shard))
	}
	return p.Skips(p.WorkerFacts(s).Grade(p.Shard))
}
