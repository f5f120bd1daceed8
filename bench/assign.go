package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

const (
	// workerCommand makes this program a worker of the assign row.
	workerCommand  = "shard-worker"
	assignedShards = 1000
	// assignTTL keeps the leases alive while 20 processes start on a small machine. No handover waits for a lease.
	assignTTL = time.Minute

	// onlyGrants lets every member lead and assign, and changes no default.
	onlyGrants = `access: {grants: [{match: "spiffe://bench/member/*", scopes: [{id: "*", assigns: ["*"]}]}]}
`
	// rebalanced are the settings of a cluster for a sharded service. Its limits are the defaults.
	rebalanced = onlyGrants + "log: {level: warn}\n"
	// coordinated is for the rows that assign every shard, whose start the rebalancer would only slow.
	coordinated = rebalanced + "rebalanceInterval: \"off\"\n"
)

// assign moves every one of 1,000 shards to another of 20 processes, while routed calls go on. Its workers do not
// forward calls for shards that they have lost.
func assign(b *bench) {
	for _, s := range b.systems {
		if s.coordinated == nil {
			continue
		}
		service := b.startSharded(s.coordinated, assignedShards)
		for range 20 {
			service.startWorker(value(os.Executable()), workerCommand)
		}
		coordinator, _ := service.coordinate()
		service.deal(coordinator, 0)
		for round := range b.times(10, 3) {
			time.Sleep(500 * time.Millisecond) // until the last round's work has ended
			nodes, workers := useOf(service.nodes).cpu, useOf(service.workers).cpu
			stop := service.call()
			took := service.deal(coordinator, round+1)
			calls := stop()
			const what = "1,000 shards reassigned among 20 processes, "
			b.report.add(s.name, figure{What: what + "until the caller knows all new owners", Unit: "ms"}, ms(took))
			b.report.add(s.name, figure{What: what + "routed calls", Unit: "calls", Higher: true}, float64(calls.made))
			b.report.add(s.name, figure{What: what + "routed calls that failed", Unit: "calls"}, float64(calls.failed))
			b.report.add(s.name, figure{What: what + "slowest routed call", Unit: "ms"}, ms(calls.slowest))
			b.report.add(s.name, figure{What: what + "CPU time of the nodes", Unit: "ms"}, 1000*(useOf(service.nodes).cpu-nodes))
			b.report.add(s.name, figure{What: what + "CPU time of the workers", Unit: "ms"}, 1000*(useOf(service.workers).cpu-workers))
			if calls.lastError != nil {
				b.report.remark("assign", "a routed call failed: "+calls.lastError.Error())
			}
		}
		b.cleanUp()
	}
}

func pathOf(r *http.Request) string { return r.URL.Path }

// workUntilKilled owns shards, and answers every call at once.
func workUntilKilled() {
	slog.SetLogLoggerLevel(slog.LevelWarn)
	listener := value(net.Listen("tcp", "127.0.0.1:0"))
	c := value(client.New(client.Options{Address: listener.Addr().String(), TTL: assignTTL}))
	set := value(shards.Open(context.Background(), c, "orders", assignedShards))
	go func() {
		must(http.Serve(listener, set.Handler(pathOf, nil, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))))
	}()
	must(set.Run(context.Background(), shards.Callbacks{}))
}

// sharded is a service named orders on a cluster of its own. All of its processes share one certificate.
type sharded struct {
	b              *bench
	file           string // the cluster file
	client         *client.Client
	set            *shards.Set
	count          int
	nodes, workers []*process
}

func (b *bench) startSharded(start func(dir string) cluster, count int) *sharded {
	o := b.keep(start).(*oursCluster)
	must(o.Admit("member", transport.Identity{Kind: transport.KindMember, Name: "orders"}))
	must(os.WriteFile(o.Path(), localcluster.Encode(o.File()), 0o600))
	c := value(client.New(client.Options{Endpoints: o.grpc, TLS: o.files("member"), TTL: assignTTL,
		Witness: client.NoWitness, Logger: slog.New(slog.DiscardHandler)}))
	b.cleanup = append(b.cleanup, func() { c.Close() })
	return &sharded{b: b, file: o.Path(), client: c, set: value(shards.Open(context.Background(), c, "orders", count)), count: count,
		nodes: o.servers()}
}

