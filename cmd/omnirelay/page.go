package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/omnirelay/leadership/adapters/page"
)

var pageVerb = verb{
	use: "page", short: "Show the cluster to this machine's browsers: who leads what, live",
	long: "Serves the page of the nodes on this machine, with your certificate, until it is interrupted. Everybody on this\n" +
		"machine can open it and do what the certificate allows: of those in the cluster file it takes operate, with which\n" +
		"scopes can be moved and members drained, or else read.",
	example: "  omnirelay mesh page --port 8080",
	shows:   []string{"operate", "read", "admin", "member"}, flags: "port", run: (*asker).servePage,
}

func (a *asker) servePage(ctx context.Context) error {
	var nodes []string
	for _, n := range a.cluster.Nodes {
		if n.HTTP != "" && (a.node == "" || a.node == n.GRPC) {
			nodes = append(nodes, strings.TrimSuffix(strings.TrimPrefix(n.HTTP, "https://"), "/"))
		}
	}
	if len(nodes) == 0 {
		return fmt.Errorf("no node to show: name the https URLs of the nodes in the cluster file")
	}
	server, err := page.Listen(fmt.Sprintf("127.0.0.1:%d", a.port), nodes, a.tls)
	if err != nil {
		return fmt.Errorf("--port: %w", err)
	}
	fmt.Fprintf(a.out, "http://%s\n", server.Addr)
	<-ctx.Done()
	return server.Close()
}
