package shards_test

import (
	"context"
	"log"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
)

// A worker serves its readiness probe beside its sharded routes, before it campaigns.
func ExampleSet_ReadyHandler() {
	ctx := context.Background()
	c, err := client.New(client.Options{Address: "10.0.0.7:8080"})
	check(err)
	defer c.Close()
	orders, err := shards.Open(ctx, c, "orders", 64)
	check(err)

	customer := func(r *http.Request) string { return r.URL.Path }
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", orders.ReadyHandler())
	mux.Handle("/", orders.Handler(customer, nil, http.NotFoundHandler()))
	go func() { check(http.ListenAndServe(":8080", mux)) }()

	check(orders.RunAndDrain(ctx, 20*time.Second, shards.Callbacks{Gained: func(_ context.Context, shard int, _ client.Token) error {
		log.Println("loading shard", shard) // if this fails or hangs for the first shards, so does the probe
		return nil
	}}))
}
