package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// cutLinks cuts links, given as from and to, for d.
func (n *nemesis) cutLinks(links [][2]endpoint, d time.Duration) {
	n.w.stats.Cuts++
	for _, l := range links {
		n.w.network.Cut(l[0], l[1])
	}
	n.lasting(d, func() {
		for _, l := range links {
			n.w.network.Mend(l[0], l[1])
		}
	})
}

// linksAt lists the links that lead out of a machine to others, into it from them, or both.
func linksAt(at endpoint, others []endpoint, out, in bool) (links [][2]endpoint) {
	for _, other := range others {
		if out {
			links = append(links, [2]endpoint{at, other})
		}
		if in {
			links = append(links, [2]endpoint{other, at})
		}
	}
	return links
}

func bothWays(at endpoint, others ...endpoint) [][2]endpoint { return linksAt(at, others, true, true) }

// replicasBut lists the endpoints of all replicas except some.
func (n *nemesis) replicasBut(except ...*replica) (all []endpoint) {
	for _, r := range n.w.replicas {
		if !slices.Contains(except, r) {
			all = append(all, r.at)
		}
	}
	return all
}

// cutApart cuts, for d, the links between those of the first so many machines that are on different sides.
func (n *nemesis) cutApart(machines int, side func(endpoint) bool, d time.Duration) {
	var links [][2]endpoint
	for a := range endpoint(machines) {
		for b := range a {
			if side(a) != side(b) {
				links = append(links, bothWays(a, b)...)
			}
		}
	}
	n.cutLinks(links, d)
}

// directions draws which directions of a link a fault affects. One fault in oneIn affects only one of them.
func (n *nemesis) directions(oneIn int) (first, second bool) {
	if n.rng.IntN(oneIn) > 0 {
		return true, true
	}
	first = n.rng.IntN(2) == 0
	return first, !first
}

// isolate cuts a replica off from the other replicas, and sometimes from the members, too.
func (n *nemesis) isolate(r *replica, d time.Duration) {
	if n.rng.IntN(2) == 0 {
		n.isolateAmongReplicas(r, d)
		return
	}
	n.w.tracef(r.Name, "is cut off from everything for %v", d)
	n.cutLinks(append(n.linksAmongReplicas(r), n.linksToMembers(r)...), d)
}

// isolateAmongReplicas cuts a replica off from the other replicas; members still reach it.
func (n *nemesis) isolateAmongReplicas(r *replica, d time.Duration) {
	n.w.tracef(r.Name, "is cut off from the other replicas for %v", d)
	n.cutLinks(n.linksAmongReplicas(r), d)
}

func (n *nemesis) linksAmongReplicas(r *replica) [][2]endpoint { return bothWays(r.at, n.peers(r)...) }

// peers are the endpoints that the registry itself exchanges messages with: the other
// replicas, and the store if there is one.
func (n *nemesis) peers(r *replica) []endpoint { return append(n.replicasBut(r), n.w.storePlaces()...) }

func (n *nemesis) linksToMembers(r *replica) (links [][2]endpoint) {
	for _, m := range n.w.members {
		links = append(links, bothWays(r.at, m.at)...)
	}
	return links
}

// oneWay cuts all messages to a replica (deaf), or all from it, among replicas.
func (n *nemesis) oneWay(r *replica, d time.Duration, deaf bool) {
	n.w.tracef(r.Name, "is cut off one way for %v (deaf: %v)", d, deaf)
	n.cutLinks(linksAt(r.at, n.peers(r), !deaf, deaf), d)
}

func (n *nemesis) oneWayLink(d time.Duration) {
	a, b := n.anyReplica(), n.anyReplica()
	if a != b {
		n.w.tracef("", "link from %s to %s is cut for %v", a.Name, b.Name, d)
		n.cutLinks([][2]endpoint{{a.at, b.at}}, d)
	}
}

