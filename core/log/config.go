package log

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Config of a replica. The zero value of a duration means its default.
type Config struct {
	// ID is this replica, Voters are all of them. Voters must be the same on each.
	ID     core.NodeID
	Voters []core.NodeID
	// Name is this replica's name in the audit trail; default: node-ID.
	Name string
	// VoterNames are the voters' names in messages to people; default: node-ID.
	VoterNames map[core.NodeID]string
	// ClusterID is written into the registry by its first registrar.
	ClusterID string
	// CountFromOne makes a new cluster issue the fencing tokens 1, 2, 3 and so on, for tests and demonstrations. Otherwise it
	// starts from the wall clock, above the tokens of any cluster that it replaces. Existing clusters and direct mode ignore it.
	CountFromOne bool
	// BootstrapHold, unless it is empty, says why this replica must not agree to bootstrap a cluster. A bootstrap needs every
	// voter. The hold has no effect on a log that exists, and [Input.BootstrapHold] changes it.
	BootstrapHold string
	// Join says that this replica starts empty and is added to a log that others keep;
	// Voters are ignored then. It counts only while its own log is empty.
	Join bool
	// Addresses are where this replica's node listens, announced to the others; empty: not
	// announced.
	Addresses NodeAddresses
	// Store says that the log is in an external store, not with the replicas.
	Store bool
	// DirectTTL selects direct mode if it is not 0, and is the TTL of this replica's member. The replica then shares only
	// the store with others, and has no disk. It needs Store, the ClusterID [store.DirectCluster], and a random ID as its
	// only voter.
	DirectTTL time.Duration
	// BootID is the same for replicas in direct mode only if they read the same clock, as the processes of one host do
	// until it restarts. It has at most 16 letters and digits, and may be empty.
	BootID string
	// Planner adds commands to the entries of a replica in direct mode. It may be nil.
	Planner Planner
	// Observer keeps a replica in direct mode from raising an outdated registry. It then reads that registry, and writes nothing.
	Observer bool
	// Seed is the source of this replica's randomness: when it campaigns, the ids it mints.
	// Two replicas, or two lives of one, must not share a seed.
	Seed uint64
	// Epsilon bounds the rate error of every clock of the cluster, in parts per thousand.
	Epsilon core.Epsilon
	// ElectionTimeout is the longest that a follower waits for the registrar; see ElectionTimer.
	// At least three HeartbeatIntervals, or one lost message deposes a registrar.
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	// MinHeartbeatInterval is how far Raft may shorten HeartbeatInterval for short leases; see [Config.HeartbeatFor].
	// By default it does not.
	MinHeartbeatInterval time.Duration
	// MaxElectionWindow is the longest a request waits for a registrar.
	MaxElectionWindow time.Duration
	// FormationMembers is how many members must stand before the first elections,
	// FormationWindow how long the first of them waits for the others.
	FormationMembers int
	FormationWindow  time.Duration
	// RebalanceInterval is the pause between two rounds of rebalancing, each of some
	// scopes; negative: never.
	RebalanceInterval time.Duration
	// CollectInterval is how often the registrar looks for scopes that have been idle for too long; default: a minute.
	CollectInterval time.Duration
	// SnapshotEntries is the most entries that are applied between two snapshots; one is
	// taken earlier when they hold MaxLogBytes or produce MaxReplayRecords.
	SnapshotEntries uint64
	// ViewBytes is the approximate size limit of one view, the message that tells a member
	// what it leads; 0: MaxViewBytes.
	ViewBytes int
	// Limits are the registry's, the same on every replica. Never lower them over an
	// external store: operators' commands apply its log, too, with the default limits.
	Limits registry.Limits
	// MaxVersion is the newest protocol version that this replica supports; 0:
	// ProtocolVersion.
	MaxVersion uint32
}

// NodeAddresses are where a node listens, each host:port; empty: unknown.
type NodeAddresses struct{ Peer, HTTP, GRPC string }

