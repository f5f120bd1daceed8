package registry

// A rule is one change to what [Registry.Apply] does. Its value is the protocol version that introduced it.
// Replicas replay old entries, so the behaviour from before a rule must stay in the code. See version.go for how a
// version becomes active.
type rule uint32

// version4 is the protocol of release 0.3. Versions 2 and 3 have the same rules as version 1.
const version4 = 4

// The rules of protocol 4.
const (
	// memberQuotas lets a command carry the quota of its member.
	memberQuotas rule = version4
	// leaseObjects stores Kubernetes Lease objects in the registry.
	leaseObjects rule = version4
	// witnessedExits records that a witness closed a session, and not its member.
	witnessedExits rule = version4
	// scopesOnDemand marks a scope that a candidacy created, so that it can be removed once it is idle.
	scopesOnDemand rule = version4
	// plainRefusals rewords the refusals that wording.go lists.
	plainRefusals rule = version4
	// jumpWaitsForLiveLeases makes a fence jump wait for the longest lease that the command names or that is live,
	// instead of the longest that was ever granted.
	jumpWaitsForLiveLeases rule = version4

	// scopeHolds keeps the rebalancer away from a scope that has just moved, or that an operator has placed.
	scopeHolds rule = version4
	// amendedHandovers merges a repeated handover request into the pending one, which keeps its deadline and successor.
	amendedHandovers rule = version4
	// namedSuccessors records whether an operator chose the successor of a handover.
	namedSuccessors rule = version4
	// transferToLeaderCancels makes a transfer to the current leader cancel the pending handover.
	transferToLeaderCancels rule = version4
	// cancelOnlyIfLeaderStays refuses to cancel a handover whose leader is being drained or is already exiting.
	cancelOnlyIfLeaderStays rule = version4
	// leaderReelected elects a leader that has resigned again if its handover was cancelled, or if only an
	// unresponsive session could succeed it.
	leaderReelected rule = version4
	// responsiveSuccessorsOnly passes over a named successor that is marked unresponsive.
	responsiveSuccessorsOnly rule = version4
	// backOffLeavesHandover keeps a successor that backs off while it prepares out of the rest of that handover.
	backOffLeavesHandover rule = version4
	// failoverTakesLateSuccessors lets a failover elect a session that was late to prepare for a handover.
	failoverTakesLateSuccessors rule = version4

	// timedDrainsAskAtOnce makes a drain with a time limit ask for all of a session's scopes together.
	timedDrainsAskAtOnce rule = version4
	// boundedDrainEntries limits the handovers that one drain command starts.
	boundedDrainEntries rule = version4
	// roomForTransfers reserves part of the space for pending handovers for transfers and evictions.
	roomForTransfers rule = version4
	// backOffsPerMember limits the back-offs of one member.
	backOffsPerMember rule = version4
	// backOffsEndWithSession removes the back-offs of a session when it ends.
	backOffsEndWithSession rule = version4
)

// version5 is the protocol of release 0.4.
const version5 = 5

// The rules of protocol 5.
const (
	// jobKeys keeps the state of each key of a job, separates schedules, and records every key that is forgotten to
	// make room.
	jobKeys rule = version5
	// undisturbedRuns lets only an operator or a lost lease end the run of a job.
	undisturbedRuns rule = version5
	// leaseWritesRenew makes the write that takes or renews a Kubernetes Lease renew the holder's session, and keeps the
	// version of a Lease when that session expires.
	leaseWritesRenew rule = version5
	// processNames lets a session carry the name of its process, which transfers, cordons and assignments can address.
	processNames rule = version5
	// stableSessions records since when a session has been responsive, for assignments and zones.
	stableSessions rule = version5
	// explainedElections records why a candidate was elected.
	explainedElections rule = version5
)

// version6 is the protocol of release 0.5.
const version6 = 6

