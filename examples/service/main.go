// Command service is a service whose three processes form their own cluster and elect a leader, without leaderd.
// docs/build/embedding.md shows how to create its certificates and run it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
)

func main() {
	id := flag.String("id", "a", "this process, one of the peers")
	peers := flag.String("peers", "a=127.0.0.1:7501,b=127.0.0.1:7502,c=127.0.0.1:7503", "all processes, as id=host:port")
	flag.Parse()

	c := config.Default()
	c.ClusterID, c.NodeID, c.DataDir = "service", *id, "data/"+*id
	c.TLS = config.TLS{CA: "tls/ca.pem", Cert: "tls/" + *id + ".pem", Key: "tls/" + *id + "-key.pem"}
	c.Listeners.HTTP, c.Listeners.GRPC = "127.0.0.1:0", "127.0.0.1:0" // choose fixed ports to use omnirelay
	for peer := range strings.SplitSeq(*peers, ",") {
		name, address, _ := strings.Cut(peer, "=")
		c.Peers = append(c.Peers, config.Peer{ID: name, Address: address})
		if name == *id {
			c.Listeners.Peer = address
		}
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	n, err := node.Start(ctx, &c)
	if err != nil {
		log.Fatal(err)
	}
	err = n.Run(ctx, []client.Scope{{ID: "billing"}}, func(ctx context.Context, t client.Token) error {
		fmt.Println("leading with fence", t.Fence)
		<-ctx.Done() // do the leader's work until ctx ends, and send t.Fence with every write
		return nil
	})
	if err := errors.Join(err, n.Close()); err != nil {
		log.Fatal(err)
	}
}
