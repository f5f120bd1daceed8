package rule

// ProtocolVersion is the newest command schema this build understands.
const ProtocolVersion uint32 = 10

// Rule is one change to what apply.Machine.Apply does. Its value is the protocol version that introduced it.
// Replicas replay old entries, so the behaviour from before a rule must stay in the code. See apply/version.go for how
// a version becomes active.
type Rule uint32

// Protocol4 is the protocol of release 0.3. Versions 2 and 3 have the same rules as version 1.
const Protocol4 = 4

// The rules of protocol 4.
const (
	// MemberQuotas lets a command carry the quota of its member.
	MemberQuotas Rule = Protocol4
	// LeaseObjects stores Kubernetes Lease objects in the registry.
	LeaseObjects Rule = Protocol4
	// WitnessedExits records that a witness closed a session, and not its member.
	WitnessedExits Rule = Protocol4
	// ScopesOnDemand marks a scope that a candidacy created, so that it can be removed once it is idle.
	ScopesOnDemand Rule = Protocol4
	// PlainRefusals rewords the refusals that apply/version.go lists.
	PlainRefusals Rule = Protocol4
	// JumpWaitsForLiveLeases makes a fence jump wait for the longest lease that the command names or that is live,
	// instead of the longest that was ever granted.
	JumpWaitsForLiveLeases Rule = Protocol4

	// ScopeHolds keeps the rebalancer away from a scope that has just moved, or that an operator has placed.
	ScopeHolds Rule = Protocol4
	// AmendedHandovers merges a repeated handover request into the pending one, which keeps its deadline and successor.
	AmendedHandovers Rule = Protocol4
	// NamedSuccessors records whether an operator chose the successor of a handover.
	NamedSuccessors Rule = Protocol4
	// TransferToLeaderCancels makes a transfer to the current leader cancel the pending handover.
	TransferToLeaderCancels Rule = Protocol4
	// CancelOnlyIfLeaderStays refuses to cancel a handover whose leader is being drained or is already exiting.
	CancelOnlyIfLeaderStays Rule = Protocol4
	// LeaderReelected elects a leader that has resigned again if its handover was cancelled, or if only an
	// unresponsive session could succeed it.
	LeaderReelected Rule = Protocol4
	// ResponsiveSuccessorsOnly passes over a named successor that is marked unresponsive.
	ResponsiveSuccessorsOnly Rule = Protocol4
	// BackOffLeavesHandover keeps a successor that backs off while it prepares out of the rest of that handover.
	BackOffLeavesHandover Rule = Protocol4
	// FailoverTakesLateSuccessors lets a failover elect a session that was late to prepare for a handover.
	FailoverTakesLateSuccessors Rule = Protocol4

	// TimedDrainsAskAtOnce makes a drain with a time limit request the handover of all of a session's scopes together.
	TimedDrainsAskAtOnce Rule = Protocol4
	// BoundedDrainEntries limits the handovers that one drain command starts.
	BoundedDrainEntries Rule = Protocol4
	// RoomForTransfers reserves part of the space for pending handovers for transfers and evictions.
	RoomForTransfers Rule = Protocol4
	// BackOffsPerMember limits the back-offs of one member.
	BackOffsPerMember Rule = Protocol4
	// BackOffsEndWithSession removes the back-offs of a session when it ends.
	BackOffsEndWithSession Rule = Protocol4
)

// Protocol5 is the protocol of release 0.4.
const Protocol5 = 5

// The rules of protocol 5.
const (
	// JobKeys keeps the state of each key of a job, separates schedules, and records every key that is forgotten to
	// make room.
	JobKeys Rule = Protocol5
	// UndisturbedRuns lets only an operator or a lost lease end the run of a job.
	UndisturbedRuns Rule = Protocol5
	// LeaseWritesRenew makes the write that takes or renews a Kubernetes Lease renew the holder's session, and keeps the
	// version of a Lease when that session expires.
	LeaseWritesRenew Rule = Protocol5
	// ProcessNames lets a session carry the name of its process, which transfers, cordons and assignments can address.
	ProcessNames Rule = Protocol5
	// StableSessions records how long a session has been responsive, for assignments and zones.
	StableSessions Rule = Protocol5
	// ExplainedElections records why a candidate was elected.
	ExplainedElections Rule = Protocol5
)

// Protocol6 is the protocol of release 0.5.
const Protocol6 = 6

