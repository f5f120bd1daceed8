package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// rough is a bench on a busy machine. Each connection keeps its order but has its own delays, and nodes miss turns.
type rough struct {
	*bench
	rand    *rand.Rand
	under   []arrival // in the order of sending
	lastDue map[[2]core.NodeID]core.Time
	resumes map[core.NodeID]core.Time
	stalled time.Duration // for how long any node has missed its turns
}

type arrival struct {
	due core.Time
	to  core.NodeID
	in  log.Input
}

func roughen(b *bench, seed uint64) *rough {
	r := &rough{bench: b, rand: rand.New(rand.NewPCG(seed, 0)), lastDue: map[[2]core.NodeID]core.Time{}, resumes: map[core.NodeID]core.Time{}}
	b.hook = func(m log.Message) bool {
		r.send(m.From, m.To, log.Input{Message: &m})
		return true
	}
	return r
}

func (r *rough) upTo(ms int) core.Time {
	return r.now.Add(time.Duration(r.rand.IntN(ms+1)) * time.Millisecond)
}

func (r *rough) send(from, to core.NodeID, in log.Input) {
	link, due := [2]core.NodeID{from, to}, r.now
	if r.rand.IntN(4) == 0 {
		due = r.upTo(5)
	}
	r.lastDue[link] = max(r.lastDue[link], due)
	r.under = append(r.under, arrival{r.lastDue[link], to, in})
}

// kill ends both connections between a node and each other node. The end of the one on which it sent follows its last message.
func (r *rough) kill(n *benchNode) {
	n.down = true
	for _, o := range r.others(n) {
		r.under = append(r.under, arrival{r.upTo(5), o.id, log.Input{Unreachable: n.id}})
		r.send(n.id, o.id, log.Input{Unreachable: n.id})
	}
}

// step lets a millisecond pass.
func (r *rough) step(stalls bool) {
	r.under = slices.DeleteFunc(r.under, func(a arrival) bool {
		if a.due <= r.now {
			r.nodes[a.to].inbox = append(r.nodes[a.to].inbox, a.in)
		}
		return a.due <= r.now
	})
	stalled := false
	for _, id := range core.SortedKeys(r.nodes) {
		n := r.nodes[id]
		if stalls && !n.still && r.rand.IntN(50) == 0 {
			r.resumes[id] = r.upTo(15)
		}
		n.still = r.now < r.resumes[id]
		stalled = stalled || n.still && !n.down
	}
	if stalled {
		r.stalled += time.Millisecond
	}
	r.run(time.Millisecond)
}

// serveAgain returns how long it takes until each survivor has answered a read and a command, apart from stalls.
func (r *rough) serveAgain(dead *benchNode) time.Duration {
	var waiting []func() bool
	for _, n := range r.others(dead) {
		read, command := n.read(), n.ask(r.command())
		waiting = append(waiting, func() bool {
			refusal, answered := n.reads[read]
			return answered && refusal == nil && n.done[command] != nil && n.done[command].Code == ""
		})
	}
	began := r.now
	for r.stalled = 0; len(waiting) > 0 && r.now.Sub(began) < core.DefaultMaxElectionWindow; r.step(true) {
		waiting = slices.DeleteFunc(waiting, func(done func() bool) bool { return done() })
	}
	return r.now.Sub(began) - r.stalled
}

func (r *rough) command() *logpb.Command { return coretest.Declare(fmt.Sprint("declare-", r.tag), "s") }

// No timer delays the successor of a killed registrar, in whatever order the survivors get its last entries, the news of its
// death and each other's requests for votes.
func TestAKilledRegistrarCostsOnlyRoundTrips(t *testing.T) {
	// With these seeds, last words meet a late turn, or the vote is split.
	rare := map[int][]uint64{3: {261, 2143, 4919}, 5: {3323, 3581, 6195, 6486}}
	for nodes, seeds := range rare {
		for seed := range uint64(100) {
			seeds = append(seeds, seed)
		}
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			for _, seed := range seeds {
				b := newBench(t, nodes, func(c *log.Config) { c.Seed += seed })
				b.run(2*time.Second + time.Duration(seed%100)*time.Millisecond)
				r, old := roughen(b, seed), b.registrar()
				for range 10 {
					if r.rand.IntN(2) == 0 {
						old.ask(r.command())
					}
					r.step(false)
				}
				r.kill(old)
				if took := r.serveAgain(old); took > 45*time.Millisecond {
					t.Errorf("seed %d: reads and commands wait for %v", seed, took)
				}
			}
		})
	}
}

// Nodes fail to reach each other while they start, and a link may break once. Neither hides the registrar's death soon after.
func TestAnEarlierFailureToConnectHidesNoDeath(t *testing.T) {
	for _, asRegistrar := range []bool{false, true} {
		b := newBench(t, 3, nil)
		b.run(2 * time.Second)
		b.do(coretest.Declare("d", "s"))
		first := b.registrar()
		doomed := b.others(first)[0]
		if asRegistrar {
			doomed = first
		}
		b.others(doomed)[0].inbox = append(b.others(doomed)[0].inbox, log.Input{Unreachable: doomed.id})
		b.run(core.DefaultHeartbeatInterval)
		if !asRegistrar {
			first.replica.askHandOver(doomed.id)
		}
		b.run(core.DefaultHeartbeatInterval)
		m := willing(t, b.join("m", b.others(doomed)[0].id, 200*time.Millisecond))
		b.until(core.DefaultElectionTimeout/3, "leader", func() bool { return b.registrar() == doomed && b.leads(m, "s") })
		b.die(doomed)
		read := b.others(doomed)[1].read()
		b.until(15*time.Millisecond, "read", func() bool { return b.others(doomed)[1].seen[read] > 0 })
		for end := b.now.Add(core.DefaultElectionTimeout); b.now < end; b.run(time.Millisecond) {
			if !b.leads(m, "s") {
				t.Fatal("the member lost its lease")
			}
		}
	}
}
