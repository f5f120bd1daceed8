// Command app leads scopes and runs jobs with the Go API of the last release. It is built against that release and against
// the working tree. worker.py and worker.mjs accept its first three commands too.
//
// It prints "leading FENCE" when it is elected, and "ran" when it runs a job. A job fails unless RESULT is "succeed".
// With OMNIRELAY_STORE, it runs in direct mode, with the TTL in COMPAT_TTL.
//
//	app run SCOPE
//	app once SCOPE KEY RESULT
//	app once-per SCOPE SECONDS RESULT    further jobs may follow either command
//	app serve --config FILE    embeds a node, runs one key of the job "embedded/job", and leads "embedded/service"
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/direct/etcddirect"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/direct/redisdirect"
	"github.com/omnirelay/leadership/adapters/node"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	commands := map[string]func(context.Context, []string) error{"run": run, "once": runJobs, "once-per": runJobs, "serve": serve}
	if err := commands[os.Args[1]](ctx, os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func newClient(ttl time.Duration) (*client.Client, error) {
	url := os.Getenv("OMNIRELAY_STORE")
	if url == "" {
		return client.New(client.Options{TTL: ttl})
	}
	ttl, err := time.ParseDuration(os.Getenv("COMPAT_TTL"))
	if err != nil {
		return nil, err
	}
	switch scheme, _, _ := strings.Cut(url, ":"); scheme {
	case "etcd":
		return etcddirect.Open(context.Background(), url, client.Options{TTL: ttl})
	case "redis":
		return redisdirect.Open(context.Background(), url, client.Options{TTL: ttl})
	}
	return pgdirect.Open(context.Background(), url, client.Options{TTL: ttl})
}

func run(ctx context.Context, args []string) error {
	c, err := newClient(50 * time.Minute)
	if err != nil {
		return err
	}
	return errors.Join(c.Run(ctx, []client.Scope{{ID: args[1]}}, lead), c.Close())
}

// runJobs takes one or more commands once and once-per, and prints "returned" after each that succeeds.
func runJobs(ctx context.Context, args []string) error {
	c, err := newClient(time.Minute)
	if err != nil {
		return err
	}
	for command := range slices.Chunk(args, 4) {
		if err = runJob(ctx, c, command); err != nil {
			break
		}
		fmt.Println("returned")
	}
	return errors.Join(err, c.Close())
}

func runJob(ctx context.Context, c *client.Client, command []string) error {
	scope, work := client.Scope{ID: command[1]}, job(command[3])
	if command[0] == "once" {
		_, err := c.Once(ctx, scope, command[2], work)
		return err
	}
	period, err := time.ParseDuration(command[2] + "s")
	if err == nil {
		_, err = c.OncePer(ctx, scope, period, work)
	}
	return err
}

func serve(ctx context.Context, args []string) error {
	settings, err := config.Load(args[2], os.Environ())
	if err != nil {
		return err
	}
	n, err := node.Start(ctx, settings, node.WithLogger(slog.Default()))
	if err != nil {
		return err
	}
	if err := n.WaitReady(ctx); err != nil {
		return errors.Join(err, n.Close())
	}
	ran, err := n.Client().Once(ctx, client.Scope{ID: "embedded/job"}, "v1", job("succeed"))
	if err != nil {
		return errors.Join(err, n.Close())
	}
	fmt.Println("ran here:", ran)
	return errors.Join(n.Run(ctx, []client.Scope{{ID: "embedded/service"}}, lead), n.Close())
}

func lead(ctx context.Context, t client.Token) error {
	fmt.Println("leading", t.Fence)
	<-ctx.Done()
	return nil
}

func job(result string) func(context.Context, client.Token) error {
	return func(context.Context, client.Token) error {
		fmt.Println("ran")
		if result != "succeed" {
			return errors.New("told to fail")
		}
		return nil
	}
}
