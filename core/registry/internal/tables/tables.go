package tables

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// Tables is the state of a registry with its indexes. The receiver is called g in every layer, because each embeds the one below.
type Tables struct {
	// State is the replicated state. To persist anything new, add a field in log.proto; it is then part
	// of every snapshot. Its sessions and scopes are changed through the maps below; see [Tables.EditScope].
	State         *logpb.State
	Sessions      map[core.SessionID]*Session
	EndedSessions map[core.SessionID]*Session // those that orphaned scopes still name as their leader
	Scopes        map[string]*Scope

	// Derived from the fields above.
	History          History
	Replies          replyWindow
	ScopeList        []*Scope                    // in the order of the state's list
	EndedBytes       int                         // size of the ended sessions, encoded
	SessionsByMember map[string][]core.SessionID // live sessions by member id, oldest first
	ScopeBytes       int                         // size of all scopes; see Scope.sizeInBytes
	UsageByMember    map[string]Usage            // by member: the scopes that count against its quota
	SessionBytes     int                         // size of all sessions; see SessionSize
	HandoverBytes    int                         // size of all handover requests, encoded
	LedScopes        int                         // number of scopes with a leader
	Handovers        map[string]*Scope           // scopes with a pending handover
	TimedHandovers   map[string]*Scope           // those of Handovers that have a deadline and are not final yet
	BackOffs         int                         // number of back-offs: one for each session and scope
	Preparers        int                         // number of live sessions that prepare for scopes
	WithCapacity     int                         // number of live sessions with a capacity
	SessionsByOwner  map[uint32][]*Session       // live sessions by OwnerKey, oldest first
	Leaving          map[string]*Scope           // scopes whose leaders are shutting down
	Incoming         map[uint64]int              // by session id, the shards that are being handed over to it
	emptyShare       share                       // stays empty
	Opening          map[string]*Scope           // shards whose leaders have yet to report them
	Sets             map[string]SetCount         // by namespace
	Reporters        int                         // number of live sessions that report shards
	FastScopes       map[string]*Scope           // scopes declared with FAST failover
	Unmet            map[string]*Scope           // assigned scopes that their assignees do not lead
	Spread           map[FamilyZone]int          // led scopes whose placement spreads, by zone
	Placements       int                         // number of scopes with a placement
	Candidacies      CandidacyIndex              // candidacies of the sessions that may be elected
	Vacant           vacancies                   // scopes without a leader
	Demand           demand                      // scopes that nobody wants
	Jobs             JobTable
	LeaseLog         leaseLog
	RemovedNodeIDs   map[core.NodeID]bool // ids of removed nodes
	// SessionsByTTL counts the live sessions by TTL; ShortestTTLNs is the lowest of these, or MaxTTL.
	SessionsByTTL map[int64]int
	ShortestTTLNs int64

	MaxVersion             uint32 // newest protocol version that this build understands
	ViewBytes              int    // see Limit
	MaxSessions, MaxScopes int    // see Limits
	MaxLeads, MaxElections int    // see Limits

	// State of the entry being applied.
	Entry   *logpb.Entry
	Command *logpb.Command
}

// New returns the tables of a state that has no sessions and scopes yet. A maxVersion of 0 means [rule.ProtocolVersion].
func New(state *logpb.State, maxVersion uint32) Tables {
	makeMaps(state)
	g := Tables{
		State:            state,
		Sessions:         map[core.SessionID]*Session{},
		EndedSessions:    map[core.SessionID]*Session{},
		Scopes:           map[string]*Scope{},
		History:          newHistory(state),
		Replies:          newReplyWindow(state),
		SessionsByMember: map[string][]core.SessionID{},
		UsageByMember:    map[string]Usage{},
		Handovers:        map[string]*Scope{},
		TimedHandovers:   map[string]*Scope{},
		SessionsByOwner:  map[uint32][]*Session{},
		Leaving:          map[string]*Scope{},
		Incoming:         map[uint64]int{},
		Opening:          map[string]*Scope{},
		Sets:             map[string]SetCount{},
		FastScopes:       map[string]*Scope{},
		Unmet:            map[string]*Scope{},
		Spread:           map[FamilyZone]int{},
		Candidacies:      NewCandidacyIndex(),
		Vacant:           newVacancies(),
		Demand:           newDemand(),
		Jobs:             newJobTable(state),
		RemovedNodeIDs:   map[core.NodeID]bool{},
		SessionsByTTL:    map[int64]int{},
		ShortestTTLNs:    int64(core.MaxTTL),
		MaxVersion:       cmp.Or(maxVersion, rule.ProtocolVersion),
	}
	g.Limit(core.MaxViewBytes, Limits{})
	return g
}

