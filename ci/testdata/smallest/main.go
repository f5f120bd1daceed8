// Command smallest is the smallest program that uses direct mode.
package main

import (
	"context"
	"log"
	"os"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
)

func main() {
	ctx := context.Background()
	c, err := pgdirect.Open(ctx, os.Args[1], client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	log.Print(c.Run(ctx, []client.Scope{{ID: "billing/eu"}}, func(ctx context.Context, _ client.Token) error {
		<-ctx.Done()
		return nil
	}))
}
