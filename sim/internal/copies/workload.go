package copies

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// crowdSize is the number of copies that direct mode promises to support.
const crowdSize = 50

func shardName(i int) string { return fmt.Sprintf("shard/orders/%d", i) }

func allShards() *logpb.Selector { return &logpb.Selector{Kind: core.KindShard} }

func (w *World) anyShard() string { return shardName(w.rng.IntN(w.mix.shards)) }

func (w *World) services() []*appCopy {
	return slices.DeleteFunc(slices.Clone(w.copies), func(c *appCopy) bool { return c.role != service || c.leaving })
}

// withAny calls f with one of the copies, if there is any.
func (w *World) withAny(copies []*appCopy, f func(*appCopy)) {
	if len(copies) > 0 {
		f(pick(w.rng, copies...))
	}
}

func (w *World) scaleTo(n int) {
	w.wanted = n
	for len(w.services()) > n {
		w.withAny(w.services(), (*appCopy).leave)
	}
	for range n - len(w.services()) {
		w.startCopy(service, func(c *appCopy) { c.campaign(allShards()) })
	}
}

func (w *World) rescale() { w.scaleTo(w.wanted) }

func (w *World) autoscale() { w.scaleTo(pick(w.rng, 0, 1, 2, 3, 4, 7)) }

func (w *World) crowd() {
	w.scaleTo(crowdSize)
	w.After(min(6*sec, w.left()), w.autoscale)
}

func (w *World) replaceService() {
	w.withAny(w.services(), (*appCopy).leave)
	w.rescale()
}

// startJobs starts the same job on up to three machines. Its key changes every four seconds.
func (w *World) startJobs() {
	for range 1 + w.rng.IntN(3) {
		w.startCopy(job, func(c *appCopy) {
			c.key = fmt.Sprint("key-", w.Now/int64(4*sec))
			c.campaign(&logpb.Selector{Id: jobScope})
			c.after(w.mix.longestTTL()+2*sec, c.leave)
		})
	}
}

func (w *World) changePriority() {
	w.withAny(w.services(), func(c *appCopy) {
		c.after(0, func() {
			if c.member != nil {
				must(c.member.Stand(allShards(), c.Rand.Int32N(3)))
			}
		})
	})
}

// operate starts a tool that sends one command.
func (w *World) operate(command *logpb.Command) {
	w.startCopy(tool, func(c *appCopy) {
		c.after(6*sec, c.leave)
		c.onReady = func() {
			c.request(command, func(r *core.Result) {
				w.checkAnswer(c, r)
				c.leave()
			})
		}
	})
}

// declareShards declares the shards, of which the fourth fails over fast.
func (w *World) declareShards() {
	d := &logpb.DeclareScopes{}
	for i := range w.mix.shards {
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: shardName(i)})
		if i == 3 {
			d.Scopes[i].Failover = logpb.ScopeSpec_FAILOVER_FAST
		}
	}
	w.operate(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
}

// transfer asks for a handover, which may have a deadline or be an eviction.
func (w *World) transfer() {
	w.withAny(w.services(), func(to *appCopy) {
		w.operate(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{
			Scope: w.anyShard(), ToMember: pick(w.rng, "", to.Name), Reason: core.AskTransfer,
			WithinNs: pick(w.rng, nil, new(int64), new(int64(workWithin/4))),
		}}})
	})
}

func (w *World) cordon() {
	w.withAny(w.services(), func(c *appCopy) {
		send := func(k *logpb.Cordon) { w.operate(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: k}}) }
		send(&logpb.Cordon{MemberId: c.Name, Cordoned: true, Drain: chance(w.rng, 70)})
		w.After(min(between(w.rng, 0, 10*sec), w.left()), func() { send(&logpb.Cordon{MemberId: c.Name}) })
	})
}

// assign makes the leader of the first shard act as a coordinator.
func (w *World) assign() {
	for _, c := range w.services() {
		if t, leads := c.holds(shardName(0)); leads {
			a := &logpb.Assign{
				Coordinator: &logpb.Coordinator{Scope: t.Scope, Fence: t.Fence, MemberId: c.Name},
				Assignments: []*logpb.Assignment{{Scope: w.anyShard(), MemberId: pick(w.rng, w.services()...).Name}},
			}
			c.after(0, func() {
				c.request(&logpb.Command{Kind: &logpb.Command_Assign{Assign: a}}, func(r *core.Result) { w.checkAnswer(c, r) })
			})
		}
	}
}

func (w *World) read() {
	w.withAny(w.copies, func(c *appCopy) {
		newest, askedAt := w.primary.end, w.Now
		c.answers = append(c.answers, func(*core.Result) { w.checkRead(c, newest, askedAt) })
		c.receive(log.Input{Read: &log.ReadInput{Tag: uint64(len(c.answers))}})
	})
}

// sendUnsupported sends a command that needs nodes, or opens a session that the copy's own jump would not wait for.
func (w *World) sendUnsupported() {
	w.withAny(w.copies, func(c *appCopy) {
		command := pick(w.rng,
			&logpb.Command{Kind: &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{}}},
			&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: c.Name, TtlNs: int64(2 * c.ttl)}}})
		c.after(0, func() {
			c.request(command, func(r *core.Result) {
				if r.Revision != 0 {
					w.failf(check.RefusalProperty, "", "%s appended the unsupported command {%v}", c.Name, command)
				}
			})
		})
	})
}
