package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// endpoint is a machine's address on the network.
type endpoint = kernel.Endpoint

// Quality is how a network treats messages.
type Quality struct {
	// DelayMin and DelayMax bound the usual one-way delay.
	DelayMin, DelayMax time.Duration
	// Loss, Duplicate and Late are chances in a thousand. A late message takes up to LateMax
	// more: others overtake it, and it may outlive the process that sent it.
	Loss, Duplicate, Late int
	LateMax               time.Duration
}

// network is the kernel's network, with a record of the renewals that it lost or delayed by chance.
type network struct {
	*kernel.Network
	w *World
	// unlucky is when that happened to a keepalive or an acknowledgement, by session.
	unlucky map[core.SessionID][]int64
	// silentCuts keeps a sender from learning that its link is cut, as when a host vanishes.
	silentCuts bool
}

func newNetwork(w *World, size int) *network {
	links := w.NewNetwork(size, kernel.Quality(w.scenario.Network), w.scenario.Far.D())
	return &network{Network: links, w: w, unlucky: map[core.SessionID][]int64{}}
}

// disconnect breaks the connection between two replicas, as the end of a's process does. b
// learns that if it can be reached; earlier messages of a may arrive later.
func (n *network) disconnect(a, b *replica) {
	n.Send(a.at, b.at, func() { b.receive(log.Input{Unreachable: a.id}) })
}

// partition cuts the links between some machines and those of the others that it affects.
func (n *network) partition(side []endpoint, affects func(endpoint) bool) (mend func()) {
	each := func(change func(from, to endpoint)) {
		for other := range endpoint(n.Size) {
			if affects(other) && !slices.Contains(side, other) {
				for _, l := range bothWays(other, side...) {
					change(l[0], l[1])
				}
			}
		}
	}
	each(n.Cut)
	return func() { each(n.Mend) }
}

// renewing notes a mishap as a session's, if there is one before the returned function is called.
func (n *network) renewing(id core.SessionID) (sent func()) {
	before := n.Mishaps
	return func() {
		if n.Mishaps != before {
			n.unlucky[id] = append(n.unlucky[id], n.w.Now)
		}
	}
}

// abandoned notes an acknowledgement for a connection that its member has left. It counts as a mishap if one made the
// member leave: unlike the SDK, the simulated member keeps no silent connection open.
func (n *network) abandoned(id core.SessionID) {
	if at := n.unlucky[id]; len(at) > 0 && at[len(at)-1] >= n.w.Now-int64(n.w.scenario.Patience) {
		n.unlucky[id] = append(at, n.w.Now)
	}
}

// lostAllRenewals reports whether chance took all four renewals that a lease has time for.
func (n *network) lostAllRenewals(id core.SessionID, ttl time.Duration) bool {
	return n.lostRenewals(id, 4, ttl)
}

// lostRenewals reports whether chance took at least count of a session's renewals in the last d.
func (n *network) lostRenewals(id core.SessionID, count int, d time.Duration) bool {
	at := n.unlucky[id]
	return len(at) >= count && at[len(at)-count] >= n.w.Now-int64(d)
}
