package main

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// kills kills the registrar again and again, because the worst sample matters. Every other kill interrupts a series of
// commands, which leaves the survivors with logs of different lengths. Every fifth comes right after the start of a cluster,
// whose nodes have just failed to reach each other.
func kills(b *bench) {
	clusters := map[*system]*oursCluster{}
	b.watchPauses()
	for round := range b.times(50, 4) {
		for _, s := range b.systems {
			if s.configured == nil {
				continue
			}
			if round%5 == 0 {
				clusters[s] = b.start(s).(*oursCluster)
			} else {
				rest()
			}
			c := clusters[s]
			dead := b.killRegistrar(s.name, c, round%2 == 1)
			if round%5 < 4 {
				dead.start()
				c.awaitReady()
				continue
			}
			for _, p := range c.processes {
				p.Kill()
			}
		}
	}
}

// probe is a call that begins at a kill, and is repeated until it succeeds.
type probe struct {
	what string
	call func(context.Context) error
}

func (b *bench) killRegistrar(system string, c *oursCluster, busy bool) *process {
	dead := c.registrar()
	probes, closeClients := c.probes(dead)
	defer closeClients()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var writer sync.WaitGroup
	writer.Go(func() {
		for busy && c.command(ctx, dead) == nil {
			continue
		}
	})
	time.Sleep(10 * time.Millisecond) // the writer begins
	began, took := time.Now(), make([]time.Duration, len(probes))
	c.processes[dead].Signal(syscall.SIGKILL)
	each(len(probes), len(probes), func(i int) {
		await(probes[i].what, func() bool { return probes[i].call(ctx) == nil })
		took[i] = time.Since(began)
	})
	for i, p := range probes {
		b.report.add(system, figure{What: p.what, Unit: "ms"}, ms(took[i]))
	}
	b.explainDelay(system, began, began.Add(slices.Max(took)))
	writer.Wait()
	c.processes[dead].Kill()
	return c.processes[dead]
}

// probes returns the calls that must not wait long for a node that is about to die.
func (o *oursCluster) probes(dead int) (_ []probe, closeClients func()) {
	atSurvivors := func(call func(context.Context, int) error) func(context.Context) error {
		return func(ctx context.Context) error {
			var errs [2]error
			each(2, 2, func(i int) { errs[i] = call(ctx, (dead+1+i)%len(o.Nodes)) })
			return errors.Join(errs[:]...)
		}
	}
	var clients []*client.Client
	viaSDK := func(prefer transport.Preference, linearizable bool) func(context.Context) error {
		c := o.clientOf(dead, prefer)
		clients = append(clients, c)
		return func(ctx context.Context) error { return readOver(ctx, c, linearizable) }
	}
	return []probe{
			{"a linearizable read at both survivors", atSurvivors(o.read)},
			{"a command at both survivors", atSurvivors(o.command)},
			{"an SDK client of the dead node, a plain read", viaSDK(transport.OnlyHTTP2, false)},
			{"an SDK client of the dead node, a linearizable read", viaSDK(transport.OnlyHTTP2, true)},
			{"an SDK client of the dead node, a linearizable read over HTTP/3", viaSDK(transport.PreferHTTP3, true)},
		}, func() {
			for _, c := range clients {
				c.Close()
			}
		}
}

// clientOf returns a client that knows all nodes, and is connected to the given one. Each client chooses at random.
func (o *oursCluster) clientOf(node int, prefer transport.Preference) (c *client.Client) {
	certificates := value(transport.LoadCertificates(o.files("read"), nil))
	await("a client of "+o.Nodes[node].ID, func() bool {
		var dialed atomic.Value
		c = value(client.New(client.Options{Endpoints: o.grpc, Logger: slog.New(slog.DiscardHandler), Dial: func(endpoint string) (client.Conn, error) {
			dialed.Store(endpoint)
			return transport.NewChannel(transport.ChannelOptions{Address: endpoint, TLS: func() *tls.Config { return certificates.Client("") }, Prefer: prefer})
		}}))
		if readOver(context.Background(), c, true) == nil && dialed.Load() == o.grpc[node] {
			return true
		}
		c.Close()
		return false
	})
	return c
}

func (o *oursCluster) read(ctx context.Context, server int) error {
	return readOver(ctx, o.channels[server], true)
}

func readOver(ctx context.Context, conn grpc.ClientConnInterface, linearizable bool) error {
	request := &controlpb.ListLeadersRequest{Scope: "command", Linearizable: linearizable}
	_, err := controlpb.NewLeadershipRegistryServiceClient(conn).ListLeaders(ctx, request)
	return err
}
