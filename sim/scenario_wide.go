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
	"github.com/omnirelay/leadership/core/registry"
)

// drawnScenario is the default, so that nobody needs to know which scenario finds what.
func drawnScenario() Scenario {
	s := baseline("default", "another of these for each seed; half of them are everything, in a wider world: leases, distances, names and limits differ, too")
	s.drawn = true
	return s
}

// draw returns the scenario that a seed plays by default.
func draw(seed uint64, log Log, length Duration) Scenario {
	rng := rand.New(rand.NewPCG(seed, 0xd4a3))
	s := everything()
	wide := rng.IntN(2) == 0
	if !wide {
		all := slices.DeleteFunc(Scenarios(), func(s Scenario) bool { return s.drawn || s.On(log) != nil })
		s = all[rng.IntN(len(all))]
	}
	s = s.forSeed(seed, log)
	if wide {
		s.widen(log, rng)
	}
	if length > 0 {
		s.Duration, s.Quiet = length, min(s.Quiet, length/2)
	}
	return s
}

// widen varies what is the same in all named scenarios: the distance between machines, the
// leases of members, the names of scopes and members, and limits that can be reached.
func (s *Scenario) widen(log Log, rng *rand.Rand) {
	s.Far = []Duration{0, 0, Duration(20 * ms), Duration(200 * ms)}[rng.IntN(4)]
	s.ElectionTimeout = max(Duration([]time.Duration{300 * ms, core.DefaultElectionTimeout, sec}[rng.IntN(3)]), 6*s.Far)
	if rng.IntN(2) == 0 { // as over connections, which do not lose or delay messages
		s.Network.Loss, s.Network.Late = 0, 0
	}
	least, most := core.MinTTL, []time.Duration{2 * sec, 10 * sec, 3 * time.Minute}[rng.IntN(3)]
	if s.Network.Loss+s.Network.Late > 0 {
		least = sec // so that a lease outlasts some lost keepalives
	}
	s.TTL = Duration(2 * sec)
	s.TTLs = nil
	for range s.Members {
		s.TTLs = append(s.TTLs, Duration(between(max(least, 2*s.roundTrip()), most, rng)))
	}
	s.AlikeNames = rng.IntN(2) == 0
	s.ViewBytes = []int{1, 350, 2_000, 0}[rng.IntN(4)]
	if log != LogCAS && rng.IntN(2) == 0 {
		s.Limits = registry.Limits{Sessions: s.Members + rng.IntN(2), Scopes: s.Scopes + 1, Replies: 20 + rng.IntN(60), History: 10 + rng.IntN(60), Elections: 1 + rng.IntN(s.Scopes)}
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
