package host

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// slowMachine is a disk and a clock in virtual time.
type slowMachine struct {
	began time.Time
	write atomic.Int64 // how long a write of entries takes
}

func (m *slowMachine) Now() core.Time                 { return core.Time(time.Since(m.began)) + 1 }
func (m *slowMachine) Prepare(*raftpb.Snapshot) error { return nil }

func (m *slowMachine) Persist(b log.Batch) error {
	if len(b.Entries) > 0 {
		<-time.After(time.Duration(m.write.Load()))
	}
	return nil
}

func TestAShortLeaseOutlastsASlowWrite(t *testing.T) {
	for write, kept := range map[time.Duration]bool{280 * time.Millisecond: true, time.Second: true, 1500 * time.Millisecond: false} {
		virtual.Test(t, func(t *testing.T) {
			machine, gained := &slowMachine{began: time.Now()}, make(chan struct{}, 16)
			h, err := New(Options{
				Core: log.Config{ID: 1, Voters: []core.NodeID{1}, ClusterID: "test", MinHeartbeatInterval: core.DefaultMinHeartbeat}, Log: machine, Clock: machine,
				Member: &lease.MemberConfig{MemberID: "m", TTL: 200 * time.Millisecond}, Stands: []Stand{{Selector: &logpb.Selector{Id: "a"}}},
				OnMember: func(c lease.MemberChange) {
					if c.Kind == lease.ChangeGained {
						gained <- struct{}{}
					}
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			defer func() { machine.write.Store(0); stop(); <-h.done }()
			go func() { _ = h.Run(ctx) }() // a halt fails the commands below
			declare := func(id string) {
				kind := &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: id, Kind: "custom"}}}}
				if _, err := h.Do(ctx, &logpb.Command{RequestId: id, Actor: "test", Kind: kind}); err != nil {
					t.Fatal(err)
				}
			}
			declare("a")
			<-gained
			before, _ := h.Holds("a")
			machine.write.Store(int64(write))
			declare("b")
			if after, holds := h.Holds("a"); (holds && after.Fence == before.Fence) != kept {
				t.Errorf("after a write of %v: holds=%v under fence %d, and fence %d before", write, holds, after.Fence, before.Fence)
			}
		})
	}
}
