package swarm

import (
	"context"
	"path"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/stats"
)

// A cost is the work that one process has caused the nodes.
type cost struct {
	routeBytes  int // on streams of routes or events
	handshakes  int
	lists       int
	cordonLists int // a router needs one with each snapshot
}

// costMeter counts a process's cost, as the stats handler of its gRPC connections.
type costMeter struct {
	mu   sync.Mutex
	cost cost

	// deferred is 1 while an allowed handshake is unused. A client connects for calls only at its next call, which may come in a
	// later episode. The history's mu guards it.
	deferred int
}

type methodKey struct{}

func (*costMeter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*costMeter) HandleConn(context.Context, stats.ConnStats)                       {}

func (*costMeter) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	return context.WithValue(ctx, methodKey{}, path.Base(info.FullMethodName))
}

func (m *costMeter) HandleRPC(ctx context.Context, event stats.RPCStats) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch method, _ := ctx.Value(methodKey{}).(string); e := event.(type) {
	case *stats.InPayload:
		if method == "FollowRoutes" || method == "Subscribe" {
			m.cost.routeBytes += e.WireLength
		}
	case *stats.OutHeader:
		if method == "ListScopeCordons" {
			m.cost.cordonLists++
		} else if strings.HasPrefix(method, "List") && method != "ListNodes" { // which does not grow with the mesh
			m.cost.lists++
		}
	}
}

// connected counts a handshake, whether or not the process waits for its end.
func (m *costMeter) connected() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cost.handshakes++
}

// take returns the cost since the last call.
func (m *costMeter) take() (c cost) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, m.cost = m.cost, cost{}
	return c
}

// The sizes of leadership_route.proto, with the swarm's names and gRPC's framing.
const (
	// heartbeatBytes covers a second: up to three empty messages.
	heartbeatBytes = 3 * 5
	// routeBytes covers a route in a large batch, with its share of the batch's leaders.
	routeBytes = 40
	// loneRouteBytes covers a batch of one route: a cursor (15), the whole scope and times (55), a leader (40) and a spec (30).
	loneRouteBytes = 140
)

// An episode is the time from a trigger until the mesh is idle again.
type episode struct {
	span
	trigger   feature
	affected  int // shards whose owners have died, or could not renew
	deaths    int // of workers
	nodesAway int
	elections int // of shards
}

// judgeElections allows each affected shard one election to be served, and one to be balanced. mu is held.
func (h *history) judgeElections(e episode) {
	if h.note("cost: %s: %d elections for %d shards", e.trigger, e.elections, e.affected); e.elections > 2*e.affected {
		h.breach(ruleMoves, "cost", "%s affected %d shards, and took %d elections", e.trigger, e.affected, e.elections)
	}
}

// judgeCost checks what an episode has cost one process. No bound depends on the number of processes. mu is held.
func (h *history) judgeCost(e episode, p *proc, c cost) {
	// An affected shard has a route for its end and one for its election. Each death and each further move may need its own batch.
	bytes := heartbeatBytes*int((e.to-e.from)/time.Second+1) + 2*routeBytes*e.affected + loneRouteBytes*(e.deaths+max(e.elections-e.affected, 0))
	handshakes, snapshots := p.costs.deferred, 0
	if e.nodesAway > 0 { // one for each node, and another for each that was away
		handshakes = 3 + e.nodesAway
	}
	if p.startedAt >= e.from {
		handshakes, snapshots = 3, 1
	}
	p.costs.deferred = min(1, max(0, handshakes-c.handshakes))
	bytes += snapshots * routeBytes * h.shardCount
	h.note("cost: %s: %s has %+v", e.trigger, p, c)
	for broken, is := range map[rule]bool{
		ruleBytes:      c.routeBytes > bytes,
		ruleHandshakes: c.handshakes > handshakes,
		ruleNoLists:    c.lists > 0 || c.cordonLists > snapshots,
	} {
		if is {
			h.breach(broken, "cost", "%s cost %s %+v, and may cost %+v", e.trigger, p, c, cost{bytes, handshakes, 0, snapshots})
		}
	}
}
