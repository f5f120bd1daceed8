package core

import "time"

// SuspicionGrace returns how long a member whose connection broke has to reach another replica before its
// session is marked unresponsive: TTL/20, at most 40 ms.
func SuspicionGrace(ttl time.Duration) time.Duration {
	return min(ttl/20, 40*time.Millisecond)
}

// Limits on all external input, and default settings. A request that exceeds a limit is refused; nothing
// is truncated silently.
//
// Resources that members share have a limit on the total as well as on each item, so that the whole
// registry fits into a snapshot.
const (
	MaxScopes           = 100_000  // declared scopes
	MaxStoodScopes      = 75_000   // members can declare scopes up to this total; the rest is reserved for administrators
	MaxSessions         = 10_000   // live sessions
	MaxReplicas         = 9        // voters
	MaxNodes            = 12       // voters, learners and nodes being added or removed
	MaxRemovedNodes     = 4_096    // names of removed nodes, which are never reused
	MaxNodeName         = 63       // bytes
	MaxAddress          = 261      // bytes: a host name, a colon and a port
	MaxStands           = 256      // candidacies of one session
	MaxStandBytes       = 16 << 10 // all selectors of one session, encoded
	MaxLabels           = 16       // labels of a scope, session or selector
	MaxLabelKey         = 63       // bytes
	MaxLabelValue       = 255      // bytes
	MaxScopeID          = 256      // bytes
	MaxScopeSegments    = 8        // parts of a scope id between slashes
	MaxScopeSegment     = 63       // bytes
	MaxMemberID         = 128      // bytes
	MaxProcess          = 128      // bytes of the name of a process
	MaxAssignments      = 4_096    // scopes assigned by one command
	MaxZones            = 16       // values that one placement lists
	MaxGroupCordons     = 1_024    // cordons of processes and of labels
	MaxScopeCordons     = 1_024    // cordoned scopes
	MaxAssignedPrepares = 8        // scopes for which assignments make one session prepare at a time
	MaxRequestID        = 128      // bytes
	MaxCorrelationID    = 128      // bytes
	MaxActor            = 256      // bytes
	MaxReason           = 256      // bytes
	MaxWeight           = 1_000
	MaxPriority         = 1_000_000 // the lowest priority is its negative
	MaxScopeBytes       = 32 << 20  // specifications of all scopes together, encoded
	MaxSessionBytes     = 24 << 20  // labels and candidacies of all sessions together, encoded
	MaxAskBytes         = 12 << 20  // pending requests to hand scopes over, all together, encoded
	MaxScopesPerCmd     = 1_024     // scopes declared or retired by one command
	MaxLeads            = 16_384    // scopes that one session leads; at its end all of them are vacated by one entry
	MaxElections        = 4_096     // leaders elected by one entry; the registrar has the others elected by later ones
	ShardBatch          = 256       // pooled shards that a registrar has elected at a time
	MaxShardBatch       = 1_024     // the same with distant nodes or a distant store, and in direct mode
	MaxCommandBytes     = 512 << 10 // one command, encoded
	MaxBatch            = 256       // commands of one log entry
	MaxBatchBytes       = 1 << 20   // commands of one log entry, encoded
	MaxUncommitted      = 16 << 20  // bytes proposed but not committed
	MaxPending          = 4_096     // requests one replica has waiting for a reply
	MaxReplies          = 16_384    // replies kept to recognize retries
	MaxViewBytes        = 512 << 10 // approximate size of one View
	MaxHistory          = 32_768    // records kept in memory and in snapshots
	MaxHistoryBytes     = 24 << 20  // size of these records
	MaxAttached         = 10_000    // member connections of one replica
	MaxGuardScopes      = 131_072   // scopes for which one guard keeps high-water marks
	MaxClaims           = 64        // claims in one keepalive
	MaxWhy              = 256       // bytes of an operator's reason in the audit trail
	MaxGossipMembers    = 2_048     // members whose gossip state a replica keeps
	MaxResigns          = 200       // scopes that one command resigns
	MaxRests            = 800_000   // back-offs of all sessions, one per session and scope
	MaxIdleScopes       = 4_096     // idle scopes; declaring another scope then removes the oldest of them
	MaxRunKey           = 128       // bytes
	MaxRunError         = 128       // bytes of the description of a failed run
	MaxCompletedKeys    = 128       // keys that the history of one job remembers under protocol 4
	MaxJobKeys          = 10_000    // keys that the history of one job remembers
	MaxSchedules        = 16        // schedules of one job
	MaxSchedule         = 64        // bytes of the name of a schedule
	MaxJobBytes         = 8 << 20   // histories of all jobs together, encoded
	MaxInFlight         = 64        // keepalives whose sending time a member remembers
	MaxSnapshotBytes    = 128 << 20 // more than all limits above allow together
	MaxLogBytes         = 64 << 20  // applied entries kept before a snapshot replaces them
	MaxMessagesPerTurn  = 10_240    // inputs processed in one turn of a drive
	MaxAppendEntries    = 64        // log entries in one append to an external store
	MaxAppendBytes      = 1 << 20   // data of these entries; a single entry may be larger
	MaxFetchBytes       = 8 << 20   // entries fetched from an external store at once
	MaxPublishRecords   = 1_024     // audit records published to an external store at once

	MinTTL = 100 * time.Millisecond
	MaxTTL = time.Hour
	// MinDirectTTL is the shortest TTL in direct mode. Every copy reads the store four times within the shortest TTL.
	MinDirectTTL = time.Second
	// MaxDirectTTL is the longest TTL of a service in direct mode. After a restart of the store, elections wait for the
	// longest such TTL in use.
	MaxDirectTTL = time.Minute
	// DirectJobTTL is the default TTL of a job in direct mode. It outlasts two minutes without the store, even if they begin
	// just before a renewal is due.
	DirectJobTTL = 200 * time.Second
	// MaxJobTTL is the longest TTL of a job in direct mode.
	MaxJobTTL = 10 * time.Minute
	// MaxDirectSessions is the number of processes that lead or campaign in direct mode from which a further one is refused a
	// session. Those with a TTL above [MaxDirectTTL] are counted separately.
	MaxDirectSessions = 100
	// MaxAllDirectSessions limits the sessions of all processes together in direct mode.
	MaxAllDirectSessions = 500
	// MaxKeepaliveWait is how long a replica keeps a keepalive for the next registrar.
	MaxKeepaliveWait = 110 * time.Millisecond
	// MaxPrepare is how long a successor may prepare before another is asked, unless it states a longer time in [LabelPrepareTimeout].
	MaxPrepare = 30 * time.Second
	// MaxPrepareTimeout is the longest time that a session may state.
	MaxPrepareTimeout = 30 * time.Minute
	// ColdStart is how long a vacant shard may wait for more candidates after the first has begun to campaign.
	ColdStart = 3 * time.Second
	// Probation is how long a new process gets shards from other processes only in steps, if it reports nothing.
	Probation = 10 * time.Second
	// SlowOpening is how long a shard may be led without being open before operators are told.
	SlowOpening = 10 * time.Second
	// MaxIdle is how long an idle scope is kept.
	MaxIdle = time.Hour
	// MaxGone is how long the cordon of a process is kept after its last session has ended.
	MaxGone = time.Hour
	// MaxStableFor is the longest time for which a placement may require a process to be responsive.
	MaxStableFor = 24 * time.Hour
	// MinJobPeriod is the shortest period of a recurring job.
	MinJobPeriod = time.Second

	DefaultTTL               = 2 * time.Second
	DefaultElectionTimeout   = 600 * time.Millisecond
	DefaultHeartbeatInterval = 100 * time.Millisecond
	DefaultMinHeartbeat      = 20 * time.Millisecond // how far short leases may shorten the interval
	DefaultMaxElectionWindow = 5 * time.Second
	DefaultFormationWindow   = 2 * time.Second
	DefaultRebalanceInterval = time.Second
	DefaultStableFor         = 30 * time.Second
	DefaultSnapshotEntries   = 10_000
	DefaultSessionsPerMember = 64     // live sessions of one member
	DefaultScopesPerMember   = 25_000 // existing scopes that one member has declared
)

// IsJobLease reports whether a TTL in direct mode is the long one of a job, for which other scopes never wait.
func IsJobLease(ttl time.Duration) bool { return ttl > MaxDirectTTL }

// KeepaliveInterval returns how often a member renews its session: TTL/5.
func KeepaliveInterval(ttl time.Duration) time.Duration { return ttl / 5 }

// NoteAfter returns how long a session must be silent before the registrar marks it unresponsive in the
// log: 0.4 TTL. The registrar repeats the note at the same interval.
func NoteAfter(ttl time.Duration) time.Duration { return ttl * 2 / 5 }

// HeardLease returns the minimum remaining lifetime of a session that is not marked unresponsive.
func HeardLease(ttl time.Duration) time.Duration { return ttl - NoteAfter(ttl) }
