package swarm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The defects of a bad release.
const (
	gainedHangs  feature = "gained-hangs"
	gainedFails  feature = "gained-fails"
	gainedDies   feature = "gained-dies"
	prepareHangs feature = "prepare-hangs"
	prepareFails feature = "prepare-fails"
	prepareDies  feature = "prepare-dies"
	diesSoon     feature = "dies-soon" // five seconds after each start
)

const (
	firstStep = 2
	// badFor is how long a bad release runs. With pauses from 4 s on, its second half has room for two tries.
	badFor = 70 * time.Second
	// minReady is the least minReadySeconds that the manual allows.
	minReady = 15 * time.Second
	// lostInFlight takes the place of a pod's name for the calls that [release.diedDuring] excuses.
	lostInFlight = "(lost in flight)"
)

var (
	defects     = []feature{gainedHangs, gainedHangs, gainedFails, gainedDies, prepareHangs, prepareFails, prepareDies, diesSoon}
	releaseSets = map[string]int{workerID: 32, "search": 12}
)

// A release is a service with two sets of shards. Some of its pods are replaced by a bad release, and then rolled back. Its rules
// look only at the answers to calls, and at how often the bad pods are tried.
type release struct {
	w      *world
	r      *rand.Rand
	pods   []*pod
	caller *proc
	sets   map[string]*shards.Set // of the caller

	// Guarded by the history's mu.
	starts        int
	tried         map[string]bool // the shards that bad pods were given, with the fence of the last healthy leader
	calls, failed int
	uncontained   span    // from when over a third of the pods hang, until they are rolled back
	firstLives    []*proc // of the pods that die soon; nothing tells them from healthy processes until they die
}

// A pod restarts its process until it is stopped.
type pod struct {
	name   string
	stop   context.CancelFunc
	exited chan struct{}
}

func drawRelease(r *rand.Rand) mix {
	m := mix{ttl: core.DefaultTTL, shardCount: releaseSets[workerID], features: []feature{oneOf(r, defects...)}}
	prepares := 50
	if m.has(prepareHangs) || m.has(prepareFails) || m.has(prepareDies) {
		prepares = 100
	}
	m.draw(r, []chance{{withPrepare, prepares, ""}, {inDirectMode, 40, ""}, {withCoordinator, 50, ""}, {withOperator, 50, ""}, {withStableNames, 50, ""}})
	return m
}

func (w *world) playRelease(r *rand.Rand) {
	defer w.finish()
	s := &release{w: w, r: r, caller: w.newProc(w.ctx, r, operatorID, "caller"), sets: map[string]*shards.Set{}, tried: map[string]bool{}}
	s.uncontained = span{forever, forever}
	c := s.caller.open()
	defer c.Close()
	for name, count := range releaseSets {
		s.sets[name] = must(shards.Open(w.ctx, c, name, count))
	}
	defer w.compareSummaries(c)()
	if w.has(withCoordinator) {
		w.startDaemon(r, 0, coordinatorID, coordinatorID, (&shardedService{w: w}).coordinate)
	}
	for n := range fleetSize {
		s.pods = append(s.pods, s.startPod(numbered("web", n), ""))
		time.Sleep(upTo(r, 4*time.Second))
	}
	s.awaitSpread(settles, 0)

	bad, transfers := 1+r.IntN(2), 0
	s.whileCalling(bad*firstStep, func() {
		s.replace(bad, "-bad", w.features[0])
		time.Sleep(badFor / 2)
		w.with(func() { clear(s.tried) })
		end := time.After(badFor / 2)
		if w.has(withOperator) {
			transfers = s.operate(c, bad)
		}
		<-end
		w.with(func() { w.judgeTries(len(s.tried), bad) })
		s.replace(bad, "-back", "")
		w.with(func() { s.uncontained.to = w.now() })
	})
	w.with(func() { w.note("calls: %d of %d have failed during the release and its rollback", s.failed, s.calls) })
	s.awaitSpread(2*badFor+settles, transfers) // a pod that keeps its name may inherit a pause
}

