package tables

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Session is a member's lease with the registry. All fields but the first are derived.
type Session struct {
	*logpb.Session
	CopiedAt    uint64 // revision of the entry that made the message; see EditSession
	Name        string // the name by which its process is addressed
	Leads       map[string]*Scope
	ViewChanges []ViewChange // changes to the scopes that it leads, oldest first; see View
	// Barred means that the session may not be elected. The candidacy index omits its candidacies.
	Barred bool
	// DrainHandovers holds the scopes whose handover a drain has requested.
	DrainHandovers map[string]*Scope
	// Preparing holds the scopes that the member prepares to take over.
	Preparing map[string]*Scope
	// FinalHandovers counts the scopes that the member must release at once.
	FinalHandovers int
	// BackOffs holds the scopes for which the session backs off.
	BackOffs map[string]*Scope

	Capacity       int           // see [core.LabelCapacity]; 0: none
	prepareTimeout time.Duration // see [core.LabelPrepareTimeout]
	OwnerKey       uint32        // see ownerKey
	Shards         int           // how many of its scopes are shards
	RegainedShards int           // how many of those name it as their former owner

	shares             []*share  // sorted by set
	ReportingSelectors [][]Trait // what its reporting candidacies select
	Service            string    // the namespaces that its candidacies name
}

// NewSession wraps a session's message. It does not add the session to any table.
func NewSession(p *logpb.Session) *Session {
	return &Session{
		Session: p, Name: core.ProcessName(p.Process, core.SessionID(p.Id)), Capacity: core.CapacityOf(p.Labels), prepareTimeout: core.PrepareTimeoutOf(p.Labels), OwnerKey: ownerKey(p),
		Leads: map[string]*Scope{}, DrainHandovers: map[string]*Scope{}, Preparing: map[string]*Scope{}, BackOffs: map[string]*Scope{},
	}
}

func (s *Session) ID() core.SessionID { return core.SessionID(s.Id) }

// PositiveWeight returns the session's weight, but at least 1, so that loads can be compared by it.
func (s *Session) PositiveWeight() uint64 { return uint64(max(s.Weight, 1)) }

func (s *Session) sameMember(other *Session) bool { return other.MemberId == s.MemberId }

// ProcessID returns MEMBER/PROCESS.
func (s *Session) ProcessID() string { return core.ProcessID(s.MemberId, s.Name) }

// matchesProcess reports whether a session has this process name. An empty name matches any session.
func (s *Session) matchesProcess(process string) bool { return process == "" || process == s.Name }

// StableFor reports whether the session has been responsive for d at wallNs.
func (s *Session) StableFor(d time.Duration, wallNs int64) bool {
	return TimeBetween(wallNs, s.ResponsiveSinceNs) >= d
}

// IsUnresponsive reports whether a session is marked unresponsive.
func IsUnresponsive(s *Session) bool { return s.Noted }

// EditSession must be called before a session's message is changed; see [Tables.EditScope].
func (g *Tables) EditSession(s *Session) {
	if s.CopiedAt != g.State.Revision {
		s.Session, s.CopiedAt = CloneSession(s.Session), g.State.Revision
		g.State.Sessions[FindSession(g.State.Sessions, s.Id)] = s.Session
	}
}

// CloneSession is like [CloneScope]. It shares the labels, which never change.
func CloneSession(s *logpb.Session) *logpb.Session {
	return &logpb.Session{
		Id: s.Id, MemberId: s.MemberId, Labels: s.Labels, Weight: s.Weight, TtlNs: s.TtlNs, OpenedAt: s.OpenedAt, Anew: s.Anew,
		Stands: s.Stands, Noted: s.Noted, NotedAgeNs: s.NotedAgeNs, NotedAt: s.NotedAt, Wish: s.Wish, Prepares: s.Prepares, Address: s.Address,
		Renewals: s.Renewals, Process: s.Process, ResponsiveSinceNs: s.ResponsiveSinceNs, SuspendedAt: s.SuspendedAt,
		JoinedNs: s.JoinedNs, Resumed: s.Resumed, Failures: s.Failures, FailedNs: s.FailedNs, SlowestOpenNs: s.SlowestOpenNs,
		HasOpened: s.HasOpened, OpenFailedNs: s.OpenFailedNs, Unprepared: s.Unprepared, FailedPrepares: s.FailedPrepares, PrepareFailedNs: s.PrepareFailedNs,
		LapsedNs: s.LapsedNs,
		Ended:    s.Ended,
	}
}

