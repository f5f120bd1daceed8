package main

import (
	"fmt"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// startMeshNodes starts three nodes on one core, with the store and the distance that the flags ask for. A store's server may use
// any core.
func (b *bench) startMeshNodes(s *system, settings string) (c *oursCluster) {
	var at sites
	if o := &b.mesh; o.store != "" {
		settings += b.startMeshStore()
	} else if o.rtt > 0 {
		for i := range at {
			var link *slowLink
			at[i], link = b.newSlowPlace()
			link.rtt.Store(int64(o.rtt))
		}
	}
	start := func(dir string) cluster { return s.configured(dir, at, settings) }
	if err := b.onSeparateCores(func() { c = b.keep(start).(*oursCluster) }); err != nil {
		b.report.remark(b.report.row, "the nodes and the clients share their CPUs: "+err.Error())
	}
	return c
}

// startMeshStore returns the nodes' settings for a new store.
func (b *bench) startMeshStore() string {
	server := b.startStore(storeserver.Kind(b.mesh.store))
	if server == nil {
		must(fmt.Errorf("-mesh-store %s: cannot start the server; install postgres or etcd, and name one of them", b.mesh.store))
	}
	address := server.Address()
	if b.mesh.rtt > 0 {
		address = b.startProxy(address, b.mesh.rtt).address
	}
	return fmt.Sprintf("registry:\n  store: %s\n  %s\n", b.mesh.store, server.Settings(address))
}