// replace rolls out the first n pods, as a StatefulSet does or else with a surge.
func (s *release) replace(n int, suffix string, defect feature) {
	for i, old := range s.pods[:n] {
		s.w.with(func() { s.w.note("! %s is replaced (%s)", old.name, suffix) })
		if !s.w.has(withStableNames) {
			s.pods[i] = s.startPod(old.name+suffix, defect)
			time.Sleep(upTo(s.r, 3*time.Second))
		}
		old.stop()
		if <-old.exited; s.w.has(withStableNames) {
			s.pods[i] = s.startPod(old.name, defect)
		}
	}
}

func (s *release) startPod(name string, defect feature) *pod {
	w, r := s.w, fork(s.r)
	ctx, stop := context.WithCancel(w.ctx)
	started := &pod{name, stop, make(chan struct{})}
	w.running.Go(func() {
		defer close(started.exited)
		for first := true; ctx.Err() == nil; pause(ctx, upTo(r, 2*w.ttl)) {
			var machine string
			w.with(func() { s.starts++; machine = numbered(name, s.starts) })
			p := w.newProc(ctx, r, workerID, machine)
			p.knownAs = name
			if first && defect == diesSoon {
				w.with(func() { s.firstLives = append(s.firstLives, p) })
			}
			first = false
			p.start(0, func(p *proc) { s.work(p, defect) })
			if <-p.ctx.Done(); !p.dead.Load() {
				<-p.exited
			}
		}
	})
	return started
}

// work is the main function of a pod's process.
func (s *release) work(p *proc, defect feature) {
	load := func(ctx context.Context, t client.Token, hangs, fails, dies feature) error {
		if defect == hangs || defect == fails || defect == dies || defect == diesSoon {
			s.w.with(func() { s.countTry(p, t, defect) })
		}
		switch pause(ctx, upTo(p.choices(t.Fence), time.Second/2)); defect {
		case hangs:
			<-ctx.Done()
		case fails:
			return errWork
		case dies:
			p.kill()
		}
		return ctx.Err()
	}
	prepare := func(ctx context.Context, t client.Token) error {
		return load(ctx, t, prepareHangs, prepareFails, prepareDies)
	}
	gained := func(ctx context.Context, _ int, t client.Token) error {
		if err := prepare(ctx, t); err != nil { // a shard may come unprepared
			return err
		}
		return load(ctx, t, gainedHangs, gainedFails, gainedDies)
	}
	if defect == diesSoon {
		defer time.AfterFunc(5*time.Second, p.kill).Stop()
	}
	o, mux := p.options(), http.NewServeMux()
	if p.prepares {
		o.Prepare = prepare
	}
	var c *client.Client
	if !p.insist("opening the registry", func() (err error) { c, err = p.connect(o); return err }) {
		return
	}
	defer c.Close()
	p.server.Store(mux)
	var sets sync.WaitGroup
	for name, count := range releaseSets {
		sets.Go(func() {
			var set *shards.Set
			if !p.insist("shards.Open", func() (err error) { set, err = shards.Open(p.ctx, c, name, count); return err }) {
				return
			}
			mux.Handle("/"+name, set.Handler(keyOf, web{p}, http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
				set.AddLoad(keyOf(r), 100)
				answer.Header().Set("Server", p.knownAs)
			})))
			if name == workerID {
				mux.Handle("/load", set.LoadHandler())
			}
			// A process that dies forgets its failure, and is ready while its restart is paused.
			if slices.Contains([]feature{gainedHangs, gainedFails, prepareHangs, prepareFails}, defect) {
				sets.Go(func() { s.probe(p, name, set.ReadyHandler()) })
			}
			p.campaigns(nil, func() error { return set.RunAndDrain(p.ctx, 20*time.Second, shards.Callbacks{Gained: gained}) })
		})
	}
	sets.Wait()
}

