package registry

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// SessionStatus describes one live session.
type SessionStatus struct {
	ID       core.SessionID
	MemberID string
	Labels   map[string]string // not to be modified
	Weight   uint32
	TTL      time.Duration
	Noted    bool
	NotedAge time.Duration
	Stands   []*logpb.Stand // in the order of their declaration; not to be modified
	Led      int
	Cordoned bool // by its member, its process or one of its labels
	Draining bool
	Insisted bool // the member was told to release a scope at once, and has not confirmed that it did
	// Ineligible is gossip's objection to electing the member: see [Observation.Ineligible].
	Ineligible string
	OpenedAt   uint64 // the revision at which the session was opened
	// Renewals counts the writes to a Kubernetes Lease that have renewed the session.
	Renewals uint64
	Process  string // the name by which its process is addressed; see [core.ProcessName]
	Address  string // see [core.Token]
	// CordonedBy is the member, MEMBER/PROCESS or KEY=VALUE whose cordon applies to the session; empty if none does.
	CordonedBy string
	// SuspendedAt is the last revision before the jump that suspended the session; 0 if it is not suspended.
	SuspendedAt uint64
	// ResponsiveSinceWall is when the session was opened, or last stopped being unresponsive, in Unix nanoseconds.
	ResponsiveSinceWall int64
}

// The results of [SessionStatus.Health].
const (
	HealthLive         = "live"
	HealthCordoned     = "cordoned"
	HealthDraining     = "draining"
	HealthUnresponsive = "unresponsive"
)

// Health derives the health of a process from its session. If several states apply, it returns the worst.
func (s SessionStatus) Health() string {
	switch {
	case s.Noted:
		return HealthUnresponsive
	case s.Draining:
		return HealthDraining
	case s.Cordoned:
		return HealthCordoned
	}
	return HealthLive
}

// Session describes a live session.
func (g *Registry) Session(id core.SessionID) (SessionStatus, bool) {
	s := g.m.Sessions[id]
	if s == nil {
		return SessionStatus{}, false
	}
	var cordon string
	if s.Barred {
		cordon = g.m.CordonedBy(s)
	}
	return SessionStatus{
		ID: s.ID(), MemberID: s.MemberId, Labels: s.Labels, Weight: s.Weight, TTL: time.Duration(s.TtlNs), Noted: s.Noted, NotedAge: time.Duration(s.NotedAgeNs),
		Stands: s.Stands, Led: len(s.Leads), Insisted: s.FinalHandovers > 0, Cordoned: cordon != "",
		Draining: g.m.IsDraining(s), Ineligible: g.Observation(s.MemberId).Ineligible(), OpenedAt: s.OpenedAt,
		Renewals: s.Renewals, Process: s.Name, Address: s.Address, CordonedBy: cordon, SuspendedAt: s.SuspendedAt, ResponsiveSinceWall: s.ResponsiveSinceNs,
	}, true
}

// Sessions describes every live session, sorted by id.
func (g *Registry) Sessions() []SessionStatus {
	all := make([]SessionStatus, 0, len(g.m.Sessions))
	for _, id := range g.SessionsAfter(0, len(g.m.Sessions)) {
		s, _ := g.Session(id)
		all = append(all, s)
	}
	return all
}

// SessionsAfter lists the first n live sessions with higher ids than after, sorted.
func (g *Registry) SessionsAfter(after core.SessionID, n int) []core.SessionID {
	return g.m.SessionsAfter(after, n)
}

// SessionOf returns the newest live session of a member.
func (g *Registry) SessionOf(member string) (core.SessionID, bool) { return g.m.SessionOf(member) }

// SessionsOf lists the live sessions of a member, oldest first. The list must not be modified.
func (g *Registry) SessionsOf(member string) []core.SessionID { return g.m.SessionsByMember[member] }

// LiveSessions counts the live sessions of a member.
func (g *Registry) LiveSessions(member string) int { return len(g.m.SessionsByMember[member]) }

// NextSession is the id that the next session will get.
func (g *Registry) NextSession() core.SessionID { return core.SessionID(g.m.State.NextSession) }

// LedBy lists the first n scopes that a live session leads, sorted.
func (g *Registry) LedBy(id core.SessionID, n int) []string {
	leads := g.m.Sessions[id].Leads
	if len(leads) <= n {
		return core.SortedKeys(leads)
	}
	ids := tables.FirstIDs{N: n}
	core.SortedKeysWhere(leads, func(sc *scope) bool { ids.Add(sc.Spec.Id); return false })
	return ids.Sorted()
}

// FirstLedBy returns the specification of the first scope by id that a live session leads and that wanted accepts, or nil. It must
// not be modified.
func (g *Registry) FirstLedBy(id core.SessionID, wanted func(*logpb.ScopeSpec) bool) (first *logpb.ScopeSpec) {
	core.SortedKeysWhere(g.m.Sessions[id].Leads, func(sc *scope) bool {
		if (first == nil || sc.Spec.Id < first.Id) && wanted(sc.Spec) {
			first = sc.Spec
		}
		return false
	})
	return first
}

// View returns the view to send to a session's member after the view at position, or nil if nothing has changed. Its size is
// limited to about [core.MaxViewBytes], or the size set by [Registry.Limit]. known is false if this replica has not yet
// applied the session's opening.
func (g *Registry) View(id core.SessionID, position uint64) (v *core.View, known bool) {
	return g.m.View(id, position)
}

