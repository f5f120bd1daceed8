package peers

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// Neither the configuration nor the registry may hide the other's address, because either can be the stale one.
func TestAPeerIsFoundAtWhicheverAddressIsRight(t *testing.T) {
	for _, stale := range []string{"registry", "configuration"} {
		virtual.Run(t, stale, func(t *testing.T) {
			w := inMemory(t)
			a := authority(t, testCluster)
			two, other := w.openNode(a, "two"), w.openNode(a, "other") // another node has taken the old address
			two.stop()
			configured, recorded := two.addr, other.addr
			if stale == "configuration" {
				configured, recorded = recorded, configured
			}
			one := w.openNode(a, "one", &testNode{id: two.id, name: "two", addr: configured})
			one.peers.SetNodes([]Node{{ID: two.id, Name: "two", Address: recorded}}, nil)
			two.serve(w.listen(two.addr))
			one.sendUntilReceived(two, 1)
			if got := one.peers.Nodes(); !slices.Contains(got, Node{registry.NodeIDOf("two"), "two", two.addr}) {
				t.Errorf("audit records would be fetched from %v", got)
			}
		})
	}
}

func TestWhenAnAddressEndsTheCurrentAttempt(t *testing.T) {
	for name, c := range map[string]struct {
		connected, aborted bool
		from               source
		before             string
	}{
		"the registry repeats old news": {connected: true, from: recorded, before: "c:1"},
		"a peer has a second address":   {connected: true, from: announced},
		"a peer has moved":              {connected: true, from: announced, before: "a:1", aborted: true},
		"a peer calls during a dial":    {from: announced, aborted: true},
	} {
		r, aborted := &route{}, false
		r.addresses[configured], r.addresses[c.from] = "a:1", c.before
		r.begin("a:1", func() { aborted = true })
		if c.connected {
			r.succeeded()
		}
		r.learn(c.from, "b:1")
		if aborted != c.aborted || (r.best() == "b:1") != c.aborted {
			t.Errorf("%s: aborted is %v, and the next address is %s", name, aborted, r.best())
		}
	}
}

func TestAHealthCheckLogsNothing(t *testing.T) {
	w := onLoopback(t)
	n := w.openNode(authority(t, testCluster), "node")
	conn := w.dial(n.addr, nil).(*net.TCPConn)
	_ = conn.CloseWrite()
	_ = end(t, conn)
	if text := n.log.String(); strings.Contains(text, "WARN") {
		t.Errorf("logged %q", text)
	}
}
