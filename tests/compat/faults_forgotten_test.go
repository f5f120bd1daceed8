//go:build compat && linux

package compat_test

import (
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// firstForgottenSeed begins the seeds in which a firewall forgets connections. Seven in a row cover each registry, and then
// [storesOfNodes].
const firstForgottenSeed = 2000

// storeTTL is the TTL, in seconds, that the manual advises for members of nodes on an external store.
const storeTTL = 5

// storesOfNodes are the stores that have spare connections.
var storesOfNodes = []storeserver.Kind{storeserver.Redis, storeserver.Etcd, storeserver.Postgres}

func forgottenTrouble(n int) (trouble, storeserver.Kind) {
	n %= len(faultRegistries) + len(storesOfNodes)
	if n < len(faultRegistries) {
		return trouble{name: "forgotten", play: (*trial).forgotten}, faultRegistries[n]
	}
	store := storesOfNodes[n-len(faultRegistries)]
	return trouble{name: "forgotten-" + string(store), store: store, play: func(r *trial) { r.ttl = storeTTL; r.forgotten() }}, onCluster
}

// forgotten silently drops all packets of the existing connections, twice, while each player holds a lock. New connections work.
// The second time, calls are in progress.
func (r *trial) forgotten() {
	crew := r.crew("")
	for _, calls := range []int{0, 10} {
		r.pause(r.between(1, 2))
		r.traffic(crew, calls)
		r.fault(judge.Forgotten, "", func() {
			for _, p := range r.proxies {
				p.Forget()
			}
		})
		r.pause(storeTTL + 1) // a lease that is not renewed ends meanwhile
	}
	r.traffic(crew, 10)
}
