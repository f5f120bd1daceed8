package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// ProtocolVersion is the newest command schema this build understands.
const ProtocolVersion uint32 = 10

// Registry is the state machine that the log feeds: sessions, scopes, their leaders, and all
// numbers that must be unique. Registries that applied the same entries are equal in every field.
// It reads no clock and does not know the registrar; the wall times in it come from the log and
// are informational.
type Registry struct {
	// state is the replicated state. To persist anything new, add a field in log.proto; it is then part
	// of every snapshot. Its sessions and scopes are changed by way of the maps below; see edit.
	state    *logpb.State
	sessions map[core.SessionID]*session
	ended    map[core.SessionID]*session // those that orphans name
	scopes   map[string]*scope

	// Derived from these.
	history    History
	replies    replyWindow
	listed     []*scope                    // in the order of the state's list
	endedBytes int                         // size of the ended sessions, encoded
	members    map[string][]core.SessionID // live sessions by member id, oldest first
	scopeBytes int                         // size of all scopes; see scope.size
	declared   map[string]usage            // by member: the scopes that count against its quota
	heldBytes  int                         // size of what all sessions hold; see held
	askBytes   int                         // size of all asks, encoded
	led        int                         // number of scopes with a leader
	asked      map[string]*scope           // scopes that their leaders are asked to hand over
	timed      map[string]*scope           // of these, those for which something is due at some time
	resting    int                         // number of sessions that rest, counted for each scope
	preparers  int                         // number of live sessions that prepare for scopes
	limited    int                         // number of live sessions with a capacity
	owners     map[uint32][]*session       // live sessions by ownerKey, oldest first
	leaving    map[string]*scope           // scopes whose leaders are shutting down
	incoming   map[uint64]int              // by session id, the shards that are being handed over to it
	noShare    share                       // stays empty
	opening    map[string]*scope           // shards whose leaders have yet to report them
	sets       map[string]setCount         // by namespace
	reporters  int                         // number of live sessions that report shards
	fast       map[string]*scope           // scopes declared with FAST failover
	unmet      map[string]*scope           // assigned scopes that their assignees do not lead
	spread     map[familyZone]int          // led scopes whose placement spreads, by zone
	placements int                         // number of scopes with a placement
	slates     slates                      // stands of the sessions that may be elected
	vacant     vacancies                   // scopes without a leader
	demand     demand                      // scopes that nobody wants
	jobs       jobTable
	leases     leaseChanges
	removedIDs map[core.NodeID]bool // ids of removed nodes
	// ttls counts the live sessions by TTL; shortestTTL is the lowest of these, or MaxTTL.
	ttls        map[int64]int
	shortestTTL int64

	maxVersion               uint32 // newest protocol version that this build understands
	viewBytes                int    // see Limit
	mostSessions, mostScopes int    // see Limits
	mostLeads, mostElections int    // see Limits

	// State of the entry being applied.
	entry    *logpb.Entry
	command  *logpb.Command
	failed   []uint64 // the fences whose work the command reports as failed
	ordinal  uint32
	outcome  *Outcome
	heirs    *ballot  // finds who is to prepare; nil: nobody was looked for, or the candidates changed since
	open     []*scope // vacancies for which fillVacancies tries to elect a leader
	elected  int      // number of vacancies filled; a costly election counts as several
	examined int      // vacancies and candidates that elections have examined, for tests
	// These count towards the entry's limit on shards.
	vacatedShards, electedShards uint32
}

// session is a member's lease with the registry. All fields but the first are derived.
type session struct {
	*logpb.Session
	made    uint64 // revision of the entry that made the message; see edit
	name    string // by which its process is addressed
	leads   map[string]*scope
	changes []viewChange // changes of what it leads, oldest first; see View
	// barred means that the session may not be elected. The slates do not contain its stands.
	barred bool
	// drained holds the scopes that a drain has asked the session to hand over.
	drained map[string]*scope
	// preparing holds the scopes that the member prepares to take over.
	preparing map[string]*scope
	// insisted counts the scopes that the member was told to let go of at once.
	insisted int
	// resting holds the scopes for which the session backs off.
	resting map[string]*scope

	capacity      int           // see [core.LabelCapacity]; 0: none
	statedPrepare time.Duration // see [core.LabelPrepareTimeout]
	owner         uint32        // see ownerKey
	shards        int           // how many of its scopes are shards
	regained      int           // how many of those name it as their former owner

	shares   []*share  // sorted by set
	reported [][]trait // what its reporting candidacies select
	service  string    // the namespaces that its candidacies name
}

