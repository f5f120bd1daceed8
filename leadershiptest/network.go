package leadershiptest

import (
	"context"
	"net"
	"net/http"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// Network connects the machines of one test. A machine is identified by the host part of an address.
type Network struct {
	links *virtual.Network
}

// Cut blocks all traffic to and from a machine until [Network.Heal]. Connections stay open and their data arrives
// later, as when TCP retransmits lost packets. Any name is accepted, because the machine may start later.
func (n *Network) Cut(machine string) { n.links.Cut(machine) }

// Mute is like [Network.Cut], but blocks only what the machine sends.
func (n *Network) Mute(machine string) { n.links.Mute(machine) }

// Heal undoes [Network.Cut] and [Network.Mute].
func (n *Network) Heal(machine string) { n.links.Heal(machine) }

// Listen returns a listener for an address such as "alice:80". It is closed with the test.
func (n *Network) Listen(address string) net.Listener { return n.links.Listen(address) }

// Dial connects the machine from to an address.
func (n *Network) Dial(ctx context.Context, from, address string) (net.Conn, error) {
	return n.links.Dial(ctx, from, address)
}

// Transport returns an HTTP transport that sends requests from the machine from.
func (n *Network) Transport(from string) *http.Transport { return n.links.Transport(from) }

// DialOption makes a gRPC client connect from the machine from.
func (n *Network) DialOption(from string) grpc.DialOption { return n.links.DialOption(from) }
