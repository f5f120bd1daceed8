// Command orders assigns order numbers in several processes.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
)

func main() {
	slog.SetLogLoggerLevel(slog.LevelWarn) // do not log every shard
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	c, err := client.New(client.Options{Address: listener.Addr().String()})
	check(err)
	defer c.Close()
	orders, err := shards.Open(ctx, c, "orders", 1024)
	check(err)

	// The fencing token and a counter make each order number unique without storage.
	var counts [1024]atomic.Int64
	customer := func(r *http.Request) string { return r.URL.Path }
	order := func(w http.ResponseWriter, r *http.Request) {
		t, _ := client.TokenOf(r.Context())
		fmt.Fprintf(w, "order %d.%d by %s\n", t.Fence, counts[orders.Of(customer(r))].Add(1), t.Address)
	}
	server := &http.Server{Handler: orders.Handler(customer, nil, http.HandlerFunc(order))}
	go func() { check(server.Serve(listener)) }()
	fmt.Printf("curl -X POST http://%s/alice\n", listener.Addr())

	// After SIGTERM, this serves each shard until another process is ready for it, for at most 20 s.
	check(orders.RunAndDrain(ctx, 20*time.Second, shards.Callbacks{Gained: func(_ context.Context, shard int, _ client.Token) error {
		counts[shard].Store(0) // load the shard's state here, and save it in Lost
		return nil
	}}))
	time.Sleep(time.Second) // late orders are still forwarded, which needs the client
	check(server.Shutdown(context.Background()))
}

func check(err error) {
	if err != nil && !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}