// FindSession returns the index of a session in a list that is sorted by id.
func FindSession(sorted []*logpb.Session, id uint64) int {
	at, _ := slices.BinarySearchFunc(sorted, id, func(s *logpb.Session, id uint64) int { return cmp.Compare(s.Id, id) })
	return at
}

// SessionsAfter lists the first n live sessions with higher ids than after, sorted.
func (g *Tables) SessionsAfter(after core.SessionID, n int) []core.SessionID {
	rest := g.State.Sessions[FindSession(g.State.Sessions, uint64(after)+1):]
	ids := make([]core.SessionID, min(n, len(rest)))
	for i := range ids {
		ids[i] = core.SessionID(rest[i].Id)
	}
	return ids
}

// SessionOf returns the newest live session of a member.
func (g *Tables) SessionOf(member string) (core.SessionID, bool) {
	all := g.SessionsByMember[member]
	if len(all) == 0 {
		return 0, false
	}
	return all[len(all)-1], true
}

// EnoughMembersCampaign reports whether at least n members have a candidacy.
func (g *Tables) EnoughMembersCampaign(n uint32) bool {
	if uint32(len(g.State.Sessions)) < n {
		return false
	}
	seen := map[string]bool{}
	for _, s := range g.State.Sessions {
		if len(s.Stands) > 0 {
			seen[s.MemberId] = true
		}
		if uint32(len(seen)) >= n {
			return true
		}
	}
	return false
}

// SessionSize is the encoded size of a session's labels, address, name and candidacies.
func SessionSize(s *logpb.Session) int {
	n := proto.Size(&logpb.Session{Labels: s.Labels, Address: s.Address, Process: s.Process})
	for _, st := range s.Stands {
		n += CandidacySize(st)
	}
	return n
}

// CandidacySize is what a candidacy adds to [SessionSize]. It takes less than 32 bytes without its selector.
func CandidacySize(st *logpb.Stand) int { return proto.Size(st.Selector) + 32 }

// SelectorBytes is the encoded size of the selectors of candidacies.
func SelectorBytes(candidacies []*logpb.Stand) (n int) {
	for _, st := range candidacies {
		n += proto.Size(st.Selector)
	}
	return n
}

// ShortestTTL is the shortest TTL of all live sessions; MaxTTL if there are none.
func (g *Tables) ShortestTTL() time.Duration { return time.Duration(g.ShortestTTLNs) }

// LongestTTL is the longest TTL that any session has had since the registry was created or restored.
func (g *Tables) LongestTTL() time.Duration { return time.Duration(g.State.LongestTtlNs) }

// LongestLease returns the longest time for which a member that the registry knows of may still hold a
// valid lease: the longest TTL of a live session, or an unfinished wait (State.WaitNs). A restore or a jump
// delays elections at least that long.
func (g *Tables) LongestLease() time.Duration {
	longest := g.State.WaitNs
	for _, s := range g.State.Sessions {
		longest = max(longest, s.TtlNs)
	}
	return time.Duration(longest)
}

// LongestServiceLease is like [Tables.LongestLease], but leaves out the long leases of jobs in direct mode.
func (g *Tables) LongestServiceLease() time.Duration {
	longest := g.State.WaitNs
	for _, s := range g.State.Sessions {
		if !core.IsJobLease(time.Duration(s.TtlNs)) {
			longest = max(longest, s.TtlNs)
		}
	}
	return time.Duration(longest)
}

// FormsWithoutCandidates reports whether a formation has begun only because no candidate is left. That is the normal state of a
// cluster that serves only jobs and locks, so a take skips such a formation, and the next one begins after it.
func (g *Tables) FormsWithoutCandidates() bool {
	return g.State.Forming && g.State.Formation > 1 && g.State.WaitNs == 0 && !g.EnoughMembersCampaign(1)
}
