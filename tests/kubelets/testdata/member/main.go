// Command member leads the scope in its argument, like member.py and member.mjs. Without one, it sends orders to the example
// application, and prints a line for each.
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
	routed := &http.Client{Transport: orders.Transport(customer, nil), Timeout: 10 * time.Second}
	for n := 0; ; n++ {
		time.Sleep(50 * time.Millisecond)
		go func() {
			if err := order(routed, n%1000); err != nil {
				fmt.Printf("failed %q\n", err)
				return
			}
			fmt.Println("served")
		}()
	}
}

func order(routed *http.Client, customer int) error {
	answer, err := routed.Post(fmt.Sprint("http://owner/customer-", customer), "", nil)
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
