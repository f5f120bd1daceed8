package swarm

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const ruleOneOwner rule = "no key has two owners, whatever counts the workers have"

// sampledKeys is enough to find a common key of any two shards that have one.
const sampledKeys = 500

func drawCounts(r *rand.Rand) mix {
	m := mix{ttl: 2 * time.Second, shardCount: 4, features: []feature{withPauses}}
	m.draw(r, []chance{{inDirectMode, 50, ""}, {withCuts, 50, ""}, {withKills, 50, ""}, {withOutages, 50, ""}, {withDistance, 70, ""}})
	return m
}

// An ownership is a shard between Gained and Lost.
type ownership struct {
	by           *proc
	shard, count int
	valid        func() bool
}

// recount is a set that an operator declares, and extends again and again. mu guards its fields.
type recount struct {
	*history
	owners []*ownership
}

// playCounts starts workers with the latest count, or an earlier one, beside those that run. Sometimes all of those lose their leases first.
func (w *world) playCounts(r *rand.Rand) {
	defer w.finish()
	set, count, started := &recount{history: w.history}, w.shardCount, 0
	start := func(after time.Duration, count int) {
		started++
		w.newProc(w.ctx, r, workerID, numbered(workerID, started)).start(after, func(p *proc) { set.work(p, count) })
	}
	w.declareByHand(r, count)
	start(0, count)
	start(0, count)
	w.repeat(storm, fork(r), w.registry.disturb, withOutages)
	w.repeat(storm, fork(r), w.disturbProcess, withKills, withPauses, withCuts)
	for w.now() < storm {
		time.Sleep(within(r, 4*time.Second, 8*time.Second))
		if r.IntN(2) == 0 {
			w.cutOffWorkers(r)
			time.Sleep(2 * w.ttl)
		}
		count += 1 + r.IntN(2)
		start(upTo(r, w.ttl), count-1-r.IntN(2))
		w.declareByHand(r, count)
		start(upTo(r, w.ttl/8), count)
	}
	time.Sleep(w.ttl) // until the last workers have started
	w.disturbing.Wait()
	for _, p := range w.live(func(p *proc) bool { return p.member == workerID }) {
		p.stop()
	}
	time.Sleep(w.recovery())
	start(0, count)
	time.Sleep(w.recovery())
	w.with(func() {
		if owned := len(slices.DeleteFunc(slices.Clone(set.owners), func(o *ownership) bool { return !o.valid() })); owned != count {
			w.breach(ruleLed, shardPrefix, "all other workers have stopped, and the last one owns %d of %d shards", owned, count)
		}
	})
}

// cutOffWorkers cuts every worker off for longer than its lease, in the background.
func (w *world) cutOffWorkers(r *rand.Rand) {
	for _, p := range w.live(func(p *proc) bool { return p.member == workerID && !p.paused.Load() }) {
		lasts := within(r, 2*w.ttl, 4*w.ttl)
		w.disturbing.Go(func() {
			defer w.disturbs(trouble{of: p}, "%s is cut off", p)()
			p.sever(true)
			time.Sleep(lasts)
			p.sever(false)
		})
	}
}

// declareByHand declares shards without their count.
func (w *world) declareByHand(r *rand.Rand, count int) {
	tool := w.newProc(w.ctx, r, operatorID, operatorID)
	defer tool.stop()
	c := tool.open()
	defer c.Close()
	request := &controlpb.DeclareScopesRequest{OnlyNew: true}
	for shard := range count {
		request.Scopes = append(request.Scopes, &controlpb.ScopeSpec{Id: shardScope(shard)})
	}
	w.command("declare "+strconv.Itoa(count)+" shards", func(ctx context.Context, id string) error {
		request.RequestId = id
		_, err := controlpb.NewLeadershipRegistryServiceClient(c).DeclareScopes(ctx, request)
		return err
	})
}

// work is the main function of a worker, which exits if it is refused. Once it has owned a shard, only a fault may cause that.
func (s *recount) work(p *proc, count int) {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	firstGained := forever
	set, err := shards.Open(p.ctx, c, workerID, count)
	if err == nil {
		err = set.RunAndDrain(p.ctx, time.Second, shards.Callbacks{
			Gained: func(ctx context.Context, shard int, _ client.Token) error {
				valid := func() bool { return !p.paused.Load() && !p.dead.Load() && client.Leading(ctx) == nil }
				s.with(func() { firstGained = min(firstGained, s.now()); s.gain(&ownership{p, shard, count, valid}) })
				return nil
			},
			Lost: func(_ context.Context, shard int, _ client.Token) {
				s.with(func() {
					s.owners = slices.DeleteFunc(s.owners, func(o *ownership) bool { return o.by == p && o.shard == shard })
				})
			},
		})
	}
	s.with(func() {
		s.note("%s with %d shards of %s exits: %v", p, count, shardPrefix, err)
		if err != nil && strings.Contains(err.Error(), " shards, not ") && firstGained != forever && s.calm(span{firstGained, s.now()}) {
			s.breach(ruleExits, p.name, "it was refused after it had owned shards: %v", err)
		}
	})
}

// gain records an ownership, and compares it with the others. mu is held.
func (s *recount) gain(o *ownership) {
	s.note("%s opens %s, one of %d", o.by, shardScope(o.shard), o.count)
	for n := range sampledKeys {
		key := strconv.Itoa(n)
		if shards.Of(key, o.count) != o.shard {
			continue
		}
		for _, other := range s.owners {
			if shards.Of(key, other.count) == other.shard && other.valid() && o.valid() {
				s.breach(ruleOneOwner, shardPrefix, "the key %s is in shard %d of %d at %s, and in shard %d of %d at %s", key, o.shard, o.count, o.by, other.shard, other.count, other.by)
			}
		}
	}
	s.owners = append(s.owners, o)
}
