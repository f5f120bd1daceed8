package route_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
)

// This program serves the scope "greeter" while it leads, and calls the current leader once a second. Start a cluster
// with "make run" and run two copies: the first answers both, and the second takes over when you stop the first.
func Example() {
	ctx := context.Background()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.New(client.Options{Address: listener.Addr().String()})
	if err != nil {
		log.Fatal(err)
	}

	// The leader's side.
	var gate route.Gate
	greet := gate.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "hello from process", os.Getpid())
	}))
	go func() { log.Fatal(http.Serve(listener, greet)) }()
	go func() { log.Fatal(c.Run(ctx, []client.Scope{{ID: "greeter"}}, gate.Serve)) }()

	// The caller's side.
	web := &http.Client{Transport: route.Follow(ctx, c, "greeter").Transport("greeter", nil)}
	for range time.Tick(time.Second) {
		answer, err := web.Get("http://leader/")
		if err != nil {
			log.Print(err)
			continue
		}
		_, _ = io.Copy(os.Stdout, answer.Body)
		answer.Body.Close()
	}
}
