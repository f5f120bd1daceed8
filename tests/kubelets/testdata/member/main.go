// Command member leads the scope in its argument, like member.py and member.mjs. Without one, it sends orders to the example
// application, and prints a line for each. Two of three orders go through the application's Service.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
)

func main() {
	c, err := client.New(client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if len(os.Args) == 1 {
		log.Fatal(sendOrders(c))
	}
	log.Fatal(c.Run(context.Background(), []client.Scope{{ID: os.Args[1]}}, func(ctx context.Context, _ client.Token) error {
		fmt.Println("leading")
		<-ctx.Done()
		fmt.Println("lost")
		return nil
	}))
}

func sendOrders(c *client.Client) error {
	orders, err := shards.Open(context.Background(), c, "orders", 64)
	if err != nil {
		return err
	}
	customer := func(r *http.Request) string { return r.URL.Path }
	transports := []http.RoundTripper{
		&http.Transport{},                        // stays with a pod, as an ingress does
		&http.Transport{DisableKeepAlives: true}, // lets the Service choose a pod each time
		orders.Transport(customer, nil),          // ignores the URL's host, and calls the owner
	}
	for n := 0; ; n++ {
		time.Sleep(50 * time.Millisecond)
		go func() {
			way := n % len(transports)
			if err := order(&http.Client{Transport: transports[way], Timeout: 10 * time.Second}, n%1000); err != nil {
				fmt.Printf("failed on transport %d: %q\n", way, err)
				return
			}
			fmt.Println("served")
		}()
	}
}

func order(web *http.Client, customer int) error {
	answer, err := web.Post(fmt.Sprint("http://orders.shop.svc.cluster.local:8080/customer-", customer), "", nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", answer.Status, text)
	}
	return err
}