// The rules of protocol 6.
const (
	// SuspendingJumps lets a jump suspend the sessions instead of ending them.
	SuspendingJumps Rule = Protocol6
	// TracedRuns puts a run and its result into the record that ends it, and lets a job say when it is overdue.
	TracedRuns Rule = Protocol6
	// JobsInTurn elects the callers of a job in the order in which they came.
	JobsInTurn Rule = Protocol6
	// GradualEviction makes room for a job's key by changing a few other histories, instead of an eighth of them.
	GradualEviction Rule = Protocol6
	// OwnDates lets a period in direct mode supersede others only for the copies whose clocks have reached it.
	OwnDates Rule = Protocol6
	// FamiliesByPath spreads scopes without a namespace separately for each parent path of their ids.
	FamiliesByPath Rule = Protocol6
	// BoundedPrepares limits the scopes for which assignments make one session prepare at a time.
	BoundedPrepares Rule = Protocol6
	// AbsentAssigneesReserveNothing lets the rebalancer move a scope whose assignee has no session.
	AbsentAssigneesReserveNothing Rule = Protocol6
)

// Protocol7 is the protocol of release 0.6.
const Protocol7 = 7

// The rules of protocol 7.
const (
	// ShardCapacities keeps a session within the capacity that its label states.
	ShardCapacities Rule = Protocol7
	// ShardsInSteps gives shards to a new process in growing steps.
	ShardsInSteps Rule = Protocol7
	// FormerOwners returns a shard to the process that has lost it.
	FormerOwners Rule = Protocol7
	// SiblingsPrepare lets a process of the leader's own member prepare for a transfer that no other member can take.
	SiblingsPrepare Rule = Protocol7
	// DrainingWithdrawals lets a session that withdraws hand its scopes over.
	DrainingWithdrawals Rule = Protocol7
)

// Protocol8 is the protocol of release 0.7.
const Protocol8 = 8

// The rules of protocol 8.
const (
	// ReportedShards lets a session report the shards that it has opened, and admits more by those reports.
	ReportedShards Rule = Protocol8
	// VacancyDeadlines counts the wait of a vacant shard from when it was first held back.
	VacancyDeadlines Rule = Protocol8
	// ShardsAwaitResponse keeps a shard vacant while all its candidates are marked unresponsive.
	ShardsAwaitResponse Rule = Protocol8
	// LoadBySet balances each set of shards by itself.
	LoadBySet Rule = Protocol8
	// AbsentOwnersKept keeps the former owner of a shard that moves between its substitutes.
	AbsentOwnersKept Rule = Protocol8
)

// The rules of protocol 8 for jobs and locks.
const (
	// SingleTakes lets one command take a scope and begin its run, without leaving a candidacy.
	SingleTakes Rule = Protocol8
	// UnstartedRuns returns the attempt of a run whose work was never started.
	UnstartedRuns Rule = Protocol8
	// ViewsAfterJumps sends each suspended session a full view, which tells it of the elections that were lost.
	ViewsAfterJumps Rule = Protocol8
)

// Protocol9 is the protocol of release 0.8.
const Protocol9 = 9

// The rules of protocol 9.
const (
	// PlacementPolicy lets package placement decide who may take a pooled shard.
	PlacementPolicy Rule = Protocol9
	// PacedShards lets an entry limit the pooled shards that it vacates and elects.
	PacedShards Rule = Protocol9
)

// ReportedLapses records an expiry if a member says that it stopped because its lease was not renewed in time.
const ReportedLapses Rule = Protocol9

// QuietUnstartedRuns keeps a run whose work was never started from raising or clearing a problem of its job.
const QuietUnstartedRuns Rule = Protocol9

// Protocol10 is the protocol of release 0.9.
const Protocol10 = 10

// The rules of protocol 10.
const (
	// ReportedFailures leaves a scope abandoned if its leader says that it released it because its work had failed.
	ReportedFailures Rule = Protocol10
	// MarkedLocks records whether an on-demand scope was won as a lock.
	MarkedLocks Rule = Protocol10
	// OutageClocks records how long a scope has not been served, and how many attempts have failed.
	OutageClocks Rule = Protocol10
	// SurplusLoadsMove lets rebalancing take the unopened shards that exceed a worker's share.
	SurplusLoadsMove Rule = Protocol10
	// LongPrepares gives a successor the time to prepare that its label states.
	LongPrepares Rule = Protocol10
)
