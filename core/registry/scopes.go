package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// Token returns the token of the scope's current leader.
func (g *Registry) Token(scope string) (core.Token, bool) { return g.m.Token(scope) }

// Tokens returns the tokens of all leaders, sorted by scope.
func (g *Registry) Tokens() []core.Token { return g.List().Tokens() }

// Leads reports whether a session leads a scope under a fence. It is cheaper than [Registry.Token].
func (g *Registry) Leads(id core.SessionID, scope string, fence uint64) bool {
	s := g.m.Scopes[scope]
	return s != nil && s.LeaderSession != nil && s.LeaderSession.ID() == id && s.Fence == fence
}

// Grant returns a scope's leadership as a view shows it to the leader. Its fence is 0 if there is none.
func (g *Registry) Grant(scope string) (grant core.Grant) {
	if sc := g.m.Scopes[scope]; sc != nil && sc.LeaderSession != nil {
		if grant.Token = sc.Token(); sc.Ask.GetPreparing() == 0 {
			grant.Ask = tables.HandoverOf(sc.Scope)
		}
	}
	return grant
}

// ScopeStatus describes one declared scope.
type ScopeStatus struct {
	Spec   *logpb.ScopeSpec // not to be modified
	Led    bool
	Leader core.Token // only if Led
	// Term and Fence are those of the latest leadership, which may have ended; 0: there was none.
	Term, Fence uint64
	Ask         *core.Ask
	Retiring    bool
	Leaving     bool // the leader is shutting down
	Orphaned    bool // the leader's session has expired, and the shard is queued for its successor
	Opening     bool // the leader has yet to report that it serves the shard
	// DueWall is the leader's handover deadline by the registrar's wall clock, in Unix nanoseconds. It is 0 if the leader has no
	// handover request, or the request has no deadline.
	DueWall int64
	// VacantSinceWall is when the scope became vacant by the registrar's wall clock, in Unix
	// nanoseconds. Informational.
	VacantSinceWall int64
	Rests           []uint64 // the sessions that back off from it, some of which may have ended; not to be modified
	Vacancy         Vacancy  // set by ExplainVacancies
	Idle            bool     // see [Registry.Idle]; set by ExplainVacancies
	// Successor is the session that prepares to take the scope over, or that the pending handover names; 0: none.
	Successor core.SessionID
	Assigned  *logpb.Assigned // nil if the scope has no assignment; not to be modified
}

// Scope describes one scope.
func (g *Registry) Scope(id string) (ScopeStatus, bool) {
	s := g.m.Scopes[id]
	if s == nil {
		return ScopeStatus{}, false
	}
	return scopeStatus(s), true
}

// Scopes describes every declared scope, sorted by id.
func (g *Registry) Scopes() []ScopeStatus { return g.List().Scopes() }

func scopeStatus(sc *scope) ScopeStatus {
	if sc.LeaderSession == nil {
		return statusOf(sc.Scope, nil)
	}
	return statusOf(sc.Scope, sc.LeaderSession.Session)
}

func statusOf(s *logpb.Scope, leader *logpb.Session) ScopeStatus {
	st := ScopeStatus{Spec: s.Spec, Led: leader != nil, Term: s.Term, Fence: s.Fence, Ask: tables.HandoverOf(s), VacantSinceWall: s.VacantSinceNs, Retiring: tables.IsRetiring(s), Rests: s.Rests, Leaving: s.Leaving}
	st.Successor, st.Assigned = core.SessionID(cmp.Or(s.Ask.GetPreparing(), s.Ask.GetToSession())), s.Assigned
	if st.Led {
		st.Leader, st.Opening, st.Orphaned = tables.TokenOf(s, leader), s.Opening, leader.Ended != nil
	}
	if st.Orphaned {
		st.VacantSinceWall = leader.Ended.WallNs
	}
	if s.Ask.GetPreparing() == 0 {
		st.DueWall = s.Ask.GetUntilNs()
	}
	return st
}

// Vacancies describes the first n scopes that have no leader and are not idle, sorted by id.
func (g *Registry) Vacancies(n int) (first []ScopeStatus) {
	for _, sc := range g.m.Vacant.Matching(nil, n+g.IdleScopes()) {
		if len(first) < n && !g.Idle(sc.Spec.Id) {
			first = append(first, scopeStatus(sc))
		}
	}
	return first
}

// Unled lists every scope without a leader, in no order.
func (g *Registry) Unled() (ids []string) {
	for _, sc := range g.m.State.Scopes {
		if sc.Leader == 0 {
			ids = append(ids, sc.Spec.Id)
		}
	}
	return ids
}

// Idle reports whether a scope has no leader and needs none: a candidacy declared it, its last leader
// released it without a failure, and no session campaigns for it by id. A Kubernetes Lease that was released, or never
// held, is idle too, and so is a cordoned scope.
func (g *Registry) Idle(scope string) bool { return g.m.IsIdle(scope) }

// deadLockShown is how long a lock counts as an outage after its holder has died.
const deadLockShown = time.Hour

// longDeadLock reports whether a scope is a lock whose holder died long before wallNs. It counts as idle unless a session waits for it.
func longDeadLock(p *logpb.Scope, wallNs int64) bool {
	return p.Lock && p.Abandoned && wallNs != unknownWall && time.Duration(wallNs-p.VacantSinceNs) >= deadLockShown
}

// endedWell reports whether a scope is abandoned only because the result of its run arrived after the lease had ended, and
// that result shows that no work was cut short. It counts as idle unless a session waits for it.
func endedWell(p *logpb.Scope, last *logpb.Run, wallNs int64) bool {
	return p.Abandoned && wallNs != unknownWall && last.GetFence() == p.Fence && (last.GetUnstarted() || last.GetResult() == logpb.Run_RESULT_SUCCEEDED)
}

