package swarm

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// storm is the time in which faults, deployments and operators' commands begin.
	storm = 40 * time.Second
	// calmTail is how long the workload goes on after everything has had the time to recover.
	calmTail = 25 * time.Second
)

// worlds are the kinds of world in the swarm, each with its number of seeds with and without -short.
// Each has a requirement besides the common rules.
var worlds = []struct {
	name         string
	short, seeds uint64
	draw         func(*rand.Rand) mix
	play         func(*world, *rand.Rand)
}{
	// Services, jobs and shards run under overlapping faults, deployments and commands. Required: everything works again two
	// TTLs and six seconds after a fault.
	{"mixed", 9, 20, drawMix, (*world).playMixed},
	// The same, but only with shards, and always with slow calls, broken connections and paused owners.
	{"routing", 4, 10, drawRouting, (*world).playMixed},
	// Two processes make bursts of locks and jobs, and cancel them at any moment. Required: a cancelled call returns within 0.5
	// s and holds nothing. Attempts equal calls.
	{"calls", 5, 16, drawCalls, (*world).playMixed},
	// Each start of a job has a new machine. Containers die while they run or wait, and the clocks of the store and the hosts
	// step. Required: a start runs within 10 s once the dead run's lease is over.
	{"containers", 6, 12, drawContainers, (*world).playContainers},
	// 3, 10 and 30 copies start the same jobs together. Required: transactions are linear in copies.
	{"rush", 2, 4, drawRush, (*world).playRush},
	// Workers with 48 shards go through a cold start, deployments, outages, restarts and crash loops. Required: no worker is
	// flooded, and most shards return to their owners.
	{"fleet", 2, 8, drawFleet, (*world).playFleet},
	// Pods with two sets of shards get a release that hangs, fails or dies, and are rolled back. An operator acts beside a
	// coordinator. Required: only the calls for a bad pod's first step fail, it is tried ever more rarely, and both sets end up
	// spread.
	{"release", 3, 12, drawRelease, (*world).playRelease},
	// Healthy workers take up to a minute for every shard, or for one in eight. They are replaced, added and killed while others
	// load, and then their database is down. Required: no worker gets over twice its share, slow loads within that share finish, and failed shards
	// are tried again within five seconds.
	{"loading", 3, 12, drawLoading, (*world).playLoading},
	// Up to 24 workers route calls, beside unrelated leaders and standbys. In a random order, a third of the workers die, all
	// nodes are unreachable for 3 s, a node is lost, all workers start cold, and readers are greedy or stuck. Required: each
	// trigger causes bounded work, and only the unreachable cluster may cost a healthy lease.
	{"mesh", 2, 3, drawMesh, (*world).playMesh},
	// Operators transfer, drain, evict and retire, while functions fail or hang. A Kubernetes elector competes. Required:
	// deadlines hold to half a second, and leaders agree with the registrar's copy.
	{"operators", 4, 20, drawOperators, (*world).playOperators},
	// One machine after another fails, with TTLs of up to three minutes. Required: a leader outlasts the faults of other
	// machines.
	{"bystanders", 4, 10, drawBystanders, (*world).playBystanders},
	// During other faults, CAs and signing keys are replaced, a grant is removed, and the token issuer stops. Required: that
	// costs no lease, and revoked credentials stop working on open connections.
	{"trust", 2, 10, drawTrust, (*world).playTrust},
	// Jobs and locks with priorities wait behind runs, cordons, drains and dead waiters. Required: they run in the exact order.
	{"turns", 2, 6, drawTurns, (*world).playTurns},
	// Routes fill several batches, and streams stall or break between them. Required: every table is one that the registry had.
	{"batches", 1, 4, drawBatches, (*world).playBatches},
	// An issuer rotates its keys and fails, and nodes restart. Required: every node gives each token the documented answer.
	{"issuer", 1, 4, drawIssuer, (*world).playIssuer},
	// One-off commands fail, and a guard refuses late writes, or all writes. Required: only the last is reported.
	{"refusals", 2, 8, drawRefusals, (*world).playRefusals},
	// Processes hold several locks, run jobs, and lead services and shards, and all their functions may ignore a request to stop for
	// minutes. Required: successors wait, unless the user has set a limit, and status reports the wait.
	{"stubborn", 3, 12, drawStubborn, (*world).playStubborn},
	// An operator keeps extending a set, and workers with old and new counts start, pause and die. Required: no key has two owners,
	// and the latest count gets all shards once the other workers have stopped.
	{"counts", 3, 12, drawCounts, (*world).playCounts},
	// The nodes back the cluster up, while they fail during backups, the place fails, and an operator cordons them. Required: each
	// period gets a backup, or one trouble says why not. At the end all disks are lost, and no empty cluster may start.
	{"backups", 1, 8, drawBackups, (*world).playBackups},
}