// EnsureDefaults fills in every field that was left at zero.
func (c *Config) EnsureDefaults() {
	core.DefaultTo(&c.ElectionTimeout, core.DefaultElectionTimeout)
	core.DefaultTo(&c.HeartbeatInterval, core.DefaultHeartbeatInterval)
	core.DefaultTo(&c.MaxElectionWindow, core.DefaultMaxElectionWindow)
	core.DefaultTo(&c.FormationWindow, core.DefaultFormationWindow)
	core.DefaultTo(&c.RebalanceInterval, core.DefaultRebalanceInterval)
	core.DefaultTo(&c.CollectInterval, time.Minute)
	core.DefaultTo(&c.SnapshotEntries, core.DefaultSnapshotEntries)
	core.DefaultTo(&c.ViewBytes, core.MaxViewBytes)
	core.DefaultTo(&c.MaxVersion, registry.ProtocolVersion)
	core.DefaultTo(&c.Epsilon, core.DefaultEpsilon)
	core.DefaultTo(&c.Name, fmt.Sprintf("node-%d", c.ID))
}

// RaiseWait is how long the nodes of earlier releases must be silent before an outdated registry is raised. It outlasts their
// elections, even if they are short of CPU time or have to reconnect first.
func (c *Config) RaiseWait() time.Duration { return 3*c.ElectionTimeout + 2*time.Second }

func (c *Config) VoterName(id core.NodeID) string {
	if name := c.VoterNames[id]; name != "" {
		return name
	}
	return fmt.Sprintf("node-%d", id)
}

// Validate reports every problem of a configuration with its defaults filled in.
func (c *Config) Validate() error {
	var problems []error
	check := func(ok bool, field, format string, args ...any) {
		if !ok {
			problems = append(problems, core.Invalid(field, format, args...))
		}
	}
	check(c.ID != 0, "id", "must not be 0")
	check(c.Join || slices.Contains(c.Voters, c.ID), "voters", "replica %d is not among the voters %v", c.ID, c.Voters)
	check(len(c.Voters) <= core.MaxReplicas, "voters", "%d replicas; at most %d are allowed", len(c.Voters), core.MaxReplicas)
	sorted := slices.Sorted(slices.Values(c.Voters))
	check(len(slices.Compact(sorted)) == len(c.Voters), "voters", "%v names a replica twice", c.Voters)
	check(!c.Join || !c.Store, "join", "nodes cannot join a registry in an external store; list every node under peers")
	if c.DirectTTL != 0 || c.ClusterID == store.DirectCluster {
		check(c.Store && c.ClusterID == store.DirectCluster, "clusterId", "direct mode needs a store and the id %q", store.DirectCluster)
		check(c.DirectTTL >= core.MinDirectTTL && c.DirectTTL <= core.MaxDirectTTL, "ttl", "%v; want %v to %v in direct mode",
			c.DirectTTL, core.MinDirectTTL, core.MaxDirectTTL)
	}
	check(c.ClusterID != "", "clusterId", "empty")
	check(len(c.Name) <= core.MaxRequestID/2, "name", "%d bytes; at most %d are allowed", len(c.Name), core.MaxRequestID/2)
	check(c.HeartbeatInterval > 0, "heartbeatInterval", "%v; want a positive duration", c.HeartbeatInterval)
	check(c.MinHeartbeatInterval >= 0, "minHeartbeatInterval", "%v; want a positive duration", c.MinHeartbeatInterval)
	check(c.ElectionTimeout >= 3*c.HeartbeatInterval, "electionTimeout", "%v; want at least three heartbeat intervals of %v", c.ElectionTimeout, c.HeartbeatInterval)
	check(c.MaxElectionWindow > c.ElectionTimeout, "maxElectionWindow", "%v; want more than the election timeout of %v", c.MaxElectionWindow, c.ElectionTimeout)
	check(c.Epsilon > 0 && c.Epsilon < 500, "epsilon", "%d parts per thousand; want 1 to 499", c.Epsilon)
	check(c.FormationMembers >= 0 && c.FormationMembers <= core.MaxSessions, "formationMembers", "%d; want 0 to %d", c.FormationMembers, core.MaxSessions)
	return errors.Join(problems...)
}

// Usable clears addresses that nobody could connect to, such as one with port 0.
func (a NodeAddresses) Usable() NodeAddresses {
	for _, address := range []*string{&a.Peer, &a.HTTP, &a.GRPC} {
		if registry.CheckAddress("", *address) != nil {
			*address = ""
		}
	}
	return a
}
