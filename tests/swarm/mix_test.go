package swarm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
)

// A feature is something that a seed may draw.
type feature string

const (
	inDirectMode feature = "direct"

	withServices feature = "services" // teams whose replicas lead their own scopes and write to a guarded ledger
	withLocks    feature = "locks"    // services that take short locks, several at once
	withShards   feature = "shards"   // workers, and a caller that routes to them
	withPeriods  feature = "periods"  // a periodic job on several hosts
	withKeys     feature = "keys"     // a job with named keys on several hosts
	withQueue    feature = "queue"    // two clients that run short jobs one after another

	withObserver  feature = "observer"  // reads the event stream
	withUnruly    feature = "unruly"    // leaders' functions return, fail, stall and ignore their contexts
	withPrepare   feature = "prepare"   // successors prepare
	withDrains    feature = "drains"    // services stop with RunAndDrain
	withEvictions feature = "evictions" // operators end leaderships by force, and callbacks fail and hang

	withPool         feature = "pool"           // one of them runs many jobs at a time
	withBurst        feature = "burst"          // one of them runs dozens of jobs a second
	withPileUp       feature = "pile-up"        // many starts, each with its own key, wait behind a hung run
	withTwoSchedules feature = "two-schedules"  // share the periodic job's scope
	withOverruns     feature = "overruns"       // periodic runs take longer than their period
	withHangs        feature = "hangs"          // periodic runs ignore the request to stop
	withAttempts     feature = "attempts"       // are limited
	withNoWait       feature = "no-wait"        // some callers do not wait for another's run
	withTimeouts     feature = "timeouts"       // callers wait for a limited time
	withShortWaits   feature = "short-timeouts" // that time is less than the TTL
	withResident     feature = "resident"       // one host runs its jobs from a long-lived client
	withMeshRun      feature = "mesh-run"       // the other hosts use mesh run, and not the SDK
	withOncePer      feature = "once-per"       // mesh run derives the key; without it, the crontab does
	withDefaultTTL   feature = "default-ttl"    // jobs set no TTL

	withSlowCalls   feature = "slow-calls"    // some handlers outlast a handover
	withClosedLoop  feature = "closed-loop"   // the caller has at most one call to each shard
	withForwarding  feature = "forwarding"    // some calls go to any worker
	withRouters     feature = "routers"       // every worker follows the table from its start
	withResets      feature = "resets"        // some connections break after the handler has run
	withCoordinator feature = "coordinator"   // places the shards with Balance
	withBusyTime    feature = "busy-time"     // workers do not call AddLoad
	withCapacity    feature = "capacity"      // workers limit their shards
	withBroken      feature = "broken-worker" // cannot open any shard
	withOverload    feature = "overload"      // a worker with most of the shards reports its load late
	withColdStart   feature = "cold-start"    // the sharded service stops, and starts under new names without traffic

	withDeployments   feature = "deployments"   // replace processes in turn
	withOperator      feature = "operator"      // transfers, drains, cordons scopes and rebalances
	withCancellations feature = "cancellations" // locks and jobs give up at any moment
	withKills         feature = "kills"
	withStableNames   feature = "stable-names" // a killed process comes back under its name
	withPauses        feature = "pauses"
	withCuts          feature = "cuts"
	withDistance      feature = "distance"    // some processes have long round trips
	withSkew          feature = "skew"        // wall clocks differ a little
	withWrongDate     feature = "wrong-date"  // one host's date is a year ahead
	withStoreSteps    feature = "store-steps" // the store's clock is wrong for a while
	withHostSteps     feature = "host-steps"  // so are the clocks of hosts
	withPooler        feature = "pooler"      // the store sends no notifications

	withBlips         feature = "blips"          // the store or a node is away for a small part of a lease
	withQuickRestarts feature = "quick-restarts" // the store or a node restarts in that time
	withOutages       feature = "outages"        // the store or the registrar is away for longer
	withRestarts      feature = "restarts"       // the store or all nodes restart
	withLostWrites    feature = "lost-writes"    // the store fails over to a standby that is behind
	withEmptyStore    feature = "empty-store"    // the store comes back empty
)

var workloads = []feature{withServices, withShards, withPeriods, withKeys, withQueue}

// A chance says how often a feature is drawn. It is drawn only if the feature that it needs was.
type chance struct {
	feature
	percent int
	needs   feature
}