// Limits replaces some of core's limits, so that tests can reach them. 0 keeps core's value.
type Limits struct{ Sessions, Scopes, Replies, History, Leads, Elections, JobBytes, JobKeys, Batch int }

// Limit sets the size of a view in bytes, and the registry's limits. Like the state, they must be
// the same on every replica.
func (g *Tables) Limit(viewBytes int, l Limits) {
	g.ViewBytes = viewBytes
	g.MaxSessions, g.MaxScopes = cmp.Or(l.Sessions, core.MaxSessions), cmp.Or(l.Scopes, core.MaxScopes)
	g.MaxLeads, g.MaxElections = cmp.Or(l.Leads, core.MaxLeads), cmp.Or(l.Elections, core.MaxElections)
	g.Jobs.MaxBytes, g.Jobs.MaxKeys = cmp.Or(l.JobBytes, core.MaxJobBytes), cmp.Or(l.JobKeys, core.MaxJobKeys)
	g.Replies.Limit = cmp.Or(l.Replies, core.MaxReplies)
	g.History.Limit = cmp.Or(l.History, core.MaxHistory)
}

// Follows reports whether a rule is active.
func (g *Tables) Follows(r rule.Rule) bool { return g.State.RulesVersion >= uint32(r) }

// RulesVersion returns the protocol version whose rules the registry applies.
func (g *Tables) RulesVersion() uint32 { return max(g.State.RulesVersion, 1) }

// Gate refuses a command that some replica may not understand: in the log it would stop that
// replica permanently. The version only increases, so a replica that lags may refuse too many
// commands, but never too few.
func (g *Tables) Gate(c *logpb.Command) error {
	if needed, active := rule.CommandVersion(c), g.RulesVersion(); needed > active && c.GetActivateVersion() == nil {
		return core.Refuse(core.CodeUnsupported, "needs protocol version %d; the registry is at %d until every replica announced more", needed, active)
	}
	return nil
}

// HighestGiven is the highest fence, session id or revision issued so far.
func (g *Tables) HighestGiven() uint64 {
	return max(g.State.NextFence-1, g.State.NextSession-1, g.State.Revision)
}

// JumpedOver reports whether a number is below the target of the latest fence jump.
func (g *Tables) JumpedOver(number uint64) bool { return number < g.State.JumpedTo }

// IssuedFence reports whether this log may have issued the fence for the scope. The fences of a scope only
// increase. Those of a retired scope are not remembered, so any fence issued so far counts for it.
func (g *Tables) IssuedFence(c core.Claim) bool {
	sc := g.Scopes[c.Scope]
	return g.JumpedOver(c.Fence) || c.Fence < g.State.NextFence && (sc == nil || sc.Fence == 0 || c.Fence <= sc.Fence)
}

// TimeBetween returns the distance between two wall times. Timers use it so that a clock that steps backwards cannot stop them.
func TimeBetween(aNs, bNs int64) time.Duration { return time.Duration(aNs - bNs).Abs() }

// UnixSeconds converts a wall time to the unit of holds.
func UnixSeconds(wallNs int64) uint64 { return uint64(max(wallNs, 0) / int64(time.Second)) }

// Without returns a copy of a list without the items that drop accepts.
func Without[T any](all []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), drop)
}

// FirstIDs picks the N lowest ids above After out of many. It sorts few of them, which is much
// faster than sorting all.
type FirstIDs struct {
	After, last string // last is the highest that may be among them; empty: any
	N           int
	found       []string
}

// Add offers an id.
func (f *FirstIDs) Add(id string) {
	if id <= f.After || f.last != "" && id >= f.last {
		return
	}
	if f.found = append(f.found, id); len(f.found) == 4*f.N {
		f.found = f.Sorted()
		f.last = f.found[f.N-1]
	}
}

// Sorted returns the picked ids in order.
func (f *FirstIDs) Sorted() []string {
	slices.Sort(f.found)
	return f.found[:min(f.N, len(f.found))]
}
