// Command app uses the Go API that release 0.3 introduced. It is built against that release and every later one, and
// against the working tree. Never adapt it to the working tree.
//
// It prints "leading FENCE" when it is elected, and "ran" when it runs a job. A job fails unless RESULT is "succeed".
// If RESULT is "input", the job waits for its result on the standard input. If a job's call ends with an error that the
// release has a name for, the program prints "error NAME". worker.py and worker.mjs accept the first three commands too.
//
//	app run SCOPE
//	app once SCOPE KEY RESULT
//	app once-per SCOPE SECONDS RESULT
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
	"syscall"
	"time"

	"github.com/omnirelay/leadership"
	"github.com/omnirelay/leadership/adapters/api"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/adapters/raftlog"
)

// This must compile, although the field and the result have internal types.
var _ = func(l *raftlog.Log) api.Options { return api.Options{Audit: l.Trail()} }

// These change in releases that also compile ../0.4/app.go.
var (
	newClient   = client.New
	direct      bool
	namedErrors map[string]error
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	commands := map[string]func(context.Context, []string) error{"run": run, "once": once, "once-per": oncePer, "serve": serve}
	if err := commands[os.Args[1]](ctx, os.Args[2:]); err != nil {
		for name, named := range namedErrors {
			if errors.Is(err, named) {
				fmt.Println("error", name)
			}
		}
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	c, err := newClient(client.Options{TTL: 50 * time.Minute})
	if err != nil {
		return err
	}
	return errors.Join(c.Run(ctx, []client.Scope{{ID: args[0]}}, lead), c.Close())
}

func once(ctx context.Context, args []string) error {
	if needsClient(args[2]) {
		return withClient(func(c *client.Client) (bool, error) {
			return c.Once(ctx, client.Scope{ID: args[0]}, args[1], job(args[2]))
		})
	}
	_, err := leadership.Once(ctx, args[0], args[1], job(args[2]))
	return err
}

func oncePer(ctx context.Context, args []string) error {
	period, err := time.ParseDuration(args[1] + "s")
	if err != nil {
		return err
	}
	if needsClient(args[2]) {
		return withClient(func(c *client.Client) (bool, error) {
			return c.OncePer(ctx, client.Scope{ID: args[0]}, period, job(args[2]))
		})
	}
	_, err = leadership.OncePer(ctx, args[0], period, job(args[2]))
	return err
}

// needsClient reports whether the root package's client will not do. Its TTL is too short for a job that waits.
func needsClient(result string) bool { return direct || result == "input" }

func withClient(call func(*client.Client) (bool, error)) error {
	c, err := newClient(client.Options{TTL: time.Minute})
	if err != nil {
		return err
	}
	_, err = call(c)
	return errors.Join(err, c.Close())
}

func serve(ctx context.Context, args []string) error {
	settings, err := config.Load(args[1], os.Environ())
	if err != nil {
		return err
	}
	n, err := node.Start(ctx, settings, []node.Option{node.WithLogger(slog.Default())}...)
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

func lead(ctx context.Context, t leadership.Token) error {
	fmt.Println("leading", t.Fence)
	<-ctx.Done()
	return nil
}

func job(result string) func(context.Context, leadership.Token) error {
	return func(context.Context, leadership.Token) error {
		fmt.Println("ran")
		if result == "input" {
			fmt.Scanln(&result)
		}
		if result != "succeed" {
			return errors.New("told to fail")
		}
		return nil
	}
}