var odds = []chance{
	{withPool, 50, withQueue}, {withBurst, 50, withQueue}, {withPileUp, 10, withKeys},
	{withTwoSchedules, 50, withPeriods}, {withOverruns, 40, withPeriods}, {withHangs, 30, withPeriods},
	{withAttempts, 40, ""}, {withNoWait, 30, ""}, {withResident, 30, ""},
	{withMeshRun, 60, ""}, {withOncePer, 80, withMeshRun}, {withDefaultTTL, 40, withMeshRun},
	{withTimeouts, 40, ""}, {withShortWaits, 60, withTimeouts}, {withWrongDate, 20, withPeriods},
	{withCoordinator, 60, withShards}, {withBroken, 25, withShards}, {withOverload, 30, withCoordinator}, {withColdStart, 25, withShards},
	{withObserver, 40, ""}, {withUnruly, 40, withServices}, {withPrepare, 60, ""},
	{withSlowCalls, 60, withShards}, {withForwarding, 50, withShards}, {withResets, 50, withShards},
	{withDeployments, 40, ""}, {withOperator, 40, ""}, {withKills, 35, ""}, {withPauses, 30, ""}, {withCuts, 30, ""},
	{withDistance, 40, ""}, {withSkew, 50, ""}, {withPooler, 30, inDirectMode},
	{withBlips, 30, ""}, {withQuickRestarts, 25, ""}, {withOutages, 30, ""}, {withRestarts, 25, ""},
	{withLostWrites, 25, inDirectMode}, {withEmptyStore, 20, inDirectMode},
	{withCapacity, 40, withShards}, {withStableNames, 50, withKills}, {withDrains, 50, withServices}, {withLocks, 50, withServices},
}

// A mix is what a seed has drawn.
type mix struct {
	ttl        time.Duration
	features   []feature
	shardCount int
	latency    time.Duration // between the machines of a cluster; 0: up to 5 ms
	recovers   time.Duration // see recovery; 0: the default
}

func drawMix(r *rand.Rand) mix {
	m := mix{ttl: oneOf(r, 2*time.Second, 4*time.Second, 4*time.Second, 8*time.Second), shardCount: 12}
	if r.IntN(3) > 0 {
		m.features = append(m.features, inDirectMode)
	}
	// Some faults show only if nothing else uses the registry.
	first, others := oneOf(r, workloads...), oneOf(r, 0, 30, 60)
	for _, f := range workloads {
		if r.IntN(100) < others || f == first {
			m.features = append(m.features, f)
		}
	}
	m.draw(r, odds)
	if m.has(withDefaultTTL) {
		m.ttl = meshrun.DefaultTTL // all copies must have the same TTL
	}
	if m.has(withLostWrites) || m.has(withEmptyStore) {
		m = m.drop(withWrongDate) // after a loss, fencing tokens rise only if the wall clocks agree
	}
	return m
}

// drawRouting draws a sharded service whose owners keep changing during calls.
func drawRouting(r *rand.Rand) mix {
	m := mix{ttl: 2 * time.Second, shardCount: 12, features: []feature{withShards, withSlowCalls, withResets, withPauses, withCuts}}
	m.draw(r, []chance{
		{inDirectMode, 70, ""}, {withForwarding, 60, ""}, {withPrepare, 50, ""}, {withBroken, 40, ""}, {withCapacity, 30, ""},
		{withKills, 50, ""}, {withDeployments, 50, ""}, {withOperator, 60, ""}, {withDistance, 50, ""}, {withPooler, 50, inDirectMode},
	})
	return m
}

func (m *mix) draw(r *rand.Rand, odds []chance) {
	for _, o := range odds {
		if r.IntN(100) < o.percent && (o.needs == "" || m.has(o.needs)) {
			m.features = append(m.features, o.feature)
		}
	}
}

func (m mix) String() string { return fmt.Sprint("TTL ", m.ttl, " ", m.features) }

func (m mix) has(all ...feature) bool {
	return !slices.ContainsFunc(all, func(f feature) bool { return !slices.Contains(m.features, f) })
}

func (m mix) drop(f feature) mix {
	m.features = slices.DeleteFunc(slices.Clone(m.features), func(other feature) bool { return other == f })
	return m
}

// recovery is how long after a fault everything must work again.
func (m mix) recovery() time.Duration { return cmp.Or(m.recovers, 2*m.ttl+6*time.Second) }
