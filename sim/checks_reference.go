package sim

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// reference is the registry at the highest revision that any replica has applied.
type reference struct {
	revision    uint64
	leaders     map[string]core.Token
	names       []string // of the declared scopes, sorted
	scopes      map[string]*declared
	sessions    map[core.SessionID]bool
	ttls        map[core.SessionID]time.Duration // also of sessions that ended
	cordoned    map[string]bool                  // by MEMBER, MEMBER/PROCESS or KEY=VALUE
	unsupported map[string]bool                  // members that may not be elected until gossip says otherwise, even if they are heard

	takenTo        uint64 // the revision up to which removals of nodes were checked
	version, rules uint32
	wait           time.Duration // for the leases from before a jump
	clusterID      string
	statuses       []registry.SessionStatus
	asked          map[string]asked // by scope
	fence          uint64           // the highest of any leader
}

// declared is a scope that the registry knows.
type declared struct {
	spec      *logpb.ScopeSpec
	since     int64          // true time at which it was first seen
	retiring  bool           // or cordoned: it is owed no leader
	successor core.SessionID // of a pending handover
}

func newReference() reference {
	return reference{leaders: map[string]core.Token{}, scopes: map[string]*declared{}, sessions: map[core.SessionID]bool{}, ttls: map[core.SessionID]time.Duration{}, cordoned: map[string]bool{},
		unsupported: map[string]bool{}, asked: map[string]asked{}}
}

// observe compares what a replica has applied since the last call with the other replicas.
func (w *World) observe(r *replica) {
	if r.core == nil {
		return
	}
	r.noteStored()
	g := r.core.Registry()
	revision := g.Revision()
	if revision == r.observed || w.lost(revision) {
		return
	}
	w.followOrigin(g)
	applied := w.appliedIndex(r, revision)
	if w.store == nil && r.observed == 0 && r.disk.snapshot != nil {
		w.probePending("a restart from a snapshot", g)
	}
	r.checkApplied(applied)
	w.observeEntries(r, applied)
	if revision > w.checks.reference.revision && !w.checks.light {
		w.alignShadow(g, applied)
	}
	if !w.checks.light {
		w.checkState(r, g)
	} else if revision > w.checks.reference.revision {
		diff := w.checks.outline.follow(g)
		w.advance(r, g, &diff)
	}
	r.client.forget(w.jump.indexOf(revision))
	r.observed = revision
}

// appliedIndex returns the index of the newest entry that a replica has applied. After a jump, the revision is far above it.
func (w *World) appliedIndex(r *replica, revision uint64) uint64 {
	if w.store != nil && w.jump.to == 0 {
		return min(revision, r.core.Status().Applied)
	}
	if j := &w.jump; j.to != 0 && j.index == 0 && revision >= j.to {
		j.index = r.core.Status().Applied - (revision - j.to)
		w.stats.Jumps++
		w.continuesAt(j.to, core.SessionID(j.to))
	}
	return w.jump.indexOf(revision)
}

// observeEntries passes the entries that a replica has applied since the last call to the checkers, which know them by
// their revisions.
func (w *World) observeEntries(r *replica, applied uint64) {
	from := w.jump.indexOf(r.observed) + 1
	if w.store != nil {
		from = max(from, w.relocatedAt)
	}
	for i := from; i <= applied; i++ {
		e := r.entry(i)
		if e == nil {
			continue
		}
		w.followEntry(e)
		revision := w.jump.revisionOf(i)
		if revision == i || i == w.jump.index { // commands that precede the jump in its entry keep the old revision
			w.checks.agreement.Applied(w.Now, r.id, e)
		}
		if revision != i {
			w.checks.agreement.Applied(w.Now, r.id, &raftpb.Entry{Type: e.Type, Index: &revision, Term: e.Term, Data: e.Data})
		}
	}
}

// checkState checks what has changed in a replica's registry.
func (w *World) checkState(r *replica, g *registry.Registry) {
	diff, hash := w.checks.mirrors[r.id-1].update(g)
	w.Digest.Bytes(hash[:16])
	w.checks.agreement.State(w.Now, r.id, g.Revision(), hash)
	if g.Revision() > w.checks.reference.revision {
		w.advance(r, g, &diff)
	}
	w.checkLive(r, g, &diff)
	for _, s := range w.subscribers {
		s.changed(r, diff.scopes)
	}
}

