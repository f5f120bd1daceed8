package leadershiptest

import (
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

	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// storm is the time in which faults, deployments and operators' commands begin.
	storm = 40 * time.Second
	// calmTail is how long the workload goes on after everything has had the time to recover.
	calmTail = 25 * time.Second
)

// TestSwarm runs services, jobs and shards on a cluster or in direct mode, under faults, and judges what their users see.
// Each seed draws its own mix of features.
func TestSwarm(t *testing.T) {
	seeds := uint64(10)
	if os.Getenv("LEADERSHIP_CHAOS") != "" {
		seeds = 200
	}
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the coordinator logs there
	forSeeds(t, seeds, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := drawMix(r)
		w := newWorld(t, m, r)
		w.play(r)
		if testing.Verbose() {
			t.Logf("%v\n%s", m, strings.Join(w.lines, "\n"))
		}
		for _, b := range w.breaches {
			t.Errorf("broken rule: %s\n%s\nmix: %v\n%s", b.rule, b.how, m, w.leadingTo(b))
		}
	})
}

// A world is one seed of the swarm.
type world struct {
	*history
	t        *testing.T
	registry backend
	ledger   *ledger
	shards   *shardedService // nil without that feature

	ctx        context.Context // of all processes
	running    sync.WaitGroup  // all processes
	disturbing sync.WaitGroup  // what the storm waits for
	closing    atomic.Bool     // timers start no more jobs
	procs      []*proc         // that have started and not exited; guarded by mu
}

// A backend is where the registry is: in a cluster or in a store.
type backend interface {
	// attach gives a process its way to the registry.
	attach(p *proc)
	// disturb causes one fault of the registry, and returns when it is over.
	disturb(r *rand.Rand, kind feature)
}

func newWorld(t *testing.T, m mix, r *rand.Rand) *world {
	w := &world{t: t, history: newHistory(m)}
	if m.has(inDirectMode) {
		w.registry = newStoreBackend(w)
	} else {
		w.registry = newClusterBackend(w, fork(r))
	}
	w.ledger = newLedger(t, w.history)
	return w
}

func (w *world) play(r *rand.Rand) {
	ctx, stop := context.WithCancel(w.t.Context())
	w.ctx = ctx
	w.startServices(fork(r))
	w.startShards(fork(r))
	w.startJobs(fork(r))
	w.startFaults(fork(r))
	time.Sleep(storm)
	w.disturbing.Wait()
	time.Sleep(w.recovery() + calmTail)
	w.closing.Store(true)
	time.Sleep(w.recovery())
	w.with(func() { w.ended = w.now() })
	w.shards.judge()
	stop()
	w.awaitExits()
	w.judgeTrail(w.readTrail(fork(r)))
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