func newSession(p *logpb.Session) *session {
	return &session{
		Session: p, name: core.ProcessName(p.Process, core.SessionID(p.Id)), capacity: core.CapacityOf(p.Labels), statedPrepare: core.PrepareTimeoutOf(p.Labels), owner: ownerKey(p),
		leads: map[string]*scope{}, drained: map[string]*scope{}, preparing: map[string]*scope{}, resting: map[string]*scope{},
	}
}

func (s *session) id() core.SessionID { return core.SessionID(s.Id) }

// scope is what one leader is elected for. All fields but the first are derived.
type scope struct {
	*logpb.Scope
	made   uint64   // revision of the entry that made the message; see edit
	at     int      // its index in the state's list, which is in no order
	traits []trait  // from its specification; they never change
	set    string   // the namespace of a shard; empty for other scopes
	leader *session // nil: vacant
	// cordoned means that nobody may be elected. If there is a leader, it has been asked to release the scope.
	cordoned bool
}

// Outcome is the result of applying one entry.
type Outcome struct {
	Revision uint64
	Commands []*logpb.Command // of the entry; not to be modified
	Results  []*core.Result   // one per command
	Records  []*core.Record   // in order
	// Sessions lists the sessions that were opened or ended, whose note of silence was made or
	// cancelled, that a write to a Lease renewed, or whose view changed, in the order of these changes.
	// An id may repeat.
	Sessions []core.SessionID
	// Notes lists the sessions that this entry noted silent.
	Notes []core.SessionID
	// Nodes means that the registrar may have changes of nodes to carry out. Move asks it to hand
	// over the log; nil: it does not.
	Nodes bool
	Move  *RegistrarMove
	// Unfilled means that scopes may be vacant although somebody can lead them; see PlanElections.
	Unfilled bool
	// Queued means that the entry has left shards to later batches, because it had reached its limit; see [Registry.PlanBatch].
	Queued bool
	// Postponed means that stopping workers wait for handovers beyond that limit. Any later entry with room starts more of them.
	Postponed bool
	// Keeper lists the keeper decisions in the entry, including void ones.
	Keeper []KeeperApplied
}

// RegistrarMove names the next registrar; 0: any other voter.
type RegistrarMove struct{ To core.NodeID }

// KeeperApplied tells the registrar that its decision was applied, or was void.
type KeeperApplied struct {
	Decision *logpb.KeeperDecision
	Void     bool
}

// New returns an empty registry. maxVersion is the newest protocol version it understands; 0 means
// ProtocolVersion.
func New(maxVersion uint32) *Registry {
	return newRegistry(&logpb.State{
		Format: stateFormat, NextFence: 1, NextSession: 1, NextAuditSeq: 1, ActiveVersion: 1, Forming: true, Formation: 1,
	}, maxVersion)
}

// newRegistry returns a registry with the given state but without sessions and scopes.
func newRegistry(state *logpb.State, maxVersion uint32) *Registry {
	makeMaps(state)
	g := &Registry{
		state: state, sessions: map[core.SessionID]*session{}, scopes: map[string]*scope{},
		history: newHistory(state), replies: newReplyWindow(state), members: map[string][]core.SessionID{}, slates: newSlates(), vacant: newVacancies(), asked: map[string]*scope{}, timed: map[string]*scope{}, fast: map[string]*scope{},
		removedIDs: map[core.NodeID]bool{}, declared: map[string]usage{}, ttls: map[int64]int{}, shortestTTL: int64(core.MaxTTL),
		maxVersion: cmp.Or(maxVersion, ProtocolVersion), demand: newDemand(), jobs: newJobTable(state),
		unmet: map[string]*scope{}, spread: map[familyZone]int{}, owners: map[uint32][]*session{}, leaving: map[string]*scope{},
		incoming: map[uint64]int{}, opening: map[string]*scope{}, sets: map[string]setCount{}, ended: map[core.SessionID]*session{},
	}
	g.Limit(core.MaxViewBytes, Limits{})
	return g
}

// Apply executes the log entry at index and term. An empty payload has no effect except to use up
// a revision. An error is fatal: the replica does not understand the entry or its state is
// inconsistent, so it must stop.
func (g *Registry) Apply(index, term uint64, payload []byte) (*Outcome, error) {
	entry, err := decodeEntry(payload, g.maxVersion)
	if err != nil {
		return nil, err
	}
	g.begin(index, entry)
	for _, c := range entry.Commands {
		g.command = c
		g.outcome.Results = append(g.outcome.Results, g.execute(c, term))
		g.publishLeases()
	}
	g.continueShutdowns()
	out := g.finish()
	return out, g.check(out)
}

