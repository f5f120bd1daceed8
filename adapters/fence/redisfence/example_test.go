//go:build setup

package redisfence_test

import (
	"context"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/fence/redisfence"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// The fence is checked and raised in the script of the effect.
func ExampleEffect_Run() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "redis")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	server, err := storeserver.Start(ctx, storeserver.Options{Kind: storeserver.Redis, Dir: dir})
	if err != nil {
		panic(err)
	}
	defer server.Kill()
	client := redis.NewClient(&redis.Options{Addr: server.Address(), DisableIdentity: true})
	defer func() { _ = client.Close() }()

	guard, err := redisfence.New(client, "app:")
	if err != nil {
		panic(err)
	}
	if err := guard.Fit(ctx); err != nil { // does this Redis keep what it acknowledged?
		panic(err)
	}
	const scope = "shard/demo/07"
	set := redisfence.NewEffect(`return redis.call('HSET', keys[1], 'worker', args[1])`)
	assign := func(fence uint64, worker string) error {
		_, err := set.Run(ctx, guard, scope, fence, []string{guard.Key(scope, "assignment")}, worker)
		return err
	}
	fmt.Println(assign(41, "w1"))
	fmt.Println(assign(42, "w2"))
	fmt.Println(assign(41, "w3"))
	fmt.Println(client.HGet(ctx, guard.Key(scope, "assignment"), "worker").Val())
	// Output:
	// <nil>
	// <nil>
	// stale leader of "shard/demo/07": fence 41, at least 42 is required
	// w2
}