// flap breaks the connections between the registrar and another replica repeatedly. A few
// messages are lost each time.
func (n *nemesis) flap(d time.Duration) {
	a, b := n.registrar(), n.anyReplica()
	if a == b {
		return
	}
	n.w.tracef("", "link between %s and %s flaps for %v", a.Name, b.Name, d)
	longest := time.Duration(20+n.rng.IntN(1500)) * ms
	end := n.w.Now + int64(d)
	var next func()
	next = func() {
		if n.over || n.w.Now > end {
			return
		}
		n.w.network.disconnect(a, b)
		n.w.network.disconnect(b, a)
		n.cutLinks(bothWays(a.at, b.at), time.Duration(n.rng.IntN(30))*ms)
		n.w.After(time.Duration(n.rng.Int64N(int64(longest)))+ms, next)
	}
	next()
}

// split divides all machines into two sides.
func (n *nemesis) split(d time.Duration) {
	side := make([]bool, n.w.network.Size)
	for i := range side {
		side[i] = n.rng.IntN(2) == 0
	}
	n.w.tracef("", "split for %v: %v", d, side)
	n.cutApart(len(side), func(at endpoint) bool { return side[at] }, d)
}

// lag cuts a replica off from what the others send it, but not from the members.
func (n *nemesis) lag(d time.Duration) {
	r := n.anyReplica()
	n.w.tracef(r.Name, "lags for %v", d)
	n.cutLinks(linksAt(r.at, n.peers(r), false, true), d)
}

func (n *nemesis) isolateMember(d time.Duration) {
	m := n.anyMember()
	n.w.tracef(m.member, "%s is cut off for %v", m.processName(), d)
	out, in := n.directions(3)
	n.cutLinks(linksAt(m.at, n.replicasBut(), out, in), d)
}

// delayMember delays a member's messages until its session is about to expire, and then cuts
// it off.
func (n *nemesis) delayMember(d time.Duration) {
	m := n.anyMember()
	ttl := m.ttl
	n.w.network.Held[m.at] = ttl*4/5 + time.Duration(n.rng.Int64N(int64(ttl/4)))
	n.w.tracef(m.member, "%s is heard %v late", m.processName(), n.w.network.Held[m.at])
	m.slow++
	n.lasting(ttl/4, func() {
		m.slow--
		n.w.network.Held[m.at] = 0
		if !n.over {
			n.cutLinks(n.linksOf(m), d)
		}
	})
}

// linksOf are a member's links to the replicas, in both directions.
func (n *nemesis) linksOf(m *member) [][2]endpoint { return bothWays(m.at, n.replicasBut()...) }

// leaveOneReplica cuts a member off from all replicas but one.
func (n *nemesis) leaveOneReplica(d time.Duration) {
	m, left := n.anyMember(), n.anyReplica()
	n.w.tracef(m.member, "%s can reach only %s for %v", m.processName(), left.Name, d)
	n.cutLinks(bothWays(m.at, n.replicasBut(left)...), d)
}

// storm makes the whole network bad for a while.
func (n *nemesis) storm(d time.Duration) {
	net := n.w.network
	net.Storms++
	net.Quality.Loss, net.Quality.Duplicate = n.rng.IntN(300), n.rng.IntN(200)
	net.Quality.Late, net.Quality.LateMax = n.rng.IntN(200), time.Duration(n.rng.Int64N(int64(3*n.w.scenario.TTL)))+ms
	n.w.tracef("", "storm: %+v", net.Quality)
	n.lasting(d, func() {
		if net.Storms--; net.Storms == 0 {
			net.Quality = kernel.Quality(n.w.scenario.Network)
		}
	})
}

// strandRegistrar cuts the registrar and one follower off from the other replicas. The follower acknowledges entries
// that may never be committed, and then restarts.
func (n *nemesis) strandRegistrar(d time.Duration) {
	registrar, follower := n.registrar(), n.anyReplica()
	n.w.tracef(registrar.Name, "can reach only %s for %v", follower.Name, d)
	others := n.replicasBut(registrar, follower)
	n.cutLinks(append(bothWays(registrar.at, others...), bothWays(follower.at, others...)...), d)
	n.w.After(d/2, func() {
		if !n.over && follower.Up {
			n.hasty = true
			n.crash(follower)
		}
	})
}
