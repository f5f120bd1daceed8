package node_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// This example runs a cluster of one node, and leads a scope through it. The program in examples/service has three.
func Example() {
	check := func(err error) {
		if err != nil {
			log.Panic(err)
		}
	}
	dir, err := os.MkdirTemp("", "node")
	check(err)
	defer os.RemoveAll(dir)

	c := config.Default()
	c.ClusterID, c.NodeID, c.DataDir = "example", "a", filepath.Join(dir, "data")
	c.Listeners.HTTP, c.Listeners.GRPC, c.Listeners.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	c.Peers = []config.Peer{{ID: "a", Address: "127.0.0.1:7413"}} // only other nodes would call this address

	// In production, "omnirelay cert" issues these files.
	c.TLS = config.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "a.pem"), Key: filepath.Join(dir, "a-key.pem")}
	ca, err := transport.NewAuthority(c.ClusterID)
	check(err)
	certificate, err := ca.IssueNode(c.NodeID, "127.0.0.1")
	check(err)
	check(errors.Join(os.WriteFile(c.TLS.CA, ca.CertPEM(), 0o600), certificate.Save(c.TLS.Cert, c.TLS.Key)))

	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	n, err := node.Start(ctx, &c, node.WithLogger(slog.New(slog.DiscardHandler)))
	check(err)
	err = n.Run(ctx, []client.Scope{{ID: "billing"}}, func(_ context.Context, t client.Token) error {
		fmt.Println("leading", t.Scope)
		cancel() // stands for a shutdown signal
		return nil
	})
	check(errors.Join(err, n.Close()))
	// Output: leading billing
}