// probe calls the readiness probe of a process that can open no shard, as a kubelet would.
func (s *release) probe(p *proc, set string, ready http.Handler) {
	for since := s.w.now(); p.ctx.Err() == nil; pause(p.ctx, 2*time.Second) {
		answer := httptest.NewRecorder()
		if ready.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil)); answer.Code != http.StatusOK {
			since = s.w.now()
		}
		s.w.with(func() { s.w.judgeReadiness(set, p.name, s.w.now()-since) })
	}
}

// countTry records that a bad pod loads a shard. A Prepare that fails or hangs does not count: it pauses nobody, because the leader
// that t names keeps serving. mu is held.
func (s *release) countTry(p *proc, t client.Token, defect feature) {
	s.w.note("%s is tried with %s", p, t.Scope)
	harmless := (defect == prepareFails || defect == prepareHangs) && t.Address != p.options().Address
	if !harmless {
		s.tried[fmt.Sprint(t.Scope, t.Fence)] = true
	}
}

// operate rebalances, transfers a shard, and drains a healthy pod for a while. It returns the number of transfers.
func (s *release) operate(c *client.Client, bad int) int {
	healthy := s.pods[bad]
	registry, placement := controlpb.NewLeadershipRegistryServiceClient(c), controlpb.NewLeadershipPlacementServiceClient(c)
	s.w.command("rebalance", func(ctx context.Context, id string) error {
		_, err := registry.Rebalance(ctx, &controlpb.RebalanceRequest{RequestId: id})
		return err
	})
	scope := shardScope(s.r.IntN(s.w.shardCount))
	s.w.command("transfer "+scope, func(ctx context.Context, id string) error {
		_, err := registry.Transfer(ctx, &controlpb.TransferRequest{RequestId: id, Scope: scope})
		return err
	})
	if hangs := s.w.has(gainedHangs) || s.w.has(prepareHangs); hangs && bad > thirdOf(fleetSize-1) {
		s.w.with(func() { s.uncontained.from = s.w.now() }) // the drain leaves too few pods to skip the bad ones
	}
	s.w.command("drain "+healthy.name, func(ctx context.Context, id string) error {
		_, err := placement.CordonProcess(ctx, &controlpb.CordonProcessRequest{RequestId: id, MemberId: workerID, Process: healthy.name, Drain: true})
		return err
	})
	time.Sleep(upTo(s.r, 10*time.Second))
	s.w.command("uncordon "+healthy.name, func(ctx context.Context, id string) error {
		_, err := placement.UncordonProcess(ctx, &controlpb.UncordonProcessRequest{RequestId: id, MemberId: workerID, Process: healthy.name})
		return err
	})
	return 1
}

// thirdOf returns a third of n, rounded up.
func thirdOf(n int) int { return (n + 2) / 3 }

// A lastAttempt records where and when one call was last sent.
type lastAttempt struct {
	web
	to string
	at time.Duration
}

func (a *lastAttempt) RoundTrip(r *http.Request) (*http.Response, error) {
	a.to, a.at = r.URL.Hostname(), a.from.w.now()
	return a.web.RoundTrip(r)
}

// diedDuring reports whether one of firstLives died within the round trip of an attempt to call it. Such a process earns shards
// until it dies, and the router must not repeat a call that may have taken effect.
func (s *release) diedDuring(a *lastAttempt) (died bool) {
	s.w.with(func() {
		died = slices.ContainsFunc(s.firstLives, func(p *proc) bool {
			return p.name == a.to && p.dead.Load() && a.at <= p.diedAt && p.diedAt <= a.at+s.caller.roundTrip
		})
	})
	return died
}

