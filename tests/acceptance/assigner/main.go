// Command assigner is a careless coordinator for the shards of examples/coordinator. While it leads global-control, it
// keeps moving shards among the workers that its arguments name, and it does not stop when its lease ends. Once the
// cluster has another coordinator, it tries to give every shard to the process "decoy".
//
// It prints a line for each call: accepted, refused or failed, then its fencing token and "workers" or "decoy".
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	shards       = 64
	staleCalls   = 5
	betweenCalls = 50 * time.Millisecond
)

func main() {
	c, err := client.New(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(c.Run(context.Background(), []client.Scope{{ID: core.GlobalControl}}, func(lease context.Context, t client.Token) error {
		random, workers := rand.New(rand.NewPCG(t.Fence, 0)), os.Args[1:]
		anyWorker := func() string { return workers[random.IntN(len(workers))] }
		for shard, count := 0, shards; ; shard, count = random.IntN(shards), 2 {
			assign(c, t, "workers", shard, count, anyWorker)
			if lease.Err() != nil && ended(c, t) {
				break
			}
			time.Sleep(betweenCalls)
		}
		for range staleCalls {
			assign(c, t, "decoy", 0, shards, func() string { return "decoy" })
		}
		return nil
	}))
}

// assign assigns count shards, beginning with first.
func assign(c *client.Client, t client.Token, to string, first, count int, process func() string) {
	var plan []client.Assignment
	for i := range count {
		plan = append(plan, client.Assignment{Scope: fmt.Sprintf("shard/orders/%04d", (first+i)%shards), Process: process(), Member: c.MemberID()})
	}
	err := c.Assign(context.Background(), t, plan...)
	switch _, stale := fence.StaleFrom(err); {
	case err == nil:
		fmt.Println("accepted", t.Fence, to)
	case stale:
		fmt.Println("refused", t.Fence, to)
	default:
		fmt.Println("failed", t.Fence, to, err)
	}
}

// ended reports whether the cluster has ended a leadership. It does not rely on Assign to say so.
func ended(c *client.Client, t client.Token) bool {
	leaders, err := controlpb.NewLeadershipRegistryServiceClient(c).ListLeaders(context.Background(),
		&controlpb.ListLeadersRequest{Scope: t.Scope, Linearizable: true})
	return err == nil && (len(leaders.GetTokens()) == 0 || uint64(leaders.GetTokens()[0].GetFenceToken()) != t.Fence)
}