// checkLive checks the sessions of a replica's registry, and that they include the leaders of all scopes but orphans.
func (w *World) checkLive(r *replica, g *registry.Registry, diff *difference) {
	if !diff.sessions && len(diff.scopes) == 0 {
		return
	}
	live := g.SessionsAfter(0, core.MaxSessions)
	var leaders []core.Token
	add := func(scope string) {
		if s, _ := g.Scope(scope); s.Orphaned {
			w.checks.linearizable.Orphaned(w.Now, scope, s.Fence) // the shadow may have missed the entry
		} else if s.Led {
			leaders = append(leaders, s.Leader)
		}
	}
	for _, scope := range diff.scopes {
		add(scope)
	}
	if diff.ended {
		for _, sc := range g.State().Scopes {
			if _, found := slices.BinarySearch(live, core.SessionID(sc.Leader)); !found {
				add(sc.Spec.Id)
			}
		}
	}
	w.checks.liveOnly.Registry(w.Now, r.id, g.Revision(), leaders, live)
}

// advance moves the reference to a revision that r is the first to reach.
func (w *World) advance(r *replica, g *registry.Registry, diff *difference) {
	ref := &w.checks.reference
	sessions, names := g.Sessions(), ref.affected(g, diff)
	scopes, tokens := make([]registry.ScopeStatus, 0, len(names)), make([]core.Token, 0, len(names))
	var removed []string
	for _, name := range names {
		s, declared := g.Scope(name)
		if !declared {
			removed = append(removed, name)
			continue
		}
		if scopes = append(scopes, s); s.Led {
			tokens = append(tokens, s.Leader)
		}
	}
	w.endSessions(ref.revision, g, sessions)
	w.followRenewals(sessions)
	w.checkLimits(g, len(sessions))
	ref.revision, ref.version, ref.statuses = g.Revision(), g.Version(), sessions
	if g.Wait() != ref.wait {
		ref.wait = g.Wait()
		w.electionsWait(ref.wait)
	}
	ref.rules, ref.clusterID = g.RulesVersion(), g.ClusterID()
	w.checks.versions.rules = max(w.checks.versions.rules, ref.rules)
	ref.followCordons(g)
	w.followAsks(scopes)
	w.declareScopes(g, scopes, removed)
	w.changeLeaders(names, tokens)
	for i := range tokens {
		ref.fence = max(ref.fence, tokens[i].Fence)
	}
	w.workload.meetQueue(g)
	w.nodes.follow(g, r.core.Members())
}

