// Package check is not for use outside this module. It has one checker for each property of the simulator. A checker
// sees only what an outside observer who knows true time would see, so its tests are written histories.
package check

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
)

// Property is a named promise of the service.
type Property string

const (
	ExclusiveLeaseProperty  Property = "ExclusiveLease"
	HolderIsLeaderProperty  Property = "HolderIsLeader"
	FenceMonotonicProperty  Property = "FenceMonotonic"
	NoStaleEffectProperty   Property = "NoStaleEffect"
	AgreementProperty       Property = "Agreement"
	DurableProperty         Property = "Durable"
	ExactlyOnceProperty     Property = "ExactlyOnce"
	LiveSessionOnlyProperty Property = "LiveSessionOnly"
	NoResurrectionProperty  Property = "NoResurrection"
	BoundedExpiryProperty   Property = "BoundedExpiry"
	FaithfulStreamProperty  Property = "FaithfulStream"
	ElectionSLAProperty     Property = "ElectionSLA"
	LinearizableProperty    Property = "Linearizable"
	KeptSessionProperty     Property = "KeptSession"
	// EligibleOnly and SplitBrainReported are about gossip.
	EligibleOnlyProperty       Property = "EligibleOnly"
	SplitBrainReportedProperty Property = "SplitBrainReported"
	OrderlyNodesProperty       Property = "OrderlyNodes"
	StableRegistrarProperty    Property = "StableRegistrar"
	ElectionRuleProperty       Property = "ElectionRule"
	LostForGoodProperty        Property = "LostForGood"
	OrderlyHandOverProperty    Property = "OrderlyHandOver"
	// FenceFromClockProperty is broken when a cluster that should start from the clock elects a leader under a lower fence.
	FenceFromClockProperty Property = "FenceFromClock"
	// CausedLossProperty is broken when a member loses a scope or its session for a reason that has not happened.
	CausedLossProperty Property = "CausedLoss"
	// RightfulLeaderProperty is broken when a resource, the registry or the member's own lease refuses a current leader.
	RightfulLeaderProperty Property = "RightfulLeader"
	// WriteAheadProperty is broken by a message, reply or event that promises what is not on disk yet.
	WriteAheadProperty Property = "WriteAhead"
	// KeptRequestProperty is broken when a request to hand a scope over appears, vanishes or becomes final without a cause.
	KeptRequestProperty Property = "KeptRequest"
	// TimelyRequestProperty is broken when a healthy registrar ignores a deadline, or leaves a pending request unanswered.
	TimelyRequestProperty Property = "TimelyRequest"
	// RunOnceProperty is broken when the key of a job runs after its success was recorded, or is skipped without a success.
	RunOnceProperty Property = "RunOnce"
	// UndisturbedRunProperty is broken when anything but an operator or a lost lease ends the run of a job.
	UndisturbedRunProperty Property = "UndisturbedRun"
	// KeptKeysProperty is broken when a job forgets a key that could run again, and leaves no record or no horizon.
	KeptKeysProperty Property = "KeptKeys"
	// TakenFenceProperty is broken when a take predicts, or tells its caller, another session or fence than it has won.
	TakenFenceProperty Property = "TakenFence"
	// ReleasedRunProperty is broken when a copy keeps a scope or a candidacy for a caller that has left.
	ReleasedRunProperty Property = "ReleasedRun"
	// ArrivalOrderProperty is broken when a take overtakes a waiter that has a higher priority, or the same and came earlier.
	ArrivalOrderProperty Property = "ArrivalOrder"
	// CountedAttemptsProperty is broken when work starts without using an attempt, or a run that was given back uses one.
	CountedAttemptsProperty Property = "CountedAttempts"
	// CommandEffectProperty is broken by a command that is accepted or refused wrongly, or that does not do what it says.
	CommandEffectProperty Property = "CommandEffect"
	// SoundStateProperty is broken by a registry that contradicts itself, or that changes without a cause in the log.
	SoundStateProperty Property = "SoundState"
	// FaithfulQueryProperty is broken when the answer to a query differs from the registry's state.
	FaithfulQueryProperty Property = "FaithfulQuery"
	// RefusalProperty is broken when an invalid command reaches the log, or its refusal names the wrong field.
	RefusalProperty Property = "Refusal"
	// HonestSilenceProperty is broken when a registrar counts time as silence in which an acknowledged keepalive arrived.
	HonestSilenceProperty Property = "HonestSilence"
	// CountedRenewalProperty is broken when a registrar counts time as silence in which a Kubernetes Lease was renewed.
	CountedRenewalProperty Property = "CountedRenewal"
	// DiskEvidenceProperty is broken when a replica draws a wrong conclusion about a damaged or rolled-back disk.
	DiskEvidenceProperty Property = "DiskEvidence"
	// ConfirmedRenewalProperty is broken by an acknowledgement or a lease that lacks one of its conditions.
	ConfirmedRenewalProperty Property = "ConfirmedRenewal"
	// CountedSilenceProperty is broken when a registrar counts a session's silence from the wrong moment of its own clock.
	CountedSilenceProperty Property = "CountedSilence"
	// StoreRulesProperty is broken by a call on the external store whose effect or reply differs from the contract.
	StoreRulesProperty Property = "StoreRules"
	// StoreRepairProperty is broken when a node reports damage that the store does not have, or repairs a log whose head is
	// missing, older, closed or not its own.
	StoreRepairProperty Property = "StoreRepair"
	// TimelyRepairProperty is broken when damage in the store lasts under a healthy registrar.
	TimelyRepairProperty Property = "TimelyRepair"
	// HighWaterMarkProperty is broken when a replica attests or follows a store server that may have lost what it has seen.
	HighWaterMarkProperty Property = "HighWaterMark"
	// FreshCopyProperty is broken by a stale read, and by a replica that calls itself ready although it may be stale.
	FreshCopyProperty Property = "FreshCopy"
	// CatchUpProperty is broken when a healthy replica stays behind, or does not take snapshots or publish audit records.
	CatchUpProperty Property = "CatchUp"
	// KeptPaceProperty is broken when a replica does not keep to the fast heartbeats that a registrar has promised,
	// or waits for a registrar whose link has broken.
	KeptPaceProperty Property = "KeptPace"
	// KeptBackoffProperty is broken when a member or a replica tries again without the pause that protects the other side.
	KeptBackoffProperty Property = "KeptBackoff"
	// HeededHintProperty is broken when a healthy replica ignores a registrar's broken connection, or what gossip says.
	HeededHintProperty Property = "HeededHint"
	// VersionGateProperty is broken when the rules of a protocol version become active too early, or never.
	VersionGateProperty Property = "VersionGate"
	// ConsideredRaiseProperty is broken when a registry is raised to the oldest served protocol while an old program is alive and heard.
	ConsideredRaiseProperty Property = "ConsideredRaise"
	// UnservedOutdatedProperty is broken when this release serves a registry below that protocol.
	UnservedOutdatedProperty Property = "UnservedOutdated"
	// TimelyRaiseProperty is broken when such a registry is not raised although every old program has stopped.
	TimelyRaiseProperty Property = "TimelyRaise"
	// RestorableProperty is broken when a backup differs from the registry, or a restore loses what it must keep.
	RestorableProperty Property = "Restorable"
	// NoStaleAssignmentProperty is broken when the call of a coordinator that no longer leads its scope changes anything.
	NoStaleAssignmentProperty Property = "NoStaleAssignment"
	// KeptAssignmentProperty is broken when an assignment changes without a call, or rebalancing moves an assigned scope.
	KeptAssignmentProperty Property = "KeptAssignment"
	// MetAssignmentProperty is broken when a healthy registrar does not move a scope to an assignee that can lead it.
	MetAssignmentProperty Property = "MetAssignment"
	// StableZoneProperty is broken when rebalancing moves a scope to a zone that has not been stable for the set time.
	StableZoneProperty Property = "StableZone"
	// CapacityProperty is broken when a session is given more shards than its capacity allows.
	CapacityProperty Property = "Capacity"
	// StepsProperty is broken when a new process is given too many shards at once.
	StepsProperty Property = "Steps"
	// AdmissionProperty is broken when a worker gets a shard that its reports have not earned, or its failures are miscounted.
	AdmissionProperty Property = "Admission"
	// BadReleaseProperty is broken when a broken worker gets more than its first step, or is not tried ever more rarely, although
	// healthy workers have room. It excuses a hang in over a third of the workers, or in one that has opened shards.
	BadReleaseProperty Property = "BadRelease"
	// FairShareProperty is broken when a worker is given a shard beyond twice its fair share, although no worker fails and another
	// is as good.
	FairShareProperty Property = "FairShare"
	// KeptLoadProperty is broken when rebalancing starts to move a load at a worker that has opened a shard. From protocol 10,
	// the newest loads beyond the worker's share may move.
	KeptLoadProperty Property = "KeptLoad"
	// BoundedMovesProperty is broken when a shard keeps moving although the workers do not change, or a failed one is tried too often.
	BoundedMovesProperty Property = "BoundedMoves"
	// SpreadSetsProperty is broken when, long after the last repair, a worker lacks its share of a set, or shards still move.
	SpreadSetsProperty Property = "SpreadSets"
	// VacancyDeadlineProperty is broken when a shard stays vacant for an election window, although it has candidates with room.
	// They may come and go meanwhile, and may all have failed to open it.
	VacancyDeadlineProperty Property = "VacancyDeadline"
	// PacedShardsProperty is broken by an entry that has no limit on pooled shards, or that vacates or elects more than its limit.
	PacedShardsProperty Property = "PacedShards"
	// PromptFailoverProperty is broken when a shard is queued although its failover fits into the entry, or was a handover.
	PromptFailoverProperty Property = "PromptFailover"
	// OnlyShardsQueueProperty is broken when any scope but a pooled shard is queued.
	OnlyShardsQueueProperty Property = "OnlyShardsQueue"
	// QueueDeadlineProperty is broken when a queued shard keeps naming its expired leader, or a queue waits for a dead steward.
	// VacancyDeadline bounds the wait of the other queued shards.
	QueueDeadlineProperty Property = "QueueDeadline"
	// FormerOwnerProperty is broken when a shard forgets its former owner, or passes it over without a reason.
	FormerOwnerProperty Property = "FormerOwner"
	// TrueVacancyProperty is broken when a member or the registry loses or invents the failure of a service, or the mark of a lock.
	TrueVacancyProperty Property = "TrueVacancy"
	// ShutdownProperty is broken when a stopping process waits without a cause, or is asked before its successor has prepared.
	ShutdownProperty Property = "Shutdown"
	// MetPlacementProperty is broken when a healthy registrar leaves a scope in a drained zone, or outside a better one.
	MetPlacementProperty Property = "MetPlacement"
	// TrueBasisProperty is broken when the recorded reason of an election is not why its winner won.
	TrueBasisProperty Property = "TrueBasis"
	// RecoveryProperty is broken when nodes with enough CPU time for an idle cluster stay overloaded after a burst of work.
	// A scenario may also forbid that the failover of some workers costs others their leases.
	RecoveryProperty Property = "Recovery"
	// LoneLagProperty is broken when the only node that is short of CPU time withholds its vote, or tells members to wait for it.
	LoneLagProperty Property = "LoneLag"
	// LimitsProperty is broken by a registry that holds more than its limits.
	LimitsProperty Property = "Limits"
	// ContractProperty is broken by a replica that misuses its disk, its network, the store
	// or its callers.
	ContractProperty Property = "Contract"
	// NoPanicProperty is broken by a panic or a halt that no injected fault explains.
	NoPanicProperty Property = "NoPanic"
	// NoSpinProperty is broken by a process that never sleeps, since its deadline stays in
	// the past.
	NoSpinProperty Property = "NoSpin"
	// HarnessProperty says nothing about the service: the simulator could not set the scenario up.
	HarnessProperty Property = "Harness"
)

