// Command leader says who leads a scope, and then campaigns for it. Start a cluster with "make run", run this in two terminals,
// and stop the first with Ctrl-C.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/omnirelay/leadership"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	current, led, err := leadership.Leader(ctx, "billing/eu")
	if err != nil {
		log.Fatal(err)
	}
	if led {
		fmt.Println("waiting for", current.Process, "which leads with fence", current.Fence)
	}
	err = leadership.Run(ctx, "billing/eu", func(ctx context.Context, t leadership.Token) error {
		fmt.Println("leading with fence", t.Fence)
		<-ctx.Done() // do the leader's work until ctx ends, and send t.Fence with every write
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
}