// affected lists the scopes that the checkers must look at when the reference moves to g: those that
// changed or are cordoned, and those whose leaders are asked for them. It is sorted.
func (r *reference) affected(g *registry.Registry, diff *difference) []string {
	names := slices.AppendSeq(slices.Concat(diff.scopes, g.CordonedScopes()), maps.Keys(r.asked))
	if diff.from != r.revision { // the difference is not one from the reference
		names = append(names, r.names...)
		for _, sc := range g.State().Scopes {
			names = append(names, sc.Spec.Id)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkLimits checks that the registry keeps its configured limits.
func (w *World) checkLimits(g *registry.Registry, sessions int) {
	if n := g.LiveSessions(greedyID); n > greedySessions {
		w.checks.failf(check.LimitsProperty, "", "member %s has %d sessions; its quota is %d", greedyID, n, greedySessions)
	}
	l := w.scenario.Limits
	if sessions > cmp.Or(l.Sessions, core.MaxSessions) || len(w.checks.reference.names) > cmp.Or(l.Scopes, core.MaxScopes) || g.History().Len() > cmp.Or(l.History, core.MaxHistory) {
		w.checks.failf(check.LimitsProperty, "", "the registry holds %d sessions, %d scopes and %d records; its limits are %+v",
			sessions, len(w.checks.reference.names), g.History().Len(), l)
	}
}

func (w *World) endSessions(before uint64, g *registry.Registry, sessions []registry.SessionStatus) {
	ref := &w.checks.reference
	live := make(map[core.SessionID]bool, len(sessions))
	for i := range sessions {
		s := &sessions[i]
		live[s.ID] = true
		if !ref.sessions[s.ID] {
			w.sessionOpened(s)
		}
	}
	ended := false
	for id := range ref.sessions {
		ended = ended || !live[id]
	}
	if ended {
		given := w.sessionsGivenUp(before+1, g.Revision())
		for _, id := range slices.Sorted(maps.Keys(ref.sessions)) {
			if !live[id] {
				w.sessionEnded(id, g.Revision(), given[id])
			}
		}
	}
	ref.sessions = live
}

func (w *World) sessionOpened(s *registry.SessionStatus) {
	w.tracef(s.MemberID, "session %d of %s is open", s.ID, s.MemberID)
	w.checks.heardAt[s.ID] = w.Now
	w.checks.reference.ttls[s.ID] = s.TTL
	if w.checks.bounded != nil {
		w.checks.bounded.Opened(w.Now, s.ID, s.TTL)
	}
}

// sessionsGivenUp returns the sessions that the members themselves asked to end.
func (w *World) sessionsGivenUp(from, to uint64) map[core.SessionID]bool {
	given := map[core.SessionID]bool{}
	for i := max(from, w.relocatedAt); i <= min(to, w.checks.chronicle.Last()); i++ {
		for _, c := range w.checks.chronicle.Commands(i) {
			given[core.SessionID(c.GetCloseSession().GetSession())] = true
			given[core.SessionID(c.GetOpenSession().GetReplaces())] = true
		}
	}
	return given
}

func (w *World) sessionEnded(id core.SessionID, revision uint64, given bool) {
	w.checks.liveOnly.Ended(id, revision)
	if w.checks.bounded != nil {
		w.checks.bounded.Ended(id)
	}
	if given || w.checks.causes.released[id] || w.relocated(id) {
		return
	}
	w.stats.Expiries++
	w.tracef("", "session %d expires at revision %d", id, revision)
	if w.checks.resurrection != nil {
		w.checks.resurrection.Expired(w.Now, id)
	}
}

func (w *World) declareScopes(g *registry.Registry, scopes []registry.ScopeStatus, removed []string) {
	ref := &w.checks.reference
	for _, name := range removed {
		if i, found := slices.BinarySearch(ref.names, name); found {
			ref.names = slices.Delete(ref.names, i, i+1)
			delete(ref.scopes, name)
		}
	}
	for i := range scopes {
		s := &scopes[i]
		d := ref.scopes[s.Spec.Id]
		if d == nil {
			at, _ := slices.BinarySearch(ref.names, s.Spec.Id)
			ref.names = slices.Insert(ref.names, at, s.Spec.Id)
			w.health.suspect(s.Spec.Id)
		}
		unwanted := s.Retiring || g.ScopeCordon(s.Spec.Id) != nil
		if d == nil || d.retiring && !unwanted {
			d = &declared{since: w.Now}
		}
		d.spec, d.retiring, d.successor = s.Spec, unwanted, s.Successor
		ref.scopes[s.Spec.Id] = d
	}
}

// changeLeaders notes the leaders of the named scopes, and checks all beliefs about each scope whose leader
// changed. Both lists are sorted.
func (w *World) changeLeaders(names []string, tokens []core.Token) {
	ref := &w.checks.reference
	for _, scope := range names {
		had, wasLed := ref.leaders[scope]
		var now core.Token
		if len(tokens) > 0 && tokens[0].Scope == scope {
			now, tokens = tokens[0], tokens[1:]
			ref.leaders[scope] = now
			if now.Fence != had.Fence {
				w.checkFirstFence(now)
				w.workload.elected(now)
			}
		} else {
			delete(ref.leaders, scope)
		}
		if !wasLed || now.Fence == had.Fence && now.Session == had.Session {
			continue
		}
		if since := w.wellSince(had.Session); since == never || w.Now-since < int64(w.scenario.unledFor(ref.ttls[had.Session])) {
			w.health.failedOver[scope] = w.Now
		}
		w.compareBeliefs(scope)
	}
}
