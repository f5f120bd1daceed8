package peers

import (
	"net"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/transport"
)

// TestANodeGetsInBesideSilence: the listener between nodes, with all that strangers can
// take of it taken.
func TestANodeGetsInBesideSilence(t *testing.T) {
	const places = 8
	nodes := cluster(t, 2)
	first, second := nodes[0], nodes[1]
	second.stop()
	second.limits = transport.Limits{Connections: places, Strangers: places, HandshakeTimeout: time.Minute}
	second.serve(listen(t, second.addr))
	silence(t, second.addr, 3*places)
	first.sendUntilReceived(second, 1)
	silence(t, second.addr, 3*places)
	for number := range uint64(5) {
		first.sendUntilReceived(second, number+2)
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		second.stop()
	}()
	receive(t, stopped)
}

// silence opens connections on which nothing is ever said.
func silence(t *testing.T, address string, n int) {
	t.Helper()
	stranger := net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}}
	for range n {
		conn, err := stranger.DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
	}
}