// TestSwarm runs services, jobs and shards on a cluster or in direct mode, under faults, and judges what their users see.
// Each seed draws its own mix of features. docs/internals/swarm.md lists the rules, and explains how to replay a failure.
func TestSwarm(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the coordinator logs there
	for _, kind := range worlds {
		if os.Getenv("LEADERSHIP_CHAOS") != "" {
			kind.seeds *= 10
		} else if testing.Short() {
			kind.seeds = kind.short
		}
		t.Run(kind.name, func(t *testing.T) {
			forSeeds(t, kind.seeds, func(t *testing.T, seed uint64) {
				r := rand.New(rand.NewPCG(seed, 0))
				w := newWorld(t, kind.draw(r), r)
				if w.has(withTrust) { // before any goroutine reads these fields
					w.registry, w.began = newTrustBackend(w.registry.(*clusterBackend)), time.Now()
				}
				defer w.with(w.report)
				crashes := fork(r)
				w.ledger.underWay.Go(func() { w.ledger.keepRestartingGuard(w.ctx, crashes) })
				kind.play(w, r)
			})
		})
	}
}

func (w *world) report() {
	if testing.Verbose() {
		w.t.Logf("%v\n%s", w.mix, strings.Join(w.lines, "\n"))
	}
	for _, b := range w.breaches {
		w.t.Errorf("broken rule: %s\n%s\nmix: %v\n%s", b.rule, b.how, w.mix, w.leadingTo(b))
	}
}

// A world is one seed of the swarm.
type world struct {
	*history
	t        *testing.T
	registry backend
	ledger   *ledger
	shards   *shardedService // nil without that feature
	backups  *backupLog      // likewise

	ctx        context.Context // of all processes
	stop       context.CancelFunc
	running    sync.WaitGroup // all processes
	disturbing sync.WaitGroup // what the storm waits for
	closing    atomic.Bool    // timers start no more jobs
	procs      []*proc        // that have started and not exited; guarded by mu
}

// A backend is where the registry is: in a cluster or in a store.
type backend interface {
	// attach gives a process its way to the registry.
	attach(p *proc)
	// disturb causes one fault of the registry, and returns when it is over.
	disturb(r *rand.Rand, kind feature)
	// stayAway makes the registry unreachable for a time.
	stayAway(d time.Duration)
}

func newWorld(t *testing.T, m mix, r *rand.Rand) *world {
	w := &world{t: t, history: newHistory(m)}
	w.ctx, w.stop = context.WithCancel(t.Context())
	switch {
	case m.has(inDirectMode):
		w.registry = newStoreBackend(w)
	case m.has(withBackups):
		w.registry = newClusterBackend(w, w.backupOptions())
	default:
		w.registry = newClusterBackend(w, testcluster.Options{Latency: cmp.Or(m.latency, within(r, time.Millisecond, 5*time.Millisecond))})
	}
	w.ledger = newLedger(w.history)
	t.Cleanup(w.ledger.underWay.Wait)
	return w
}

func (w *world) playMixed(r *rand.Rand) {
	w.startServices(fork(r))
	w.startLockers(fork(r))
	w.startShards(fork(r))
	w.startJobs(fork(r))
	w.startFaults(fork(r))
	if w.has(withObserver) {
		w.startDaemon(r, upTo(r, storm/4), "observer", "observer", (*proc).observe)
	}
	time.Sleep(storm)
	w.disturbing.Wait()
	time.Sleep(w.recovery() + calmTail)
	w.closing.Store(true)
	time.Sleep(w.recovery())
	w.shards.judge()
	w.compareTables()
	w.finish()
	trail := w.readTrail(r)
	w.judgeTrail(trail)
	w.judgeQuestions(r, trail)
}

// finish stops all processes, and applies the rules that need the whole history.
func (w *world) finish() {
	w.with(func() { w.ended = w.now() })
	w.stop()
	w.awaitExits()
	w.with(func() { w.judgeLeaders(); w.judgeJobs() })
}

func (w *world) awaitExits() {
	exited := make(chan struct{})
	go func() { w.running.Wait(); close(exited) }()
	select {
	case <-exited:
	case <-time.After(time.Minute + longestWork):
		w.with(func() { w.breach(ruleExits, "", "%v have not exited", w.procs) })
	}
}

// readTrail returns the audit trail as an operator reads it.
func (w *world) readTrail(r *rand.Rand) (records []*controlpb.AuditRecord) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	p := w.newProc(ctx, r, operatorID, "auditor")
	c := p.open()
	if c == nil {
		w.t.Error("the audit trail cannot be read, because the registry does not open")
		return nil
	}
	defer c.Close()
	for after := new(uint64); after != nil; {
		page, err := controlpb.NewLeadershipRegistryServiceClient(c).ReadAudit(ctx, &controlpb.ReadAuditRequest{After: after, Limit: new(uint32(1000)), SkipMissing: true})
		if err != nil {
			w.t.Errorf("reading the audit trail: %v", err)
			return nil
		}
		records, after = append(records, page.GetRecords()...), page.NextAfter
	}
	return records
}

// live returns the processes that run now and match, by name.
func (w *world) live(match func(*proc) bool) (found []*proc) {
	w.with(func() {
		found = slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return p.ctx.Err() != nil || !match(p) })
	})
	slices.SortFunc(found, func(a, b *proc) int { return strings.Compare(a.name, b.name) })
	return found
}

// fork returns a generator for another goroutine.
func fork(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }

func within(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + upTo(r, most-least)
}

func numbered(name string, n int) string { return fmt.Sprint(name, "-", n) }

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func upTo(r *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(most) + 1))
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
