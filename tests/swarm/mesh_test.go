package swarm

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The triggers of an overload.
const (
	lostZone      feature = "lost-zone"      // a third of the workers die with their machines
	pausedNodes   feature = "paused-nodes"   // no node is reachable for 3 s
	lostNode      feature = "lost-node"      // often the registrar
	coldWorkers   feature = "cold-workers"   // all workers die, and after their leases as many start within a second
	greedyReaders feature = "greedy-readers" // a worker dies while readers keep listing, and leave their streams unread
)

const readerID = "reader"

// A mesh is workers that route calls to each other, beside unrelated leaders and their standbys. Virtual time has no CPU, so
// its rules count the work that would overload a real node.
type mesh struct {
	*fleet
	cluster *testcluster.Cluster
	size    int
}

func drawMesh(*rand.Rand) mix {
	return mix{ttl: core.DefaultTTL, shardCount: mostShards, features: []feature{withShards, withClosedLoop, withForwarding, withRouters}}
}

func (w *world) playMesh(r *rand.Rand) {
	defer w.finish()
	m := &mesh{fleet: &fleet{shardedService: &shardedService{w: w, overloadAt: forever}, r: r}, cluster: w.registry.(*clusterBackend).Cluster, size: oneOf(r, 6, 12, 24)}
	m.measure("start", func(e *episode) {
		for n := range 6 {
			team := teamIDs[n%2]
			w.startDaemon(r, 0, team, numbered(team, n), func(p *proc) { p.serve([]string{team}, 0) })
		}
		m.hireAll(e)
		w.startDaemon(r, time.Second, "caller", "caller", m.call)
	})
	triggers := []struct {
		feature
		cause func(*episode)
	}{{lostZone, m.loseZone}, {pausedNodes, m.pauseNodes}, {lostNode, m.loseNode}, {coldWorkers, m.replaceWorkers}, {greedyReaders, m.readGreedily}}
	for _, i := range r.Perm(len(triggers)) {
		time.Sleep(upTo(r, time.Second))
		m.measure(triggers[i].feature, triggers[i].cause)
	}
}

// measure plays and judges one episode. It lasts until no fault excuses a lost lease any more, and the shards have stopped moving.
func (m *mesh) measure(trigger feature, cause func(*episode)) {
	w, before := m.w, m.terms()
	e := episode{span: span{from: w.now()}, trigger: trigger}
	cause(&e)
	time.Sleep(w.recovery() - newsWithin)
	for moving := true; moving; {
		terms := m.terms()
		w.compareTables()
		e.elections = m.terms() - before
		moving = (e.elections != terms-before || m.isUneven()) && w.now() < e.from+time.Minute
	}
	e.to = w.now()
	clients := w.live(func(p *proc) bool { return p.member != readerID })
	w.with(func() {
		w.judgeElections(e)
		for _, p := range clients {
			w.judgeCost(e, p, p.costs.take())
		}
	})
}

// isUneven reports whether moves are still to come. After an early death, new workers wait 10 s for their full shares.
func (m *mesh) isUneven() bool {
	owners, counts := m.w.placement(), []int{}
	for _, p := range m.workers {
		counts = append(counts, owners.count(p))
	}
	return slices.Max(counts)-slices.Min(counts) > 1
}

// terms counts the elections of shards so far, including those that no worker has heard of. It omits vacant shards.
func (m *mesh) terms() (sum int) {
	answer, err := m.cluster.Registry().ListLeaders(m.w.ctx, &controlpb.ListLeadersRequest{Linearizable: true})
	if err != nil {
		m.w.t.Errorf("listing the leaders: %v", err)
	}
	for _, t := range answer.GetTokens() {
		if strings.HasPrefix(t.GetScope(), shardPrefix) {
			sum += int(t.GetTerm())
		}
	}
	return sum
}

func (m *mesh) hireAll(e *episode) {
	e.affected = m.w.shardCount
	over := oneOf(m.r, 0, time.Second)
	for range m.size {
		m.workers = append(m.workers, m.hire(upTo(m.r, over), ""))
	}
}

func (m *mesh) killWorkers(e *episode, count int) {
	owners := m.w.placement()
	e.deaths = count
	for _, p := range m.workers[:count] {
		e.affected += owners.count(p)
		p.crash()
	}
	m.workers = m.workers[count:]
}

func (m *mesh) loseZone(e *episode) { m.killWorkers(e, len(m.workers)/3) }

func (m *mesh) replaceWorkers(e *episode) {
	m.killWorkers(e, len(m.workers))
	time.Sleep(within(m.r, m.w.ttl*5/4, 2*m.w.ttl))
	m.hireAll(e)
}

func (m *mesh) pauseNodes(e *episode) {
	defer m.w.disturbs(trouble{}, "all nodes are unreachable")()
	e.affected, e.nodesAway = m.w.shardCount, len(m.cluster.Nodes)
	for _, n := range m.cluster.Nodes {
		m.cluster.Cut(n.Name)
		defer m.cluster.Heal(n.Name)
	}
	time.Sleep(3 * time.Second)
}

func (m *mesh) loseNode(e *episode) {
	node := oneOf(m.r, m.cluster.Registrar(), oneOf(m.r, m.cluster.Nodes...).Name)
	defer m.w.disturbs(trouble{brief: true}, "%s is lost", node)() // it must cost no lease
	e.nodesAway = 1
	m.cluster.Cut(node)
	time.Sleep(3 * m.w.ttl)
	m.cluster.Restart(node)
	m.cluster.Heal(node)
}

func (m *mesh) readGreedily(e *episode) {
	m.w.startDaemon(m.r, 0, readerID, readerID, (*proc).overread)
	m.killWorkers(e, 1)
}

// overread is the main function of a reader that sends bursts of lists for two TTLs. Its streams stay unread until the world ends.
func (p *proc) overread() {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	p.insist("subscribing", func() error {
		_, err := controlpb.NewLeadershipControlServiceClient(c).Subscribe(p.ctx, &controlpb.LeadershipSubscribeRequest{IncludeRenewals: true})
		return err
	})
	p.insist("following routes", func() error {
		routes, err := controlpb.NewLeadershipRouteServiceClient(c).FollowRoutes(p.ctx)
		if err != nil {
			return err
		}
		return routes.Send(&controlpb.FollowRoutesRequest{})
	})
	for n := 0; n < 4 && backoff.Sleep(p.ctx, p.ttl/2); n++ {
		for range 30 {
			p.w.running.Go(func() {
				_, _ = controlpb.NewLeadershipRegistryServiceClient(c).ListScopes(p.ctx, &controlpb.ListScopesRequest{}) // the node may refuse it
			})
		}
	}
	<-p.ctx.Done()
}
