package shards

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

// byHand is a set whose shards an operator declares, without their count.
type byHand struct {
	t      *testing.T
	member func(client.Options) *client.Client
}

func (h byHand) declare(count int) {
	h.t.Helper()
	var scopes []client.Scope
	for shard := range count {
		scopes = append(scopes, client.Scope{ID: shardset.Scope("orders", shard)})
	}
	if err := h.member(client.Options{MemberID: "operator"}).Declare(h.t.Context(), scopes...); err != nil {
		h.t.Fatal(err)
	}
}

func (h byHand) open(member string, count int) *Set {
	h.t.Helper()
	set, err := Open(h.t.Context(), h.member(client.Options{MemberID: member, Process: member}), "orders", count)
	if err != nil {
		h.t.Fatal(err)
	}
	return set
}

func (h byHand) wantRefused(count int, by string) {
	h.t.Helper()
	if _, err := Open(h.t.Context(), h.member(client.Options{MemberID: "late"}), "orders", count); !strings.Contains(fmt.Sprint(err), by) {
		h.t.Errorf("a count of %d: %v; want %q", count, err, by)
	}
}

// counted is a running worker.
type counted struct {
	stop         func()
	ended        chan error
	held, gained atomic.Int64
}

// runCounted makes Lost wait for closing, unless that is nil.
func runCounted(t *testing.T, set *Set, closing <-chan struct{}) *counted {
	ctx, stop := context.WithCancel(t.Context())
	w := &counted{stop: stop, ended: make(chan error, 1)}
	go func() {
		w.ended <- set.RunAndDrain(ctx, time.Second, Callbacks{
			Gained: func(context.Context, int, client.Token) error { w.gained.Add(1); w.held.Add(1); return nil },
			Lost: func(context.Context, int, client.Token) {
				if closing != nil {
					select {
					case <-closing:
					case <-t.Context().Done():
					}
				}
				w.held.Add(-1)
			},
		})
	}()
	return w
}

func (w *counted) await(t *testing.T, shards int64) *counted {
	t.Helper()
	poll.Within(t, time.Minute, fmt.Sprint(shards, " shards"), func() bool { return w.held.Load() == shards })
	return w
}

func (w *counted) result(t *testing.T) error {
	t.Helper()
	poll.Within(t, time.Minute, "the end of Run", func() bool { return len(w.ended) > 0 })
	return <-w.ended
}

func TestALiveWorkersCountBindsASetThatWasDeclaredByHand(t *testing.T) {
	for mode, start := range map[string]func(*testing.T) byHand{
		"cluster": func(t *testing.T) byHand { return byHand{t, leadershiptest.Start(t, leadershiptest.Options{}).Member} },
		"direct":  func(t *testing.T) byHand { return byHand{t, leadershiptest.NewMemory(t).Member} },
	} {
		virtual.Run(t, mode, func(t *testing.T) {
			h, closing := start(t), make(chan struct{})
			h.declare(4)
			set := h.open("old", 4)
			old := runCounted(t, set, closing).await(t, 4)
			h.declare(8)
			h.wantRefused(8, "process old of member old serves orders with 4 shards, not 8")
			h.open("restarted", 4)

			old.stop()
			time.Sleep(5 * time.Second)
			h.wantRefused(8, "with 4 shards") // it no longer campaigns, but its work has not stopped
			close(closing)
			if err := old.result(t); err != nil {
				t.Fatal(err)
			}
			set, err := Open(t.Context(), set.client, "orders", 8)
			if err != nil {
				t.Fatalf("a client that stays open binds the set: %v", err)
			}
			runCounted(t, set, nil).await(t, 8)
			h.wantRefused(4, "with 8 shards")
		})
	}
}

func TestAWorkerThatReturnsFromAPauseOpensNothingBesideAnotherCount(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := leadershiptest.Start(t, leadershiptest.Options{})
		h := byHand{t, c.Member}
		h.declare(4)
		old := runCounted(t, h.open("old", 4), nil).await(t, 4)
		c.Pause("old")
		time.Sleep(10 * time.Second)
		h.declare(8)
		set, err := Open(t.Context(), c.Member(client.Options{MemberID: "new", Capacity: 1}), "orders", 8) // the other shards go to old at once
		if err != nil {
			t.Fatal(err)
		}
		current := runCounted(t, set, nil).await(t, 1)
		c.Resume("old")
		if err := old.result(t); !strings.Contains(fmt.Sprint(err), "with 8 shards, not 4") || old.gained.Load() != 4 || len(current.ended) > 0 {
			t.Errorf("the old worker has opened %d more shards, and ended with %v; %d new workers have ended", old.gained.Load()-4, err, len(current.ended))
		}
	})
}

func TestARunThatEndsLateLeavesTheCountOfTheNextRun(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h, closing := byHand{t, leadershiptest.Start(t, leadershiptest.Options{}).Member}, make(chan struct{})
		h.declare(4)
		set := h.open("a", 4)
		first := runCounted(t, set, closing).await(t, 4)
		first.stop()
		time.Sleep(2 * time.Second)
		second := runCounted(t, set, nil)
		time.Sleep(time.Second)
		close(closing)
		_ = first.result(t)
		second.await(t, 4)
		h.declare(8)
		h.wantRefused(8, "with 4 shards")
	})
}
