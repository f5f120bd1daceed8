package peers

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// network connects the nodes of one test.
type network struct {
	t      *testing.T
	dialer func(*net.Dialer) resolve.DialFunc
	memory *virtual.Network // nil on loopback
	ports  int
}

// inMemory returns a network for a test in virtual time.
func inMemory(t *testing.T) *network {
	memory := virtual.NewNetwork(0)
	memory.Buffer = 64 // a megabyte of TLS records
	t.Cleanup(memory.Close)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return memory.Dial(ctx, "127.0.0.1", address)
	}
	return &network{t: t, memory: memory, dialer: func(*net.Dialer) resolve.DialFunc { return dial }}
}

// onLoopback returns the machine's network, for a test of sockets or name resolution in real time.
func onLoopback(t *testing.T) *network { return &network{t: t, dialer: resolve.Dialer} }

func (w *network) newPeers(o Options) (*Peers, error) {
	if w.memory == nil {
		return New(o)
	}
	return newPeers(o, w.dialer)
}

// listen listens at an address. Port 0 selects a free port.
func (w *network) listen(address string) net.Listener {
	w.t.Helper()
	if w.memory != nil {
		if address == "127.0.0.1:0" {
			w.ports++
			address = fmt.Sprint("127.0.0.1:", 1000+w.ports)
		}
		return w.memory.Listen(address)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		w.t.Fatal(err)
	}
	return l
}