// callAll calls each shard of a set once, and counts the answers by pod. The empty name counts the calls that failed,
// apart from those under lostInFlight.
func (s *release) callAll(name string) map[string]int {
	set, answers, called := s.sets[name], map[string]int{}, map[int]bool{}
	ctx, cancel := context.WithTimeout(s.w.ctx, core.DefaultMaxElectionWindow)
	defer cancel()
	var calls sync.WaitGroup
	for key := 0; len(called) < releaseSets[name]; key++ {
		if shard := set.Of(fmt.Sprint(key)); !called[shard] {
			called[shard] = true
			calls.Go(func() {
				var by string
				last := &lastAttempt{web: web{s.caller}}
				transport := set.Transport(keyOf, last)
				if a, err := transport.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://owner/%s?key=%d", name, key), nil))); err == nil {
					by = a.Header.Get("Server")
					a.Body.Close()
				} else if errors.Is(err, route.ErrReplaced) && s.diedDuring(last) {
					by = lostInFlight
				}
				s.w.with(func() { answers[by]++ })
			})
		}
	}
	calls.Wait()
	return answers
}

// whileCalling calls every shard each second while f runs. In each round, mayFail calls for each set may go unanswered.
func (s *release) whileCalling(mayFail int, f func()) {
	ctx, stop := context.WithCancel(s.w.ctx)
	var rounds sync.WaitGroup
	for name, count := range releaseSets {
		rounds.Go(func() {
			for ; ctx.Err() == nil; pause(ctx, time.Second) {
				rounds.Go(func() {
					from := s.w.now()
					answers := s.callAll(name)
					s.w.with(func() {
						s.calls, s.failed = s.calls+count, s.failed+answers[""]+answers[lostInFlight]
						s.w.judgeAnswers(name, answers[""], mayFail+s.stranded(name, span{from, s.w.now()}))
					})
				})
			}
		})
	}
	f()
	stop()
	rounds.Wait()
}

// stranded returns how many shards of a set may hang beyond the first steps during a round of calls. While over a third of the pods
// hang, the transferred shard can go to one of them, and only OpenTimeout would take it back. The drain itself must wait. mu is held.
func (s *release) stranded(set string, round span) int {
	if set == workerID && s.uncontained.meets(round) {
		return 1
	}
	return 0
}

// awaitSpread waits until every pod answers for its share of each set. Each operator's transfer may hold a shard in its place.
func (s *release) awaitSpread(limit time.Duration, transfers int) {
	end := s.w.now() + limit
	for _, name := range slices.Sorted(maps.Keys(releaseSets)) {
		least := releaseSets[name] / fleetSize
		if name == workerID && s.w.has(withCoordinator) {
			least = least*3/4 - transfers
		}
		for ; ; time.Sleep(time.Second) {
			answers := s.callAll(name)
			s.w.with(func() { s.w.judgeAnswers(name, answers[""], 0) })
			if !slices.ContainsFunc(s.pods, func(p *pod) bool { return answers[p.name] < least }) {
				break
			}
			if s.w.now() > end {
				s.w.with(func() { s.w.breach(ruleSpread, name, "after %v, the pods answer for %v shards", limit, answers) })
				return
			}
		}
	}
}

// judgeAnswers checks one round of calls. mu is held.
func (h *history) judgeAnswers(set string, failed, mayFail int) {
	if failed > mayFail {
		h.breach(ruleContained, set, "the calls for %d shards have failed, and %d may", failed, mayFail)
	}
}

// judgeReadiness checks for how long a bad pod has been ready. After minReady, its rollout would replace the next pod. mu is held.
func (h *history) judgeReadiness(set, pod string, readyFor time.Duration) {
	if readyFor >= minReady {
		h.breach(ruleContained, set, "%s opens no shard, but has been ready for %v", pod, readyFor)
	}
}

// judgeTries checks how many shards the bad pods were given in the second half of their time. mu is held.
func (h *history) judgeTries(tried, pods int) {
	if most := pods * 2 * firstStep * len(releaseSets); tried > most {
		h.breach(ruleRarely, "tried", "%d bad pods were given %d shards in %v, and may be given %d", pods, tried, badFor/2, most)
	}
}
