package leadership_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/omnirelay/leadership"
)

// Start a cluster with "leaderd dev", and run this program in two terminals. One process prints, and
// the other takes over when you stop the first with Ctrl-C.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	err := leadership.Run(ctx, "billing/eu", func(ctx context.Context, t leadership.Token) error {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for ctx.Err() == nil {
			fmt.Println("working with fencing token", t.Fence)
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
		return nil // Run campaigns again, unless its own context has ended
	})
	if err != nil {
		log.Print(err)
	}
}

// Run campaigns again when the function returns, so a task that must not repeat cancels Run first.
// Every process that runs this program does the task once, and never two of them at the same time.
func ExampleRun_once() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	err := leadership.Run(ctx, "billing/migration", func(_ context.Context, t leadership.Token) error {
		defer cancel()
		fmt.Println("migrating with fencing token", t.Fence)
		return nil // Run logs an error from here, but does not return it
	})
	if err != nil {
		log.Print(err)
	}
}
