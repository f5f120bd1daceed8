package sim

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// varyDistances varies the distance between machines, and the leases of members.
func (s *Scenario) varyDistances(rng *rand.Rand) {
	s.Far = []Duration{0, 0, Duration(20 * ms), Duration(200 * ms)}[rng.IntN(4)]
	s.ElectionTimeout = max(Duration([]time.Duration{300 * ms, core.DefaultElectionTimeout, sec}[rng.IntN(3)]), 6*s.Far)
	least, most := core.MinTTL, []time.Duration{2 * sec, 10 * sec, 3 * time.Minute}[rng.IntN(3)]
	if s.Network.Loss+s.Network.Late > 0 {
		least = sec // so that a lease outlasts some lost keepalives
	}
	s.TTL = Duration(2 * sec)
	s.TTLs = nil
	for range s.Members {
		s.TTLs = append(s.TTLs, Duration(between(max(least, 2*s.roundTrip()), most, rng)))
	}
}

// between draws a duration such that each order of magnitude is equally likely.
func between(least, most time.Duration, rng *rand.Rand) time.Duration {
	if most <= least {
		return least
	}
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), rng.Float64())).Round(ms)
}

func (s *Scenario) ttlOf(member int) time.Duration {
	if len(s.TTLs) == 0 {
		return s.TTL.D()
	}
	return s.TTLs[member%len(s.TTLs)].D()
}

func (s *Scenario) longestTTL() time.Duration { return slices.Max(append(s.TTLs, s.TTL)).D() }

// roundTrip bounds how long a keepalive and its acknowledgement take when nothing is wrong:
// at most ten one-way delays, since the check of the quorum that is under way must end first,
// and at some of the replicas a write.
func (s *Scenario) roundTrip() time.Duration {
	return 10*(s.Network.DelayMax+s.Far.D()) + 4*(s.SyncMax.D()+ms)
}

func (s *Scenario) electionTimeout() time.Duration {
	if s.ElectionTimeout == 0 {
		return core.DefaultElectionTimeout
	}
	return s.ElectionTimeout.D()
}

// electionWindow is core's default, extended for a longer election timeout (two elections)
// and for distant machines.
func (s *Scenario) electionWindow() time.Duration {
	return core.DefaultMaxElectionWindow + 2*max(0, s.electionTimeout()-core.DefaultElectionTimeout) + 20*s.Far.D()
}

// unledFor is how long a scope may have no leader while it waits for a member with a lease:
// for the end of the lease, or for the member to learn of its election. It is the election
// window, extended if the lease, measured by the slowest clock, is longer than the default.
func (s *Scenario) unledFor(ttl time.Duration) time.Duration {
	slow := func(ttl time.Duration) time.Duration { return s.Epsilon.Stretch(s.Epsilon.Stretch(ttl)) }
	return s.electionWindow() + max(0, slow(ttl)-slow(core.DefaultTTL))
}

// alikeScopes differ only by case, or by a dot or a dash, or one is a prefix of another.
var alikeScopes = []string{
	core.GlobalControl, "shard/a/1", "shard/a/10", "shard/A/1", "a", "shard/a.b/1", "Global-Control", "shard/a-b/1", "a/b", "A", "shard/a_b/1", "shard/ab/1",
	"global-control/1", "shard/a/1.", "a/b/c", "shard/a/-1", "Shard/a/1", "a.b", "shard/1/a", "a-b", "shards/a/1", "global-control.", "shard/a/01", "a/B",
}

var alikeMembers = []string{"a", "A", "a.", "a-b", "a.b", "a_b", "ab", "aB", "a-", "b"}

func (s *Scenario) memberName(i int) string {
	if i >= s.Members-s.Twins {
		i = 0
	}
	if s.AlikeNames && i < len(alikeMembers) {
		return alikeMembers[i]
	}
	return "m" + strconv.Itoa(i+1)
}

// standsOnlyFor draws the selectors that a member stands for instead of all scopes or all
// shards; nil: none.
func (s *Scenario) standsOnlyFor(rng *rand.Rand) (only []*logpb.Selector) {
	if rng.IntN(2) == 0 {
		return nil
	}
	for range 1 + rng.IntN(2*s.Scopes) {
		id := s.scopeName(rng.IntN(s.Scopes))
		sel := &logpb.Selector{Id: id}
		if parts := strings.Split(id, "/"); parts[0] == core.KindShard && rng.IntN(3) == 0 {
			sel = &logpb.Selector{Namespace: parts[1]}
		}
		if !slices.ContainsFunc(only, func(o *logpb.Selector) bool { return proto.Equal(o, sel) }) {
			only = append(only, sel)
		}
	}
	return only
}