// Liveness reports whether the property says that something happens in time,
// rather than that something never happens.
func (p Property) Liveness() bool {
	return p == BoundedExpiryProperty || p == ElectionSLAProperty || p == KeptSessionProperty || p == StableRegistrarProperty || p == SplitBrainReportedProperty ||
		p == TimelyRequestProperty || p == TimelyRaiseProperty || p == CatchUpProperty || p == HeededHintProperty || p == RecoveryProperty ||
		p == MetAssignmentProperty || p == MetPlacementProperty || p == VacancyDeadlineProperty || p == SpreadSetsProperty || p == QueueDeadlineProperty ||
		p == TimelyRepairProperty
}

// Violation is one broken property, with a short explanation.
type Violation struct {
	Property Property
	// At is the true time in nanoseconds since the start of the run.
	At int64
	// Scope and Session are those concerned; empty and 0: none in particular.
	Scope   string
	Session core.SessionID
	// Unknown says that the checker could not decide. That does not count as a pass.
	Unknown bool
	Text    string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s at %v: %s", v.Property, time.Duration(v.At), v.Text)
}

// Report receives violations.
type Report func(Violation)

func (r Report) session(p Property, at int64, id core.SessionID, format string, args ...any) {
	r(Violation{Property: p, At: at, Session: id, Text: fmt.Sprintf(format, args...)})
}

func (r Report) scope(p Property, at int64, scope, format string, args ...any) {
	r(Violation{Property: p, At: at, Scope: scope, Text: fmt.Sprintf(format, args...)})
}

func (r Report) plain(p Property, at int64, format string, args ...any) {
	r(Violation{Property: p, At: at, Text: fmt.Sprintf(format, args...)})
}
