package streams

import (
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// AddressesHeader returns the header [transport.AddressesHeader]. An address that several nodes announce is a load balancer's.
func (s *Server) AddressesHeader() metadata.MD {
	nodes := map[string]int{}
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		for _, n := range g.NodeTable() {
			nodes[n.GetGrpcAddress()]++
		}
	})
	header := metadata.MD{}
	for address, n := range nodes {
		if n == 1 && address != "" && !strings.ContainsFunc(address, func(r rune) bool { return r <= ' ' || r > '~' }) {
			header.Append(transport.AddressesHeader, address)
		}
	}
	return header
}
