// Command drain is built against the release whose fixtures are written.
//
// A worker with a capacity owns some shards of the service that the argument names. A second worker takes the others, and
// then those that the first one drains.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
)

func main() {
	first := start("first", 2)
	first.awaitShards(2)
	second := start("second", 4)
	second.awaitShards(2)
	first.drain()
	second.awaitShards(2)
	second.drain()
}

type worker struct {
	gained chan int
	drain  func()
}

func start(name string, capacity int) worker {
	c, err := client.New(client.Options{Process: os.Args[1] + "-" + name, Capacity: capacity, TTL: time.Minute})
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	set, err := shards.Open(ctx, c, os.Args[1], 4)
	check(err)
	gained, ended := make(chan int, 16), make(chan struct{})
	go func() {
		defer close(ended)
		err := set.RunAndDrain(ctx, time.Minute, shards.Callbacks{Gained: func(_ context.Context, shard int, _ client.Token) error {
			gained <- shard
			return nil
		}})
		check(errors.Join(err, c.Close()))
	}()
	return worker{gained, func() { stop(); <-ended }}
}

func (w worker) awaitShards(n int) {
	for range n {
		<-w.gained
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
