package peers

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// TestANodeGetsInBesideSilence: the listener between nodes, with all that strangers can
// take of it taken.
func TestANodeGetsInBesideSilence(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		const places = 8
		nodes := w.cluster(2)
		first, second := nodes[0], nodes[1]
		second.stop()
		second.limits = transport.Limits{Connections: places, Strangers: places, HandshakeTimeout: time.Minute}
		second.serve(w.listen(second.addr))
		w.silence(second.addr, 3*places)
		first.sendUntilReceived(second, 1)
		w.silence(second.addr, 3*places)
		for number := range uint64(5) {
			first.sendUntilReceived(second, number+2)
		}
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			second.stop()
		}()
		receive(t, stopped)
	})
}

// silence opens connections on which nothing is ever said.
func (w *network) silence(address string, n int) {
	t := w.t
	t.Helper()
	for range n {
		conn, err := w.memory.Dial(t.Context(), "127.0.0.9", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
	}
}