// start runs a process of the service in the cluster's directory.
func (s *sharded) start(name string, command ...string) *process {
	dir := filepath.Dir(s.file)
	env := []string{"env", "-C", dir, client.ClusterVariable + "=" + s.file, client.ProcessVariable + "=" + name, "OMNIRELAY_WITNESS=off"}
	p := &process{name: name, log: filepath.Join(dir, name+".log"), command: append(env, command...)}
	p.start()
	s.b.cleanup = append(s.b.cleanup, p.Kill)
	return p
}

func (s *sharded) startWorker(command ...string) {
	s.workers = append(s.workers, s.start(fmt.Sprint("worker-", len(s.workers)), command...))
}

// coordinate waits for all workers and shards, and has this process lead global-control until resign is called.
func (s *sharded) coordinate() (_ *shards.Coordinator, resign func()) {
	ctx, cancel := context.WithCancel(context.Background())
	s.b.cleanup = append(s.b.cleanup, cancel)
	await("all workers and shards", func() bool {
		time.Sleep(200 * time.Millisecond)
		processes, err := s.client.Processes(ctx, "shard/orders/*")
		owners, _ := s.set.Table().Leaders()
		return err == nil && len(processes) == len(s.workers) && len(owners) == s.count
	})
	elected := make(chan client.Token, 1)
	go func() {
		_ = s.client.Run(ctx, []client.Scope{{ID: core.GlobalControl}}, func(ctx context.Context, t client.Token) error { // next reports a failure
			select {
			case elected <- t:
			default:
			}
			<-ctx.Done()
			return nil
		})
	}()
	return value(s.set.Coordinate(next("leading global-control", elected), "http://worker/load", nil)), cancel
}

// deal assigns the shards to the workers in turn, beginning with the given one, and returns how long it takes until the
// routing table agrees.
func (s *sharded) deal(c *shards.Coordinator, first int) time.Duration {
	plan := map[int]string{}
	for shard := range s.count {
		plan[shard] = s.workers[(first+shard)%len(s.workers)].name
	}
	began := time.Now()
	must(c.Assign(context.Background(), plan))
	await("the assigned owners", func() bool {
		owners, _ := s.set.Table().Leaders()
		for shard, worker := range plan {
			if owners[s.set.Scope(shard)].Process != worker {
				return false
			}
		}
		return true
	})
	return time.Since(began)
}

// routedCalls are the results of some calls.
type routedCalls struct {
	made, failed int
	slowest      time.Duration
	lastError    error
}

// call starts a POST for a random key every millisecond until stop is called. It waits only if 256 calls are under way.
func (s *sharded) call() (stop func() routedCalls) {
	base := &http.Transport{MaxIdleConnsPerHost: 64}
	web := &http.Client{Transport: s.set.Transport(pathOf, base)}
	var mu sync.Mutex
	var results routedCalls
	one := func() {
		began := time.Now()
		err := postNothing(web, fmt.Sprint("http://owner/", rand.Uint32()))
		mu.Lock()
		defer mu.Unlock()
		results.made++
		results.slowest = max(results.slowest, time.Since(began))
		if err != nil {
			results.failed, results.lastError = results.failed+1, err
		}
	}
	stopped, slots := make(chan struct{}), make(chan struct{}, 256)
	var calls sync.WaitGroup
	calls.Go(func() {
		for tick := time.Tick(time.Millisecond); ; {
			select {
			case <-tick:
				slots <- struct{}{}
				calls.Go(func() { one(); <-slots })
			case <-stopped:
				return
			}
		}
	})
	return func() routedCalls {
		close(stopped)
		calls.Wait()
		base.CloseIdleConnections()
		return results
	}
}

func postNothing(web *http.Client, url string) error {
	answer, err := web.Post(url, "", nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", answer.Status, text)
	}
	return err
}
