// Gopeer is the Go side of the tests in clients/node. It prints one line for each result.
//
//	gopeer call SCOPE URL   leads the scope, and posts to the URL through the SDK whenever a line arrives on standard input
//	gopeer guard MARKS      serves HTTP behind the Go guard, with the path as the scope, and prints its URL
//	gopeer periods          prints the key and schedule for each line "UNIX-MILLISECONDS PERIOD ZONE"
//	gopeer shards NAME N    is a worker of a set, with the path as the key; it prints its address, and drains when its input ends
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/shards"
)

func main() {
	switch os.Args[1] {
	case "call":
		call(os.Args[2], os.Args[3])
	case "guard":
		guard()
	case "periods":
		periods()
	case "shards":
		worker(os.Args[2], must(strconv.Atoi(os.Args[3])))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func call(scope, url string) {
	web := &http.Client{Transport: client.StampRequests(nil)}
	c := must(client.New(client.Options{TTL: time.Minute}))
	log.Fatal(c.Run(context.Background(), []client.Scope{{ID: scope}}, func(ctx context.Context, t client.Token) error {
		fmt.Println("leading", t.Fence)
		for input := bufio.NewScanner(os.Stdin); input.Scan(); {
			response := must(web.Do(must(http.NewRequestWithContext(ctx, http.MethodPost, url, nil))))
			if stale, ok := fence.StaleResponse(response); ok {
				fmt.Println("stale", stale.Scope, stale.Fence, stale.Required)
			} else {
				fmt.Println("status", response.StatusCode)
			}
			_ = response.Body.Close()
		}
		os.Exit(0)
		return nil
	}))
}

func guard() {
	g := must(fence.New(context.Background(), fence.Options{Marks: must(fence.OpenFile(os.Args[2]))}))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println("listening http://" + listener.Addr().String())
	scope := func(r *http.Request) (string, error) { return r.URL.Path[1:], nil }
	log.Fatal(http.Serve(listener, g.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), scope)))
}

func worker(name string, count int) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	prepare := func(context.Context, client.Token) error { return nil }
	c := must(client.New(client.Options{TTL: time.Minute, Address: listener.Addr().String(), Prepare: prepare}))
	set := must(shards.Open(context.Background(), c, name, count))
	key := func(r *http.Request) string { return r.URL.Path[1:] }
	answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "go") })
	go func() { log.Fatal(http.Serve(listener, set.Handler(key, nil, answer))) }()
	fmt.Println("listening", listener.Addr())

	ctx, drain := context.WithCancel(context.Background())
	go func() { _, _ = io.Copy(io.Discard, os.Stdin); drain() }()
	fmt.Println("drained", set.RunAndDrain(ctx, time.Hour, shards.Callbacks{}))
	select {} // it forwards calls until it is killed
}

func periods() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var at int64
		var text, zone string
		must(fmt.Sscan(input.Text(), &at, &text, &zone))
		period := must(client.ParsePeriod(text))
		period.Location = must(time.LoadLocation(zone))
		fmt.Println(period.Start(time.UnixMilli(at)).Format(time.RFC3339Nano), period)
	}
}
