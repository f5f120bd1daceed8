package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// killNodes kills the node that leads global-control, in turn as the registrar and as a follower.
func (b *bench) killNodes(s *system) {
	c := b.keep(s.idle).(*oursCluster)
	for round := range b.times(40, 2) {
		victim, system := c.registrar(), s.name+", a node that is the registrar"
		if round%2 == 0 {
			victim, system = (victim+1)%len(c.Nodes), s.name+", a node"
		}
		survivor := (victim + 1) % len(c.Nodes)
		c.giveGlobalControl(victim)
		elections, stop := c.watchElections(survivor)
		rest()
		began := time.Now()
		c.processes[victim].Kill()
		b.succeeded(system, began, next("the successor", elections))
		stop()
		c.processes[victim].start()
		c.awaitReady()
	}
}

func (o *oursCluster) giveGlobalControl(node int) {
	ctx, id := context.Background(), o.Nodes[node].ID
	await(id+" leads "+core.GlobalControl, func() bool {
		leaders, err := o.registry(node).ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: core.GlobalControl, Linearizable: true})
		if err == nil && len(leaders.GetTokens()) == 1 && leaders.GetTokens()[0].GetLeaderId() == id {
			return true
		}
		_, _ = o.registry(node).Transfer(ctx, &controlpb.TransferRequest{Scope: core.GlobalControl, ToMember: id}) // refused until the node campaigns
		return false
	})
}

// watchElections tells when a subscriber at one node learns of a new leader of global-control.
func (o *oursCluster) watchElections(node int) (_ <-chan time.Time, stop func()) {
	c := value(client.New(client.Options{
		Endpoints: o.grpc[node : node+1], OnlyEndpoints: true, TLS: o.files("read"), Prefer: transport.OnlyHTTP2, Logger: slog.New(slog.DiscardHandler),
	}))
	ctx, cancel := context.WithCancel(context.Background())
	elections, subscribed := newActs(1), newActs(1)
	go func() {
		for event, err := range c.Events(ctx, client.Watch{Scope: core.GlobalControl}) {
			switch {
			case err != nil:
				fmt.Fprintln(os.Stderr, "bench: a subscriber was refused:", err)
			case event.Reason == core.ReasonSnapshotEnd:
				subscribed.began(0)
			case event.Kind == core.EventElected.String():
				elections.began(0)
			}
		}
	}()
	next("a subscription", subscribed[0])
	return elections[0], func() { cancel(); _ = c.Close() }
}
