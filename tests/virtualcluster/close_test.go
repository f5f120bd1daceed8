package virtualcluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// The client is closed at each step of its start, also while the request to open its session is on its way.
func TestClosingAStartingClientLeavesNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 10 * time.Millisecond
		c := newScenario(t, testcluster.Options{Latency: latency})
		w := &watch{t: t}
		defer w.over()
		for after := latency / 2; after < 20*latency; after += latency {
			m := c.Member(client.Options{MemberID: "alice", TTL: time.Minute})
			w.stand(m)
			time.Sleep(after)
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * latency)
			c.Nodes[0].Host().View(func(g *registry.Registry, _ replica.Status) {
				if s, _ := g.Scope(scope); s.Led {
					t.Errorf("a client leads although it was closed %v after its start", after)
				}
			})
		}
	})
}
