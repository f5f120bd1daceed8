package swarm

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// ledWithin is how long it may take to find another registrar.
const ledWithin = core.DefaultMaxElectionWindow

func drawBystanders(r *rand.Rand) mix {
	return mix{ttl: core.MinTTL << 11, latency: time.Duration(1+r.Int64N(20)) * time.Millisecond}
}

// playBystanders disturbs one of six machines after another, often the registrar's. Three members with TTLs of up to three
// minutes campaign for one scope. The leader may lose it only if its own machine was disturbed, or if there was no registrar
// for too long.
func (w *world) playBystanders(r *rand.Rand) {
	defer w.finish()
	c, members := w.registry.(*clusterBackend), map[string]*proc{}
	var longest time.Duration
	for _, id := range workerIDs {
		p := w.newProc(w.ctx, r, id, id)
		p.roundTrip, p.ttl = 0, max(w.ttl>>r.IntN(12), 20*c.Latency) // a lease must outlast an answer
		members[id], longest = p, max(longest, p.ttl)
		p.start(0, func(p *proc) { p.serve([]string{billingScope}, 0) })
	}
	before := w.awaitLeader(billingScope, longest+ledWithin)
	for n := 0; n < 15 && before != nil; n++ {
		who, without := c.disturbMachine(r, members)
		without += c.pass(5 * time.Second)
		after := w.awaitLeader(billingScope, longest+ledWithin)
		if who != before.by.name && after != before && without <= c.bearable(before.by.ttl) {
			w.with(func() {
				w.breach(ruleNoLapse, billingScope, "%s has lost it, but only %s was disturbed, and there was no registrar for only %v", before.by, who, without)
			})
		}
		before = after
	}
}

// disturbMachine returns the machine that it chose, and for how long there was no registrar.
func (b *clusterBackend) disturbMachine(r *rand.Rand, members map[string]*proc) (who string, without time.Duration) {
	nodes := []string{"node-1", "node-2", "node-3"}
	who = oneOf(r, slices.Concat(nodes, workerIDs)...)
	who = cmp.Or(oneOf(r, b.Registrar(), who), who)
	switch p, began := members[who], time.Now(); {
	case r.IntN(5) < 2:
		nodes = oneOf(r, nodes, []string{oneOf(r, nodes...)})
		defer b.w.disturbs(trouble{}, "%v lose power", nodes)()
		b.Restart(nodes...)
		return nodes[0], time.Since(began)
	case p != nil && r.IntN(3) == 0:
		defer b.w.disturbs(trouble{of: p}, "%s is suspended", p)()
		p.suspend(upTo(r, 2*p.ttl))
		return who, 0
	default:
		defer b.w.disturbs(trouble{of: p}, "%s is cut off", who)()
		oneOf(r, b.Cut, b.Cut, b.Mute)(who)
		defer b.Heal(who)
		return who, b.pass(upTo(r, 5*time.Second))
	}
}

// awaitLeader returns the leader of a scope, or nil if there is none in time.
func (w *world) awaitLeader(scope string, limit time.Duration) (leader *tenure) {
	for end := w.now() + limit; w.now() < end; time.Sleep(10 * time.Millisecond) {
		w.with(func() {
			if all := w.tenures[scope]; len(all) > 0 && all[len(all)-1].ctx.Err() == nil {
				leader = all[len(all)-1]
			}
		})
		if leader != nil {
			return leader
		}
	}
	w.with(func() { w.breach(ruleLed, scope, "nobody leads within %v", limit) })
	return nil
}

// bearable is how long a leader must do without a registrar. Its context ends 9/10 TTL after the
// latest acknowledged keepalive was sent, up to 1/5 before the cut, and up to 3/10 pass until
// another node is looked for. The rest also has to do for some 20 messages, one after another:
// those that a usual answer takes, a handshake, and an answer.
// A usual answer also waits for the registrar's next heartbeat, for at most TTL/10.
func (b *clusterBackend) bearable(ttl time.Duration) time.Duration {
	return ttl*2/5 - 20*b.Latency - min(ttl/10, core.DefaultHeartbeatInterval)
}

// pass lets time pass, and returns how much of it there was no registrar.
func (b *clusterBackend) pass(d time.Duration) (without time.Duration) {
	const step = 10 * time.Millisecond
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(step) {
		if b.Registrar() == "" {
			without += step
		}
	}
	return without
}
