package leadershiptest

import (
	"log/slog"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
)

// TestSwarmOfOneScope troubles one machine of six after another, often the registrar's: it is cut off,
// wholly or in one direction; a member sleeps; one node loses power, or all do. A leader loses
// its scope only when it was its own machine, or no registrar is found for too long.
func TestSwarmOfOneScope(t *testing.T) {
	seeds := uint64(10)
	if os.Getenv("LEADERSHIP_CHAOS") != "" {
		seeds = 100
	}
	forSeeds(t, seeds, func(t *testing.T, seed uint64) { troubleEachMachine(t, rand.New(rand.NewPCG(seed, 0))) })
}

func troubleEachMachine(t *testing.T, r *rand.Rand) {
	o := Options{Latency: time.Duration(1+r.Int64N(20)) * time.Millisecond}
	if testing.Verbose() {
		o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	c := Start(t, o)
	w := &watch{t: t}
	defer w.over()
	machines := []string{"node-1", "node-2", "node-3"}
	ttls := map[string]time.Duration{}
	for _, id := range []string{"alice", "bob", "carol"} {
		machines = append(machines, id)
		// To 3 minutes. A member whose answers take longer than its lease could not lead.
		ttls[id] = max(core.MinTTL<<r.IntN(12), 20*c.latency)
		w.ttl = max(w.ttl, ttls[id])
		w.stand(c.Member(client.Options{MemberID: id, TTL: ttls[id]}))
	}
	for range 15 {
		before, who := w.leader(0), c.Registrar()
		if r.IntN(2) == 0 {
			who = machines[r.IntN(len(machines))]
		}
		var without time.Duration
		switch began := time.Now(); {
		case r.IntN(5) == 0:
			c.logger.Info("power fails everywhere", "leader", before.who)
			c.Restart(machines[:3]...)
			without = time.Since(began)
		case r.IntN(4) == 0:
			n := c.nodes[r.IntN(len(c.nodes))]
			c.logger.Info("power fails", "node", n.Name, "leader", before.who)
			who = n.Name
			c.Restart(n.Name)
			without = time.Since(began)
		case ttls[who] != 0 && r.IntN(3) == 0:
			d := time.Duration(r.Int64N(int64(2 * ttls[who])))
			c.logger.Info("sleeps", "machine", who, "for", d, "leader", before.who)
			c.Suspend(who, d)
		default:
			interrupt := c.Cut
			if r.IntN(3) == 0 {
				interrupt = c.Mute
			}
			c.logger.Info("cut", "machine", who, "leader", before.who)
			interrupt(who)
			without += c.pass(time.Duration(r.Int64N(int64(5 * time.Second))))
			c.Heal(who)
		}
		without += c.pass(5 * time.Second)
		if after := w.leader(0); who != before.who && after.fence != before.fence && without <= c.bearable(ttls[before.who]) {
			w.breach("%s lost the scope though only %s was cut, and there was no registrar for only %v", before.who, who, without)
		}
	}
}

// bearable is how long a leader must do without a registrar. Its context ends 9/10 TTL after the
// latest acknowledged keepalive was sent, up to 1/5 before the cut, and up to 3/10 pass until
// another node is looked for. The rest also has to do for some 20 messages, one after another:
// those that a usual answer takes, a handshake, and an answer.
// A usual answer also waits for the registrar's next heartbeat, for at most TTL/10.
func (c *Cluster) bearable(ttl time.Duration) time.Duration {
	return ttl*2/5 - 20*c.latency - min(ttl/10, core.DefaultHeartbeatInterval)
}

// pass lets time pass, and returns how much of it there was no registrar.
func (c *Cluster) pass(d time.Duration) (without time.Duration) {
	const step = 10 * time.Millisecond
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(step) {
		if c.Registrar() == "" {
			without += step
		}
	}
	return without
}
