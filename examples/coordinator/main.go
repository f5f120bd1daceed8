// Command coordinator is a sharded order service. Its argument selects the role: coordinator, worker, ledger or client.
//
// docs/start/tutorial.md starts one ledger, one client, and several workers and coordinators beside `make run`. The ledger keeps
// its high-water marks in ledger.marks; delete that file if you switch clusters. On several machines, give each worker a reachable
// -listen address, and give the ledger and the workers the same -ledger. The example uses plain HTTP, and its ledger trusts any
// caller. docs/build/fencing.md shows how to refuse forged fencing tokens, and how to guard PostgreSQL instead.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/shards"
)

var (
	listen   = flag.String("listen", "127.0.0.1:0", "address of this worker")
	ledgerAt = flag.String("ledger", "127.0.0.1:7400", "address of the ledger")
	broken   = flag.Bool("broken", false, "hang while opening a shard, as a bad release might")
	confirm  = flag.Bool("confirm", false, "wait for Enter before each assignment, and then send it even if the lease has ended")
)

const drainWithin = 20 * time.Second

func main() {
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelWarn) // do not log every shard
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	roles := map[string]func(context.Context){"coordinator": coordinator, "worker": worker, "ledger": ledger, "client": customers}
	if flag.NArg() != 1 || roles[flag.Arg(0)] == nil {
		log.Fatal("usage: coordinator [FLAGS] coordinator|worker|ledger|client")
	}
	roles[flag.Arg(0)](ctx)
}

// coordinator balances the shards for as long as it leads global-control.
func coordinator(ctx context.Context) {
	c, orders := open(ctx, "")
	defer c.Close()
	check(c.Run(ctx, []client.Scope{{ID: "global-control"}}, func(ctx context.Context, t client.Token) error {
		co, err := orders.Coordinate(t, "http://worker/load", nil)
		for err == nil {
			err = balance(ctx, co, t)
		}
		fmt.Printf("stopped under fence %d: %v\n", t.Fence, err)
		return err
	}))
}

func balance(ctx context.Context, co *shards.Coordinator, t client.Token) error {
	loads, err := co.Loads(ctx)
	if err != nil {
		return err
	}
	plan := shards.Balance(loads) // your own policy goes here
	if len(plan) == 0 {
		return nil
	}
	if *confirm {
		fmt.Printf("planned %d assignments under fence %d\n", len(plan), t.Fence)
		_, _ = fmt.Scanln()
		ctx = context.WithoutCancel(ctx) // like a process that was paused after its last check
	}
	if err = co.Assign(ctx, plan); err == nil {
		fmt.Printf("assigned %d shards under fence %d\n", len(plan), t.Fence)
	}
	return err
}

// worker writes the orders of its shards to the ledger, and reports their load.
func worker(ctx context.Context) {
	listener := must(net.Listen("tcp", *listen))
	c, orders := open(ctx, listener.Addr().String())
	defer c.Close()
	fenced := &http.Client{Transport: client.StampRequests(nil)}
	mux := http.NewServeMux()
	mux.Handle("GET /load", orders.LoadHandler())
	mux.Handle("GET /readyz", orders.ReadyHandler())
	mux.Handle("POST /", orders.Handler(customer, nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		orders.AddLoad(customer(r), 1)
		t, _ := client.TokenOf(r.Context())
		if _, err := post(r.Context(), fenced, "http://"+*ledgerAt+"/"+t.Scope, c.Process()+" "+customer(r)); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, c.Process())
	})))
	server := &http.Server{Handler: mux}
	go func() { check(server.Serve(listener)) }()
	check(orders.RunAndDrain(ctx, drainWithin, shards.Callbacks{Gained: load}))
	time.Sleep(time.Second) // late orders are still forwarded, which needs the client
	check(server.Shutdown(context.Background()))
}

// load is where a real worker reads the state of a shard.
func load(ctx context.Context, shard int, _ client.Token) error {
	if *broken {
		log.Printf("shard %d: waiting for the database", shard)
		<-ctx.Done()
	}
	return ctx.Err()
}

// ledger is the guarded resource. It prints each write, and refuses those of a shard's former owners.
func ledger(ctx context.Context) {
	marks := must(fence.OpenFile("ledger.marks"))
	defer func() { check(marks.Close()) }()
	guard := must(fence.New(ctx, fence.Options{Marks: marks}))
	write := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		order, err := io.ReadAll(io.LimitReader(r.Body, 1024))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		by, _ := fence.From(r.Context())
		fmt.Printf("%s %d %q\n", by.Scope, by.Fence, order)
	})
	scope := func(r *http.Request) (string, error) { return strings.TrimPrefix(r.URL.Path, "/"), nil }
	listener := must(net.Listen("tcp", *ledgerAt))
	fmt.Println("listening on", listener.Addr())
	go func() { check(http.Serve(listener, guard.Handler(write, scope))) }()
	<-ctx.Done()
}

// customers sends 400 orders a second, a third of them for 3 of the 1,000 customers, and counts who answers.
func customers(ctx context.Context) {
	c, orders := open(ctx, "")
	defer c.Close()
	routed := &http.Client{Transport: orders.Transport(customer, nil), Timeout: 10 * time.Second}
	pick := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.1, 1, 999)
	answers, counts := make(chan string), map[string]int{}
	for send, report := time.Tick(time.Second/400), time.Tick(2*time.Second); ctx.Err() == nil; {
		select {
		case <-send:
			url := fmt.Sprint("http://owner/customer-", pick.Uint64())
			go func() {
				by, err := post(ctx, routed, url, "")
				if err != nil {
					by = "failed"
					log.Print(err)
				}
				answers <- by
			}()
		case by := <-answers:
			counts[by]++
		case <-report:
			fmt.Printf("orders %s\n", must(json.Marshal(counts)))
			clear(counts)
		}
	}
}

func customer(r *http.Request) string { return r.URL.Path }

func open(ctx context.Context, address string) (*client.Client, *shards.Set) {
	c := must(client.New(client.Options{Address: address}))
	return c, must(shards.Open(ctx, c, "orders", 64))
}

func post(ctx context.Context, web *http.Client, url, body string) (string, error) {
	answer, err := web.Do(must(http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))))
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", answer.Status, text)
	}
	return string(text), err
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil && !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}
