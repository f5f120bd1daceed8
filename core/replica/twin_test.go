package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

func TestTwoNodesWithOneIDAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		registrar bool
		address   string
	}{
		"as registrar":         {registrar: true},
		"with other addresses": {address: "10.0.0.9:7412"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 3, func(c *log.Config) { c.Store, c.Addresses.Peer = true, fmt.Sprintf("10.0.0.%d:7412", c.ID) })
			b.run(3 * time.Second)
			first := b.registrar()
			if !c.registrar {
				first = b.others(first)[0]
			}
			second := &benchNode{b: b, id: 9, cfg: first.cfg, log: &benchLog{}}
			second.cfg.Seed += 1000
			core.DefaultTo(&c.address, first.cfg.Addresses.Peer)
			second.cfg.Addresses.Peer = c.address
			b.nodes[second.id] = second
			b.start(second.id)
			named := func() bool {
				reasons := first.replica.Status().NotReadyReason + second.replica.Status().NotReadyReason
				return strings.Contains(reasons, fmt.Sprintf("two running nodes have the id node-%d", first.id))
			}
			b.until(20*time.Second, "word of the second node", named)
			second.down = true
			b.until(20*time.Second, "readiness", func() bool { return first.replica.Status().Ready })
		})
	}
}

// The log holds many addresses of this node, which its earlier processes announced.
func TestANodeThatMovesIsNoTwin(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) { c.Store = true })
	b.run(3 * time.Second)
	n := b.others(b.registrar())[0]
	for i := range 3 * twinSigns {
		n.cfg.Addresses.Peer = fmt.Sprintf("10.0.0.%d:7412", 1+i%2)
		b.start(n.id)
		b.run(300 * time.Millisecond)
		if s := n.replica.Status(); !s.Ready {
			t.Fatalf("start %d: %s", i, s.NotReadyReason)
		}
	}
}