// ShortestTTL is the shortest TTL of all live sessions, or [core.MaxTTL] if there are none.
func (g *Registry) ShortestTTL() time.Duration { return g.m.ShortestTTL() }

// LongestTTL is the longest TTL that any session has had since the registry was created or restored.
func (g *Registry) LongestTTL() time.Duration { return g.m.LongestTTL() }

// Standing reports whether at least n members have a candidacy.
func (g *Registry) Standing(n uint32) bool { return g.m.EnoughMembersCampaign(n) }

// Forming reports whether elections still wait for the configured number of members, and the
// number of the latest formation.
func (g *Registry) Forming() (forming bool, formation uint64) {
	return g.m.State.Forming, g.m.State.Formation
}

// FirstCandidate describes the oldest session outside except that campaigns for a scope, and is neither cordoned nor ineligible.
// A session that names the scope precedes those that select it by kind or labels.
func (g *Registry) FirstCandidate(scope string, except map[core.SessionID]bool) (SessionStatus, bool) {
	var named, others []core.SessionID
	if sc := g.m.Scopes[scope]; sc != nil {
		for _, l := range g.m.Candidacies.Matching(sc) {
			switch at := slices.IndexFunc(l.Candidacies, func(x tables.Candidacy) bool { return !except[x.Session.ID()] }); {
			case at < 0:
			case l.Candidacies[at].Stand.Selector.GetId() != "":
				named = append(named, l.Candidacies[at].Session.ID())
			default:
				others = append(others, l.Candidacies[at].Session.ID())
			}
		}
	}
	for _, ids := range [][]core.SessionID{named, others} {
		if len(ids) > 0 {
			return g.Session(slices.Min(ids))
		}
	}
	return SessionStatus{}, false
}

// FastMembers lists the members that lead a scope with FAST failover or may be elected for one,
// sorted.
func (g *Registry) FastMembers() []string {
	found, seen := map[string]bool{}, map[*tables.CandidacyList]bool{}
	look := func(sc *scope) bool {
		if sc.LeaderSession != nil {
			found[sc.LeaderSession.MemberId] = true
		}
		if len(seen) == len(g.m.Candidacies.BySelector) {
			return false // many scopes share a candidacy list
		}
		for _, l := range g.m.Candidacies.Matching(sc) {
			if seen[l] {
				continue
			}
			seen[l] = true
			for _, x := range l.Candidacies {
				found[x.Session.MemberId] = true
			}
		}
		return false
	}
	core.SortedKeysWhere(g.m.FastScopes, look) // their order does not matter, and sorting takes long
	return core.SortedKeys(found)
}

// ExitDigestLabel is a session label that holds the [ExitDigest] of a secret key. The session's process gives the key
// to a witness, which reveals it once the process has exited.
const ExitDigestLabel = "exit-digest"

// ExitDigest returns the SHA-256 of an exit key, in hexadecimal.
func ExitDigest(key string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(key))) }

// WitnessedSessions returns the live sessions that the holder of an exit key may end, oldest first.
func (g *Registry) WitnessedSessions(key string) (ids []core.SessionID) {
	digest := ExitDigest(key)
	for _, s := range g.m.State.Sessions {
		if s.Labels[ExitDigestLabel] == digest {
			ids = append(ids, core.SessionID(s.Id))
		}
	}
	return ids
}

// OnlyRunsJobs reports whether a session in direct mode serves jobs and nothing else: it has a longer lease than a service
// may have, or it has begun a run in each of the scopes that it leads, of which there is at least one.
func (g *Registry) OnlyRunsJobs(id core.SessionID) bool {
	s := g.m.Sessions[id]
	if s == nil {
		return false
	}
	if core.IsJobLease(time.Duration(s.TtlNs)) {
		return true
	}
	service := func(sc *scope) bool { return !tables.IsRunning(g.m.Jobs.Get(sc.Spec.Id)) }
	return len(s.Leads) > 0 && len(s.Leads) <= len(g.m.State.Jobs) && len(core.SortedKeysWhere(s.Leads, service)) == 0
}

// DirectLimit returns the limit of direct mode that keeps a process from opening a session with a TTL, or nil.
func (g *Registry) DirectLimit(o *logpb.OpenSession, ttl time.Duration) *core.Error {
	const remedy = "use another schema or prefix, or move to a cluster of nodes"
	if len(g.m.Sessions) < core.MaxDirectSessions {
		return nil
	}
	if len(g.m.Sessions) >= core.MaxAllDirectSessions {
		return core.OverLimit("sessions", "%d sessions are open in this registry, which is the limit of direct mode; each call that "+
			"campaigns from Python or Node.js can have one, so make fewer at a time, "+remedy, len(g.m.Sessions))
	}
	busy := map[[2]string]bool{}
	for _, stored := range g.m.State.Sessions {
		if s := g.m.Sessions[core.SessionID(stored.Id)]; len(s.Leads)+len(s.Stands) > 0 && core.IsJobLease(time.Duration(s.TtlNs)) == core.IsJobLease(ttl) {
			busy[[2]string{s.MemberId, s.Name}] = true
		}
	}
	if len(busy) < core.MaxDirectSessions || busy[[2]string{o.MemberId, o.Process}] {
		return nil
	}
	return core.OverLimit("sessions", "%d copies use this registry, which is the limit of direct mode; stop one, "+remedy, len(busy))
}