// begin starts an entry. Its revision is its index or, after a jump, the previous revision plus
// one.
func (g *Registry) begin(index uint64, entry *logpb.Entry) {
	g.state.Revision, g.entry, g.ordinal = max(index, g.state.Revision+1), entry, 0
	g.outcome = &Outcome{Revision: g.state.Revision, Commands: entry.Commands}
	g.slates.last.kept = true
}

func (g *Registry) finish() *Outcome {
	g.publishLeases()
	out := g.outcome
	g.vacatedShards, g.electedShards, g.slates.last = 0, 0, selection{}
	g.entry, g.command, g.ordinal, g.outcome, g.heirs, g.open, g.elected = nil, nil, 0, nil, nil, nil, 0
	return out
}

// execute runs one command, or returns the kept reply if the command is a retry.
func (g *Registry) execute(c *logpb.Command, term uint64) *core.Result {
	if k := c.GetKeeper(); k != nil {
		return g.keeperDecision(k, term)
	}
	if r := g.Replied(c); r != nil {
		return r
	}
	result := &core.Result{Revision: g.state.Revision}
	if err := g.dispatch(c, result); err != nil {
		required := result.Fence
		result = &core.Result{Revision: g.state.Revision, Code: string(err.Code), Field: err.Field, Message: err.Message}
		if err.Code == core.CodeStale {
			result.Fence = required
		}
	}
	g.replies.keep(c.RequestId, g.state.Revision, result)
	return result
}

func (g *Registry) dispatch(c *logpb.Command, result *core.Result) *core.Error {
	if err := g.Gate(c); err != nil {
		return core.AsRefusal(err)
	}
	switch k := c.Kind.(type) {
	case *logpb.Command_Bootstrap:
		return g.bootstrap(k.Bootstrap)
	case *logpb.Command_AnnounceVersion:
		return g.announceVersion(k.AnnounceVersion)
	case *logpb.Command_ActivateVersion:
		g.activateVersion(k.ActivateVersion)
	case *logpb.Command_OpenSession:
		return g.openSession(k.OpenSession, result)
	case *logpb.Command_CloseSession:
		return g.closeSession(k.CloseSession)
	case *logpb.Command_Stand:
		if k.Stand.Once {
			return g.standOnce(k.Stand, result)
		}
		return g.stand(k.Stand)
	case *logpb.Command_Withdraw:
		return g.withdraw(k.Withdraw, result)
	case *logpb.Command_Resign:
		return g.resignAndFinish(k.Resign, result)
	case *logpb.Command_BeginRun:
		return g.beginRun(k.BeginRun, result)
	case *logpb.Command_AnnouncePeriod:
		return g.announcePeriod(k.AnnouncePeriod)
	case *logpb.Command_EditJob:
		return g.editJob(k.EditJob)
	case *logpb.Command_CollectScopes:
		g.collectScopes()
	case *logpb.Command_Transfer:
		return g.transfer(k.Transfer, result)
	case *logpb.Command_Assign:
		return g.assign(k.Assign, result)
	case *logpb.Command_FollowAssignments:
		g.followAssignments(k.FollowAssignments)
	case *logpb.Command_CancelTransfer:
		return g.cancelTransfer(k.CancelTransfer)
	case *logpb.Command_DeclareScopes:
		return g.declareScopes(k.DeclareScopes)
	case *logpb.Command_RetireScopes:
		return g.retireScopes(k.RetireScopes)
	case *logpb.Command_Cordon:
		return g.cordon(k.Cordon)
	case *logpb.Command_CordonScopes:
		return g.cordonScopes(k.CordonScopes)
	case *logpb.Command_ObserveMembers:
		g.observe(k.ObserveMembers)
	case *logpb.Command_ReportSplitBrain:
		g.reportSplitBrain(k.ReportSplitBrain)
	case *logpb.Command_AddNode:
		return g.addNode(k.AddNode)
	case *logpb.Command_RemoveNode:
		return g.removeNode(k.RemoveNode)
	case *logpb.Command_ReplaceNode:
		return g.replaceNode(k.ReplaceNode)
	case *logpb.Command_MoveRegistrar:
		return g.moveRegistrar(k.MoveRegistrar)
	case *logpb.Command_EndFormation:
		g.endFormation(k.EndFormation)
	case *logpb.Command_Insist:
		g.insist(k.Insist)
	case *logpb.Command_Elect:
		g.electFor(k.Elect)
	case *logpb.Command_JumpFence:
		g.jumpFence(k.JumpFence)
	case *logpb.Command_WriteLease:
		return g.writeLease(k.WriteLease, result)
	case *logpb.Command_Read:
	default:
		return core.Refuse(core.CodeUnsupported, "unknown command")
	}
	return nil
}

