// Command player makes the calls that TestFaults orders, with the Go SDK of the working tree or the last release.
//
// Each line of its input is a JSON array of orders, which faults_players_test.go describes. The orders of a line run
// one after another, and lines run concurrently. Each line of its output is "ID UNIX_SECONDS EVENT DETAIL".
// player.py and player.mjs do the same.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/etcddirect"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/direct/redisdirect"
	"github.com/omnirelay/leadership/adapters/shards"
)

type order struct {
	ID, Attempts                     int
	Scope, Key, Quiet, Shard         string
	Timeout, TTL, Cancel, Work       float64
	NoWait, Fail, Deaf, Finish, Exit bool
}

// markFinished is set by unreleased.go, which the last release cannot compile.
var markFinished func(context.Context)

// shared is opened by the first call, which must be the only one until its function has begun.
var shared *client.Client

func main() {
	for input := json.NewDecoder(os.Stdin); ; {
		var orders []order
		if input.Decode(&orders) != nil {
			return
		}
		go func() {
			for _, o := range orders {
				o.perform()
			}
		}()
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (o order) report(event string) {
	fmt.Printf("%d %f %s\n", o.ID, float64(time.Now().UnixMicro())/1e6, strings.ReplaceAll(event, "\n", " "))
}

func (o order) perform() {
	o.report("called")
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if o.Cancel > 0 {
		defer time.AfterFunc(seconds(o.Cancel), func() { o.report("cancelled"); cancel() }).Stop()
	}
	if o.Timeout > 0 {
		limited, cancel := context.WithTimeout(ctx, seconds(o.Timeout))
		defer cancel()
		ctx = limited
	}
	switch ran, err := o.call(ctx); {
	case errors.Is(err, client.ErrNoAttemptsLeft):
		o.report("returned exhausted")
	case err != nil:
		o.report("returned " + err.Error())
	case ran:
		o.report("returned ran")
	default:
		o.report("returned skipped")
	}
	if o.Exit {
		os.Exit(0)
	}
}

func (o order) call(ctx context.Context) (ran bool, err error) {
	if shared == nil {
		if shared, err = open(ctx, seconds(o.TTL)); err != nil {
			return false, err
		}
	}
	scope := client.Scope{ID: o.Scope, NoWait: o.NoWait}
	work := func(led context.Context, _ client.Token) error {
		if o.Finish {
			defer markFinished(led)
		}
		if o.Quiet == "own" {
			return o.work(ctx)
		}
		return o.work(led)
	}
	switch {
	case o.Shard != "":
		return true, o.ownShard(ctx)
	case o.Key == "":
		return true, shared.Lock(ctx, scope, work)
	}
	return shared.RunJob(ctx, client.Job{Scope: scope, Key: o.Key, Attempts: o.Attempts}, work)
}

func (o order) ownShard(ctx context.Context) error {
	set, err := shards.Open(ctx, shared, o.Scope, 1)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	workIn := func(stage string) {
		if stage == o.Shard {
			time.Sleep(seconds(o.Work))
		}
	}
	go func() {
		call := func(context.Context) error { o.report("cancelled"); stop(); workIn("call"); return nil }
		for set.Do(context.Background(), "key", call) != nil && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
	}()
	return set.RunAndDrain(ctx, 20*time.Second, shards.Callbacks{
		Gained: func(context.Context, int, client.Token) error { o.report("began"); return nil },
		Lost:   func(context.Context, int, client.Token) { workIn("lost"); o.report("ended succeeded") },
	})
}

func (o order) work(ctx context.Context) error {
	o.report("began")
	if o.Deaf {
		ctx = context.Background()
	}
	select {
	case <-ctx.Done():
		if o.report("ended stopped"); o.Quiet != "" {
			return nil
		}
		return context.Cause(ctx)
	case <-time.After(seconds(o.Work)):
	}
	if o.Fail {
		o.report("ended failed")
		return errors.New("the work failed")
	}
	o.report("ended succeeded")
	return nil
}

func open(ctx context.Context, ttl time.Duration) (*client.Client, error) {
	url, options := os.Getenv("OMNIRELAY_STORE"), client.Options{MemberID: "caller", TTL: ttl}
	switch scheme, _, _ := strings.Cut(url, ":"); scheme {
	case "":
		return client.New(options)
	case "etcd":
		return etcddirect.Open(ctx, url, options)
	case "redis":
		return redisdirect.Open(ctx, url, options)
	}
	return pgdirect.Open(ctx, url, options)
}
