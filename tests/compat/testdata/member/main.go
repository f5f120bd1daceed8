// Command member campaigns for all shards of one namespace. It is built against the last release and the working tree.
//
// It prints "gained SCOPE FENCE" and "lost SCOPE FENCE CAUSE". A line with a scope on its standard input makes it resign
// that scope. It closes its session when the input ends.
//
// usage: member ID NAMESPACE TTL CA CERT KEY ENDPOINT...
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
)

func main() {
	ttl, err := time.ParseDuration(os.Args[3])
	check(err)
	c, err := client.New(client.Options{
		MemberID:  os.Args[1],
		TTL:       ttl,
		TLS:       transport.Files{CA: os.Args[4], Cert: os.Args[5], Key: os.Args[6]},
		Endpoints: os.Args[7:],
		Logger:    slog.Default(),
	})
	check(err)

	var resigners sync.Map // from a scope to the function that resigns it
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			if resign, ok := resigners.Load(lines.Text()); ok {
				resign.(context.CancelCauseFunc)(errors.New("resigned"))
			}
		}
	}()
	check(c.Run(ctx, []client.Scope{{Kind: "shard", Namespace: os.Args[2]}}, func(ctx context.Context, token client.Token) error {
		ctx, resign := context.WithCancelCause(ctx)
		defer resign(nil)
		resigners.Store(token.Scope, resign)
		fmt.Println("gained", token.Scope, token.Fence)
		<-ctx.Done()
		fmt.Println("lost", token.Scope, token.Fence, context.Cause(ctx))
		return nil
	}))
	check(c.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