func (g *Registry) bootstrap(b *logpb.Bootstrap) *core.Error {
	if g.state.ClusterId != "" {
		return core.Refuse(core.CodeAlreadyStarted, "the registry belongs to cluster %q", g.state.ClusterId)
	}
	g.state.ClusterId = b.ClusterId
	g.state.FormationMembers = b.FormationMembers
	g.state.Voters = slices.Sorted(slices.Values(b.Voters)) // as they are after every change; configurations name them in any order
	g.outcome.Nodes = true                                  // from now on the voters can announce their names
	g.raiseVersion()
	return nil
}

// Revision is the revision of the last applied entry.
func (g *Registry) Revision() uint64 { return g.state.Revision }

// LastFence is the highest fence given so far; 0 means none.
func (g *Registry) LastFence() uint64 { return g.state.NextFence - 1 }

// ClusterID is empty before the bootstrap.
func (g *Registry) ClusterID() string { return g.state.ClusterId }

// Forming reports whether elections still wait for the configured number of members, and the
// number of the latest formation.
func (g *Registry) Forming() (forming bool, formation uint64) {
	return g.state.Forming, g.state.Formation
}

// Wait is how long, in true time, the registrar must wait before it may end the formation, because
// members from before a move or jump may still believe that they lead.
func (g *Registry) Wait() time.Duration { return time.Duration(g.state.WaitNs) }

func (g *Registry) History() *History { return &g.history }

// Token returns the token of the scope's current leader.
func (g *Registry) Token(scope string) (core.Token, bool) {
	s := g.scopes[scope]
	if s == nil || s.leader == nil {
		return core.Token{}, false
	}
	return s.token(), true
}

// Tokens returns the tokens of all leaders, sorted by scope.
func (g *Registry) Tokens() []core.Token { return g.List().Tokens() }

// Leads reports whether a session leads a scope under a fence. It is cheaper than [Registry.Token].
func (g *Registry) Leads(id core.SessionID, scope string, fence uint64) bool {
	s := g.scopes[scope]
	return s != nil && s.leader != nil && s.leader.id() == id && s.Fence == fence
}

func (s *scope) token() core.Token { return tokenOf(s.Scope, s.leader.Session) }

func tokenOf(s *logpb.Scope, leader *logpb.Session) core.Token {
	t := core.Token{
		Scope: s.Spec.Id, ScopeKind: s.Spec.Kind, LeaderID: leader.MemberId, Address: leader.Address, Session: core.SessionID(leader.Id), Term: s.Term,
		Fence: s.Fence, IssuedAtWall: s.IssuedWallNs, Labels: s.Spec.Labels, Process: leader.Process,
	}
	if s.Failover == logpb.ScopeSpec_FAILOVER_FAST {
		t.Failover = core.FailoverFast
	}
	return t
}

func askOf(s *logpb.Scope) *core.Ask {
	if s.Ask == nil {
		return nil
	}
	return &core.Ask{Reason: s.Ask.Reason, To: s.Ask.ToMember, CorrelationID: s.Ask.CorrelationId, Final: s.Ask.Final, Since: s.Ask.SinceNs, Preparing: s.Ask.Preparing != 0}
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
	// DueWall is when the leader's time to hand over ends, by the registrar's wall clock, in Unix
	// nanoseconds. It is 0 if the leader has not been asked, or has no time limit.
	DueWall int64
	// VacantSinceWall is when the scope became vacant by the registrar's wall clock, in Unix
	// nanoseconds. Informational.
	VacantSinceWall int64
	Rests           []uint64 // the sessions that rest from it, some of which may have ended; not to be modified
	Vacancy         Vacancy  // set by ExplainVacancies
	Idle            bool     // see [Registry.Idle]; set by ExplainVacancies
	// Successor is the session that prepares to take the scope over, or that the pending handover names; 0: none.
	Successor core.SessionID
	Assigned  *logpb.Assigned // nil if the scope has no assignment; not to be modified
}

// Scope describes one scope.
func (g *Registry) Scope(id string) (ScopeStatus, bool) {
	s := g.scopes[id]
	if s == nil {
		return ScopeStatus{}, false
	}
	return s.status(), true
}

// Scopes describes every declared scope, sorted by id.
func (g *Registry) Scopes() []ScopeStatus { return g.List().Scopes() }

// Count returns the numbers of live sessions, of scopes, and of those without a leader, which
// include the idle ones.
func (g *Registry) Count() (sessions, scopes, vacant int) {
	return len(g.sessions), len(g.scopes), len(g.scopes) - g.led
}

