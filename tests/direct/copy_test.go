// Package direct_test runs copies in direct mode in virtual time. Like tests/virtualcluster, these run without the
// race detector, whose runtime can crash with this many timers in a synctest bubble. The tests of the PostgreSQL driver
// run copies under it.
package direct_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// database is a store in memory, used in virtual time. It sends no notifications.
type database struct {
	*testing.T
	mu    sync.Mutex
	cells *store.Memory
	calls int
}

func withDatabase(t *testing.T, test func(*database)) {
	synctest.Test(t, func(t *testing.T) { test(&database{T: t, cells: &store.Memory{Identity: "first"}}) })
}

func (d *database) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// connection is one copy's driver.
type connection struct {
	*database
	cut atomic.Bool
}

func (c *connection) call(f func()) error {
	<-time.After(time.Millisecond)
	if c.cut.Load() {
		return errors.New("no route to host")
	}
	c.locked(func() { c.calls++; f() })
	return nil
}

func (c *connection) Look(_ context.Context, r store.Range) (s store.Sight, err error) {
	err = c.call(func() { s, _ = c.cells.Look(r) })
	return s, err
}

func (c *connection) Change(_ context.Context, change *store.Change) (version uint64, err error) {
	err = c.call(func() { version, _ = c.cells.Change(change) })
	return version, err
}

func (*connection) Close() error { return nil }

type virtualClock struct{}

func (virtualClock) Now() core.Time { return core.Time(time.Now().UnixNano()) }

func (d *database) tryOpen(o client.Options) (*client.Client, *connection, error) {
	conn := &connection{database: d}
	o.Clock, o.Logger, o.Witness = virtualClock{}, slog.New(slog.DiscardHandler), client.NoWitness
	c, err := direct.Open(d.Context(), "memory", func(ctx context.Context, _ stores.DirectOptions) (*stores.Log, error) {
		return stores.Open(ctx, conn, store.DirectCluster)
	}, "", o)
	return c, conn, err
}

func (d *database) open(o client.Options) (*client.Client, *connection) {
	c, conn, err := d.tryOpen(o)
	if err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() { _ = c.Close() })
	return c, conn
}

