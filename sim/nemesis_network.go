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

func bothWays(a, b endpoint) [][2]endpoint { return [][2]endpoint{{a, b}, {b, a}} }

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

func (n *nemesis) linksAmongReplicas(r *replica) (links [][2]endpoint) {
	for _, at := range n.peers(r) {
		links = append(links, bothWays(r.at, at)...)
	}
	return links
}

// peers are the endpoints that the registry itself exchanges messages with: the other
// replicas, and the store if there is one.
func (n *nemesis) peers(r *replica) (all []endpoint) {
	for _, o := range n.w.replicas {
		if o != r {
			all = append(all, o.at)
		}
	}
	return append(all, n.w.storePlaces()...)
}

func (n *nemesis) linksToMembers(r *replica) (links [][2]endpoint) {
	for _, m := range n.w.members {
		links = append(links, bothWays(r.at, m.at)...)
	}
	return links
}

// oneWay cuts all messages to a replica (deaf), or all from it, among replicas.
func (n *nemesis) oneWay(r *replica, d time.Duration, deaf bool) {
	n.w.tracef(r.Name, "is cut off one way for %v (deaf: %v)", d, deaf)
	var links [][2]endpoint
	for _, at := range n.peers(r) {
		if deaf {
			links = append(links, [2]endpoint{at, r.at})
		} else {
			links = append(links, [2]endpoint{r.at, at})
		}
	}
	n.cutLinks(links, d)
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
	var links [][2]endpoint
	for a := range side {
		for b := range side {
			if side[a] != side[b] {
				links = append(links, [2]endpoint{endpoint(a), endpoint(b)})
			}
		}
	}
	n.cutLinks(links, d)
}

// lag cuts a replica off from what the others send it, but not from the members.
func (n *nemesis) lag(d time.Duration) {
	r := n.anyReplica()
	n.w.tracef(r.Name, "lags for %v", d)
	var links [][2]endpoint
	for _, at := range n.peers(r) {
		links = append(links, [2]endpoint{at, r.at})
	}
	n.cutLinks(links, d)
}

func (n *nemesis) isolateMember(d time.Duration) {
	m := n.anyMember()
	n.w.tracef(m.member, "%s is cut off for %v", m.processName(), d)
	heard, said := true, true
	if n.rng.IntN(3) == 0 {
		heard = n.rng.IntN(2) == 0
		said = !heard
	}
	var links [][2]endpoint
	for _, r := range n.w.replicas {
		if !heard {
			links = append(links, [2]endpoint{r.at, m.at})
		}
		if !said {
			links = append(links, [2]endpoint{m.at, r.at})
		}
		if heard && said {
			links = append(links, bothWays(r.at, m.at)...)
		}
	}
	n.cutLinks(links, d)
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
func (n *nemesis) linksOf(m *member) (links [][2]endpoint) {
	for _, r := range n.w.replicas {
		links = append(links, bothWays(r.at, m.at)...)
	}
	return links
}

// leaveOneReplica cuts a member off from all replicas but one.
func (n *nemesis) leaveOneReplica(d time.Duration) {
	m, left := n.anyMember(), n.anyReplica()
	n.w.tracef(m.member, "%s can reach only %s for %v", m.processName(), left.Name, d)
	var links [][2]endpoint
	for _, r := range n.w.replicas {
		if r != left {
			links = append(links, bothWays(r.at, m.at)...)
		}
	}
	n.cutLinks(links, d)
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
	var links [][2]endpoint
	for _, r := range n.w.replicas {
		if r != registrar && r != follower {
			links = slices.Concat(links, bothWays(r.at, registrar.at), bothWays(r.at, follower.at))
		}
	}
	n.cutLinks(links, d)
	n.w.After(d/2, func() {
		if !n.over && follower.Up {
			n.hasty = true
			n.crash(follower)
		}
	})
}