// Vacancies describes the first n scopes that have no leader and are not idle, sorted by id.
func (g *Registry) Vacancies(n int) (first []ScopeStatus) {
	for _, sc := range g.vacant.selected(nil, n+g.IdleScopes()) {
		if len(first) < n && !g.Idle(sc.Spec.Id) {
			first = append(first, sc.status())
		}
	}
	return first
}

// Unled lists every scope without a leader, in no order.
func (g *Registry) Unled() (ids []string) {
	for _, sc := range g.state.Scopes {
		if sc.Leader == 0 {
			ids = append(ids, sc.Spec.Id)
		}
	}
	return ids
}

func (s *scope) status() ScopeStatus {
	if s.leader == nil {
		return statusOf(s.Scope, nil)
	}
	return statusOf(s.Scope, s.leader.Session)
}

func statusOf(s *logpb.Scope, leader *logpb.Session) ScopeStatus {
	st := ScopeStatus{Spec: s.Spec, Led: leader != nil, Term: s.Term, Fence: s.Fence, Ask: askOf(s), VacantSinceWall: s.VacantSinceNs, Retiring: retiring(s), Rests: s.Rests, Leaving: s.Leaving}
	st.Successor, st.Assigned = core.SessionID(cmp.Or(s.Ask.GetPreparing(), s.Ask.GetToSession())), s.Assigned
	if st.Led {
		st.Leader, st.Opening, st.Orphaned = tokenOf(s, leader), s.Opening, leader.Ended != nil
	}
	if st.Orphaned {
		st.VacantSinceWall = leader.Ended.WallNs
	}
	if s.Ask.GetPreparing() == 0 {
		st.DueWall = s.Ask.GetUntilNs()
	}
	return st
}

// ShortestTTL is the shortest TTL of all live sessions; MaxTTL if there are none.
func (g *Registry) ShortestTTL() time.Duration { return time.Duration(g.shortestTTL) }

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
	Insisted bool // the member was told to let go of a scope at once, and has not said that it did
	// Ineligible is gossip's objection to electing the member: see Observation.Ineligible.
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
}

// Session describes a live session.
func (g *Registry) Session(id core.SessionID) (SessionStatus, bool) {
	s := g.sessions[id]
	if s == nil {
		return SessionStatus{}, false
	}
	cordon := g.cordonedBy(s)
	return SessionStatus{
		ID: s.id(), MemberID: s.MemberId, Labels: s.Labels, Weight: s.Weight, TTL: time.Duration(s.TtlNs), Noted: s.Noted, NotedAge: time.Duration(s.NotedAgeNs),
		Stands: s.Stands, Led: len(s.leads), Insisted: s.insisted > 0, Cordoned: cordon != "",
		Draining: g.draining(s), Ineligible: g.Observation(s.MemberId).Ineligible(), OpenedAt: s.OpenedAt,
		Renewals: s.Renewals, Process: s.name, Address: s.Address, CordonedBy: cordon, SuspendedAt: s.SuspendedAt,
	}, true
}

// Sessions describes every live session, sorted by id.
func (g *Registry) Sessions() []SessionStatus {
	all := make([]SessionStatus, 0, len(g.sessions))
	for _, id := range g.SessionsAfter(0, len(g.sessions)) {
		s, _ := g.Session(id)
		all = append(all, s)
	}
	return all
}

// SessionsAfter lists the first n live sessions with higher ids than after, sorted.
func (g *Registry) SessionsAfter(after core.SessionID, n int) []core.SessionID {
	rest := g.state.Sessions[findSession(g.state.Sessions, uint64(after)+1):]
	ids := make([]core.SessionID, min(n, len(rest)))
	for i := range ids {
		ids[i] = core.SessionID(rest[i].Id)
	}
	return ids
}

// SessionOf returns the newest live session of a member.
func (g *Registry) SessionOf(member string) (core.SessionID, bool) {
	all := g.members[member]
	if len(all) == 0 {
		return 0, false
	}
	return all[len(all)-1], true
}

// Cordoned lists the cordoned members, sorted.
func (g *Registry) Cordoned() []string { return core.SortedKeys(g.state.Cordoned) }

// Version is the newest protocol version that commands may use now; see Gate.
func (g *Registry) Version() uint32 { return g.state.ActiveVersion }

// AnnouncedVersion is the latest version that a replica announced; 0 means none.
func (g *Registry) AnnouncedVersion(n core.NodeID) uint32 { return g.state.Versions[uint64(n)] }