func (d *database) campaign() (*client.Client, *connection) {
	c, conn := d.open(client.Options{})
	go func() {
		_ = c.Run(d.Context(), []client.Scope{{ID: "work"}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
	}()
	return c, conn
}

func (d *database) awaitLead(c *client.Client) (token client.Token) {
	poll.Until(d, "a leader", func() (leads bool) { token, leads = c.Holds("work"); return leads })
	return token
}

func (d *database) count(prefix string) (n int) {
	d.locked(func() {
		s, _ := d.cells.Look(store.Range{From: prefix, To: prefix + "~", Bytes: 1 << 30, Most: 1 << 30})
		n = len(s.Cells)
	})
	return n
}

func nothing(context.Context, client.Token) error { return nil }

func TestCronJobsLeaveNothingBehind(t *testing.T) {
	withDatabase(t, func(d *database) {
		const runs = 280 // enough for a snapshot
		for i := range runs {
			c, _ := d.open(client.Options{})
			if ran, err := c.Once(d.Context(), client.Scope{ID: "job"}, fmt.Sprint(i/2), nothing); err != nil || ran != (i%2 == 0) {
				d.Fatalf("run %d: %v, %v", i, ran, err)
			}
			if err := c.Close(); err != nil || d.count("r/0") != 0 {
				d.Fatalf("run %d left %d renewals: %v", i, d.count("r/0"), err)
			}
		}
		if entries, snapshots := d.count("e/"), d.count("s/"); entries > 400 || snapshots != 1 {
			d.Errorf("the store has %d entries and %d snapshots", entries, snapshots)
		}
	})
}

func TestTheLastCopysDeathDoesNotKeepAJobBusy(t *testing.T) {
	withDatabase(t, func(d *database) {
		dead, conn := d.campaign()
		d.awaitLead(dead)
		conn.cut.Store(true)
		<-time.After(time.Minute)
		c, _ := d.open(client.Options{})
		if ran, err := c.Once(d.Context(), client.Scope{ID: "work", NoWait: true}, "key", nothing); !ran || err != nil {
			d.Errorf("got %v, %v", ran, err)
		}
	})
}

func TestAForgottenLeaderIsWaitedOut(t *testing.T) {
	withDatabase(t, func(d *database) {
		d.open(client.Options{})
		var standby *store.Memory
		d.locked(func() { standby = d.cells.Clone() })
		old, conn := d.campaign()
		before := d.awaitLead(old)
		conn.cut.Store(true)
		d.locked(func() { d.cells, standby.Identity = standby, "second" })
		promoted := time.Now()
		successor, _ := d.campaign()
		after := d.awaitLead(successor)
		if _, overlaps := old.Holds("work"); overlaps || after.Fence <= before.Fence || time.Since(promoted) > direct.DefaultTTL+time.Second {
			d.Errorf("fence %d follows %d after %v; overlap: %v", after.Fence, before.Fence, time.Since(promoted), overlaps)
		}
	})
}

func TestIdleLoad(t *testing.T) {
	withDatabase(t, func(d *database) {
		for range 3 {
			d.campaign()
		}
		<-time.After(10 * time.Second)
		d.locked(func() { d.calls = 0 })
		<-time.After(time.Minute)
		d.locked(func() {
			if d.calls > 10*60 {
				d.Errorf("%d calls in a minute", d.calls)
			}
		})
	})
}

func TestACopyBeyondTheLimitWaits(t *testing.T) {
	withDatabase(t, func(d *database) {
		first, _ := d.campaign()
		for range core.MaxDirectSessions - 1 {
			d.campaign()
		}
		poll.Until(d, "a full registry", func() bool {
			all, _ := first.Processes(d.Context(), "")
			return len(all) == core.MaxDirectSessions
		})
		extra, _ := d.campaign()
		poll.Until(d, "the limit", func() bool { return extra.Explain(d.Context(), "work").Obstacle == client.Limited })
		_ = first.Close()
		poll.Until(d, "a free place", func() bool { return extra.Explain(d.Context(), "work").Obstacle == client.Led })
	})
}

func TestShardsAreSpreadAndRouted(t *testing.T) {
	withDatabase(t, func(d *database) {
		copies := map[string]*client.Client{}
		var set *shards.Set
		for _, address := range []string{"a:1", "b:1"} {
			copies[address], _ = d.open(client.Options{Address: address})
			own, err := shards.Open(d.Context(), copies[address], "orders", 8)
			if err != nil {
				d.Fatal(err)
			}
			set = own
			go func() { _ = own.Run(d.Context(), shards.Callbacks{}) }()
			poll.Until(d, "a fair share", func() bool { return len(copies[address].Held()) >= 3 }) // rebalancing accepts 5 to 3
		}
		poll.Until(d, "a route to the owner", func() bool {
			owner, err := set.Owner(d.Context(), "alice")
			if err != nil {
				return false
			}
			_, holds := copies[owner.Address].Holds(set.Scope(set.Of("alice")))
			return holds
		})
	})
}

func TestInvalidOptionsDoNotTouchTheStore(t *testing.T) {
	withDatabase(t, func(d *database) {
		for want, o := range map[string]client.Options{
			"want 1s to 1m0s in direct mode": {TTL: time.Hour}, "ttl: 200ms": {TTL: 200 * time.Millisecond}, "memberId": {MemberID: "a b"},
		} {
			if _, _, err := d.tryOpen(o); err == nil || !strings.Contains(err.Error(), want) || d.calls > 0 {
				d.Errorf("got %v after %d calls, want %q", err, d.calls, want)
			}
		}
	})
}
