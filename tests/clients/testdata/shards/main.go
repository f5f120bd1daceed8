// Command shards COUNT KEYS is a worker of the set orders, with the path as the key. It answers with its language, and drains on
// SIGTERM. It then answers late callers with 421, until its input is closed.
// KEYS is a JSON list, and /owned returns those of its keys that the worker owns.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/shards"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	c := must(connect(ctx, client.Options{Address: listener.Addr().String()}))
	defer c.Close()
	orders := must(shards.Open(ctx, c, "orders", must(strconv.Atoi(os.Args[1]))))
	var keys []string
	check(json.Unmarshal([]byte(os.Args[2]), &keys))
	http.HandleFunc("/owned", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
			return orders.Do(r.Context(), key, func(context.Context) error { return nil }) != nil
		}))
	})
	answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "go") })
	http.Handle("/", orders.Handler(func(r *http.Request) string { return r.URL.Path }, nil, answer))
	go func() { check(http.Serve(listener, nil)) }()
	fmt.Printf("listening on %s;\n", listener.Addr())
	check(orders.RunAndDrain(ctx, 20*time.Second, shards.Callbacks{}))
	fmt.Println("drained")
	must(io.Copy(io.Discard, os.Stdin))
}

func connect(ctx context.Context, o client.Options) (*client.Client, error) {
	if store := os.Getenv("OMNIRELAY_STORE"); store != "" {
		return pgdirect.Open(ctx, store, o)
	}
	return client.New(o)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
