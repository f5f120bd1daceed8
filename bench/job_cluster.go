package main

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// clusterJobs compares the jobs of one process on a cluster with etcd's Mutex. Limits and the clients' options are the defaults.
func clusterJobs(b *bench) {
	var callers []jobCaller
	for _, s := range b.recommended() {
		switch c := b.keep(s.crowded).(type) {
		case *oursCluster:
			callers = append(callers, jobCaller{s.name, once(b.defaultClient(c.pass("jobs", 0))).batch})
		case *etcdCluster:
			m := b.join(c, "jobs", time.Minute).(*etcdMember)
			callers = append(callers, jobCaller{s.name, onceByMutex(m, true).batch}, jobCaller{s.name + ", lock only", onceByMutex(m, false).batch})
		}
	}
	b.compareRates("jobs on three servers", 1, callers...)
	b.compareRates("jobs on three servers", 100, callers...)
}

func (b *bench) defaultClient(p pass) *client.Client {
	c := value(client.New(client.Options{
		Endpoints: p.Endpoints, TLS: transport.Files{CA: p.CA, Cert: p.Cert, Key: p.Key}, Logger: slog.New(slog.DiscardHandler),
	}))
	b.adopt(&oursMember{c})
	return c
}

// packageJobs is like clusterJobs for Python and Node.js, which call over HTTP. A package closes its session and connections
// during the turns of the others, so a batch can include opening them.
func packageJobs(b *bench) {
	var callers []jobCaller
	add := func(l language, suffix string, env ...string) {
		run, stop := b.startJobCaller(l, env...)
		b.cleanup, callers = append(b.cleanup, stop), append(callers, jobCaller{l.name + suffix, run})
	}
	start := func(s *system, root, suffix string) {
		c := b.keep(s.crowded).(*oursCluster)
		for _, l := range b.languagesIn(root) {
			add(l, suffix, client.ClusterVariable+"="+b.clusterDirectory(c, l.scope, ""))
		}
	}
	start(b.systems[0], "..", "")
	if b.baseline != "" {
		start(b.baselineSystem(), filepath.Join(b.baseline, "../.."), ", "+baseline)
	}
	if i := slices.IndexFunc(b.systems, func(s *system) bool { return s.name == "etcd" }); i >= 0 {
		for _, l := range b.etcdLanguages(b.keep(b.systems[i].crowded).(*etcdCluster).endpoints[0]) {
			add(l, ", etcd")
		}
	}
	b.compareRates("jobs on three servers", 1, callers...)
	b.compareRates("jobs on three servers", 100, callers...)
}

// busyMember counts the leases that others lose while one member writes to the log as fast as the default limits allow.
func busyMember(b *bench) {
	const processes, atOnce = 10, 1000
	s := b.systems[0]
	c := b.keep(s.crowded)
	others, clients := make([]*standing, 10), make([]*client.Client, processes)
	for i := range others {
		name := fmt.Sprint("other-", i)
		others[i] = b.join(c, name, 2*time.Second).stand(name, newActs(1))
		next("a leader", others[i].acts[0])
	}
	p := c.pass("busy", 0)
	for i := range clients {
		clients[i] = b.defaultClient(p)
	}
	lasts := time.Duration(b.times(30, 6)) * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), lasts)
	defer cancel()
	var done atomic.Int64
	each(atOnce, atOnce, func(i int) {
		registry := controlpb.NewLeadershipRegistryServiceClient(clients[i%processes])
		for ctx.Err() == nil {
			if _, err := registry.DeclareScopes(ctx, &controlpb.DeclareScopesRequest{OnlyNew: true, Scopes: []*controlpb.ScopeSpec{{Id: "busy"}}}); err == nil {
				done.Add(1)
			}
		}
	})
	var lost int64
	for _, other := range others {
		lost += other.deposed.Load()
	}
	b.report.add(s.name, figure{What: "commands of one member, 1,000 at once", Unit: "per second", Higher: true}, float64(done.Load())/lasts.Seconds())
	b.report.add(s.name, figure{What: "ten other leaders with a TTL of 2 s", Unit: "leases lost"}, float64(lost))
}
