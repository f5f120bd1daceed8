package virtualcluster_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// The member of a node knows that its lease ended while the machine was suspended: at once when
// it is asked, and soon by itself, although nothing is due for seconds.
func TestANodeThatWakesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock, lost, held := &testcluster.Clock{}, make(chan time.Time, 2), make(chan bool, 1) // in the end, both scopes are lost
		var h *host.Host
		disk, _ := new(testcluster.Disk).Open()
		h = must(host.New(host.Options{Log: disk, Clock: clock,
			Core: log.Config{ID: 1, Voters: []core.NodeID{1}, ClusterID: testcluster.ID, HeartbeatInterval: 2 * time.Second,
				ElectionTimeout: 6 * time.Second, MaxElectionWindow: 20 * time.Second},
			Member: &lease.MemberConfig{MemberID: "node-1", TTL: 10 * time.Second}, Stands: []host.Stand{{Selector: &logpb.Selector{}}},
			OnMember: func(c lease.MemberChange) {
				switch {
				case c.Kind == lease.ChangeLost:
					lost <- time.Now()
				case c.Kind == lease.ChangeGained && c.Token.Scope == "b" && c.Token.Term == 1:
					// Somebody asks while the member is busy, and is answered after the machine slept.
					go func() { _, holds := h.Holds("a"); held <- holds }()
					for range 100 {
						runtime.Gosched()
					}
					clock.Sleep(time.Minute)
				}
			},
		}))
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { _ = h.Run(ctx); close(ended) }()
		defer func() { stop(); <-ended }()
		declare := func(scope string) {
			must(h.Do(ctx, &logpb.Command{RequestId: scope, Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: scope}}}}}))
		}
		declare("a")
		for range 10 {
			for holds := false; !holds; _, holds = h.Holds("a") {
				time.Sleep(137 * time.Millisecond)
			}
			woke := time.Now()
			clock.Sleep(time.Minute)
			if _, holds := h.Holds("a"); holds {
				t.Error("it says that it leads")
			}
			if took := (<-lost).Sub(woke); took > host.DefaultEvaluation {
				t.Errorf("it learned only after %v that it leads no more", took)
			}
		}
		for holds := false; !holds; _, holds = h.Holds("a") {
			time.Sleep(time.Millisecond)
		}
		declare("b")
		if <-held {
			t.Error("it vouches for a lease that ended while it waited")
		}
	})
}