// IdleAt is like [Registry.Idle], but includes two more kinds of undeclared scopes, unless a session waits for them: a lock whose
// holder died an hour or more before wallNs, a time in Unix nanoseconds, and a job whose success was recorded after its lease had ended.
func (g *Registry) IdleAt(scope string, wallNs int64) bool {
	if g.Idle(scope) {
		return true
	}
	sc := g.m.Scopes[scope]
	return sc != nil && g.m.Demand.Named[scope] == 0 &&
		(longDeadLock(sc.Scope, wallNs) || endedWell(sc.Scope, g.m.Jobs.Get(scope).GetLastRun(), wallNs))
}

// IdleScopes returns the number of idle scopes. See [Registry.Idle].
func (g *Registry) IdleScopes() int { return len(g.m.Demand.Idle) + len(g.m.Demand.Kept) }

// CollectionDue reports whether a scope has been idle for [core.MaxIdle] at a wall time, or a cordoned process
// has been gone for [core.MaxGone].
func (g *Registry) CollectionDue(wallNs int64) (due bool) {
	core.SortedKeysWhere(g.m.Demand.Idle, func(sc *scope) bool {
		due = due || tables.IdleTooLong(sc, wallNs)
		return false
	})
	return due || len(g.m.GoneTooLong(wallNs)) > 0
}

// Listing holds the scopes and sessions of one revision. Later entries do not change it, so it can
// be sorted and converted while they are applied. It is not safe for concurrent use.
type Listing struct {
	scopes   []*logpb.Scope            // in no order
	sessions []*logpb.Session          // sorted by id
	ended    []*logpb.Session          // the leaders of orphans, sorted by id
	leaders  map[uint64]*logpb.Session // caches leaderOf
	byID     *order[*logpb.Scope]      // nil until it is sorted
}

// List returns the scopes and sessions of the current revision. It copies only lists of pointers.
func (g *Registry) List() *Listing {
	return &Listing{scopes: slices.Clone(g.m.State.Scopes), sessions: slices.Clone(g.m.State.Sessions), ended: slices.Clone(g.m.State.EndedSessions)}
}

// Sort does the sorting that the other methods need. It takes little time if few scopes were declared or retired since an earlier
// listing was sorted, so each page of a list can have its own listing. earlier may be nil, or in use elsewhere.
func (l *Listing) Sort(earlier *Listing) {
	l.byID = newOrder(l.scopes, func(sc *logpb.Scope) string { return sc.Spec.Id }, cmp.Or(earlier, &Listing{}).byID)
}

func (l *Listing) sorted() *order[*logpb.Scope] {
	if l.byID == nil {
		l.Sort(nil)
	}
	return l.byID
}

// Scopes describes every declared scope, sorted by id.
func (l *Listing) Scopes() []ScopeStatus {
	all := make([]ScopeStatus, 0, len(l.scopes))
	for sc := range l.sorted().after("") {
		all = append(all, statusOf(sc, l.leaderOf(sc)))
	}
	return all
}

// IDs lists the first n scope ids that sort after the given id, in order. If led is true, it lists only scopes with a
// leader.
func (l *Listing) IDs(after string, n int, led bool) []string {
	return l.sorted().firstIDs(after, n, func(sc *logpb.Scope) bool { return !led || sc.Leader != 0 })
}

// Tokens returns the tokens of all leaders, sorted by scope.
func (l *Listing) Tokens() []core.Token {
	return l.tokensOf(l.sorted().first("", len(l.scopes), func(sc *logpb.Scope) bool { return sc.Leader != 0 }))
}

// Leaders returns the tokens of the first n scopes that sort after the given id, in order. It leaves out the leaders whose
// sessions have ended.
func (l *Listing) Leaders(after string, n int) []core.Token {
	return l.tokensOf(l.sorted().first(after, n, func(sc *logpb.Scope) bool { return sc.Leader != 0 && l.leaderOf(sc).Ended == nil }))
}

func (l *Listing) tokensOf(led []*logpb.Scope) (tokens []core.Token) {
	tokens = slices.Grow(tokens, len(led))
	for _, sc := range led {
		tokens = append(tokens, tables.TokenOf(sc, l.leaderOf(sc)))
	}
	return tokens
}

// take removes scopes from the listing until it has the tokens of limit leaders that pass the filter.
func (l *Listing) take(limit int, f Filter) (tokens []core.Token) {
	for len(l.scopes) > 0 && len(tokens) < limit {
		if sc := l.scopes[0]; sc.Leader != 0 && f.admits(sc.Spec.Id) {
			tokens = append(tokens, tables.TokenOf(sc, l.leaderOf(sc)))
		}
		l.scopes = l.scopes[1:]
	}
	return tokens
}

// leaderOf returns the session that leads a scope, or nil.
func (l *Listing) leaderOf(sc *logpb.Scope) *logpb.Session {
	if sc.Leader == 0 {
		return nil
	}
	leader := l.leaders[sc.Leader]
	if leader == nil {
		if l.leaders == nil {
			l.leaders = map[uint64]*logpb.Session{}
		}
		leader = l.findSession(sc.Leader)
		l.leaders[sc.Leader] = leader
	}
	return leader
}

func (l *Listing) findSession(id uint64) *logpb.Session {
	if at := tables.FindSession(l.ended, id); at < len(l.ended) && l.ended[at].Id == id {
		return l.ended[at]
	}
	return l.sessions[tables.FindSession(l.sessions, id)]
}