// The rules of protocol 6.
const (
	// suspendingJumps lets a jump suspend the sessions instead of ending them.
	suspendingJumps rule = version6
	// tracedRuns puts a run and its result into the record that ends it, and lets a job say when it is overdue.
	tracedRuns rule = version6
	// jobsInTurn elects the callers of a job in the order in which they came.
	jobsInTurn rule = version6
	// gradualEviction makes room for a job's key by changing a few other histories, instead of an eighth of them.
	gradualEviction rule = version6
	// ownDates lets a period in direct mode supersede others only for the copies whose clocks have reached it.
	ownDates rule = version6
	// familiesByPath spreads scopes without a namespace separately for each parent path of their ids.
	familiesByPath rule = version6
	// boundedPrepares limits the scopes for which assignments make one session prepare at a time.
	boundedPrepares rule = version6
	// absentAssigneesReserveNothing lets the rebalancer move a scope whose assignee has no session.
	absentAssigneesReserveNothing rule = version6
)

// version7 is the protocol of release 0.6.
const version7 = 7

// The rules of protocol 7.
const (
	// shardCapacities keeps a session within the capacity that its label states.
	shardCapacities rule = version7
	// shardsInSteps gives shards to a new process in growing steps.
	shardsInSteps rule = version7
	// formerOwners returns a shard to the process that has lost it.
	formerOwners rule = version7
	// siblingsPrepare lets a process of the leader's own member prepare for a transfer that no other member can take.
	siblingsPrepare rule = version7
	// drainingWithdrawals lets a session that withdraws hand its scopes over.
	drainingWithdrawals rule = version7
)

// version8 is the protocol of release 0.7.
const version8 = 8

// The rules of protocol 8.
const (
	// reportedShards lets a session report the shards that it has opened, and admits more by those reports.
	reportedShards rule = version8
	// vacancyDeadlines counts the wait of a vacant shard from when it was first held back.
	vacancyDeadlines rule = version8
	// shardsAwaitResponse keeps a shard vacant while all its candidates are marked unresponsive.
	shardsAwaitResponse rule = version8
	// loadBySet balances each set of shards by itself.
	loadBySet rule = version8
	// absentOwnersKept keeps the former owner of a shard that moves between its substitutes.
	absentOwnersKept rule = version8
)

// The rules of protocol 8 for jobs and locks.
const (
	// singleTakes lets one command take a scope and begin its run, without leaving a candidacy.
	singleTakes rule = version8
	// unstartedRuns returns the attempt of a run whose work was never started.
	unstartedRuns rule = version8
	// viewsAfterJumps sends each suspended session a full view, which tells it of the elections that were lost.
	viewsAfterJumps rule = version8
)

// version9 is the protocol of release 0.8.
const version9 = 9

// The rules of protocol 9.
const (
	// placementPolicy lets package placement decide who may take a pooled shard.
	placementPolicy rule = version9
	// pacedShards lets an entry limit the pooled shards that it vacates and elects.
	pacedShards rule = version9
)

// reportedLapses records an expiry if a member says that it stopped because its lease was not renewed in time.
const reportedLapses rule = version9

// quietUnstartedRuns keeps a run whose work was never started from raising or clearing a problem of its job.
const quietUnstartedRuns rule = version9

// version10 is the protocol of release 0.9.
const version10 = 10

// The rules of protocol 10.
const (
	// reportedFailures leaves a scope abandoned if its leader says that it released it because its work had failed.
	reportedFailures rule = version10
	// markedLocks records whether an on-demand scope was won as a lock.
	markedLocks rule = version10
	// outageClocks records since when a scope has not been served, and how many attempts have failed.
	outageClocks rule = version10
	// surplusLoadsMove lets rebalancing take the unopened shards that exceed a worker's share.
	surplusLoadsMove rule = version10
	// longPrepares gives a successor the time to prepare that its label states.
	longPrepares rule = version10
)

// follows reports whether a rule is active.
func (g *Registry) follows(r rule) bool { return g.state.RulesVersion >= uint32(r) }
