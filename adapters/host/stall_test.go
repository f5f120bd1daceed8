package host

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// bubbleClock follows virtual time, and can also jump as after a suspension.
type bubbleClock struct {
	start   time.Time
	skipped atomic.Int64
}

func (c *bubbleClock) Now() core.Time {
	return core.Time(int64(time.Since(c.start)) + c.skipped.Load())
}

// warnings passes on the log lines about a stall.
type warnings chan string

func (w warnings) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "no progress") {
		w <- string(line)
	}
	return len(line), nil
}

// readyCluster starts three hosts in virtual time, and returns one that is, or is not, the registrar, and another.
func readyCluster(t *testing.T, registrar bool, edit func(*Options)) (chosen, other *running) {
	t.Helper()
	all := cluster(t, 3, func(o *Options) {
		o.Clock = &bubbleClock{start: time.Now()}
		edit(o)
	})
	poll.Until(t, "ready hosts", func() bool { return !slices.ContainsFunc(all, func(r *running) bool { return !r.status().Ready }) })
	declare(t, all[0].Host, "job")
	time.Sleep(time.Second) // until it has a leader
	i := slices.IndexFunc(all, func(r *running) bool { return r.status().IsRegistrar == registrar })
	return all[i], all[(i+1)%3]
}

func TestAHungDiskEndsReadiness(t *testing.T) {
	for name, registrar := range map[string]bool{"registrar": true, "follower": false} {
		t.Run(name, func(t *testing.T) { virtual.Test(t, func(t *testing.T) { hangDisk(t, registrar) }) })
	}
}

func hangDisk(t *testing.T, registrar bool) {
	logged := make(warnings, 100)
	h, other := readyCluster(t, registrar, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(logged, nil)) })
	renewals := registry.NewSubscription(registry.Filter{}, nil).WithRenewals()
	if h.Poll(renewals, 100); h.PendingWrite() != 0 || len(logged) > 0 {
		t.Fatalf("a healthy host has a write pending for %v, and %d warnings", h.PendingWrite(), len(logged))
	}
	release := make(chan struct{})
	h.log.set(release, nil)
	declare(t, other.Host, "during-the-hang")
	<-h.log.hung
	for changed := h.NodesChanged(); h.status().Ready; changed = h.NodesChanged() {
		<-changed // the bubble deadlocks or the test times out unless readers are woken
	}
	s := h.status()
	if s.IsRegistrar || s.Registrar != 0 || !strings.Contains(s.NotReadyReason, "write to its disk") {
		t.Errorf("the status is %+v", s)
	}
	if age := h.PendingWrite(); age < minStall/2 || age > h.stallAfter()+h.o.Evaluation {
		t.Errorf("readiness ended when the write had been pending for %v", age)
	}
	if line := <-logged; !strings.Contains(line, "pendingDiskWrite=2") {
		t.Errorf("it logged %s", line)
	}
	if items, _ := h.Poll(renewals, 100); slices.ContainsFunc(items, func(i registry.StreamItem) bool { return i.Kind == core.EventRenewed }) {
		t.Errorf("it reports renewals that it cannot know of: %+v", items)
	}
	close(release)
	for changed := h.NodesChanged(); !h.status().Ready; changed = h.NodesChanged() {
		<-changed
	}
	declare(t, h.Host, "afterwards")
}

// Callbacks run while the loop holds the registry, so View does not return.
func TestABlockedCallbackEndsReadiness(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var blocked atomic.Uint64
		release := make(chan struct{})
		defer close(release)
		h, other := readyCluster(t, false, func(o *Options) {
			id := uint64(o.Core.ID)
			o.OnRecords = func([]*core.Record) {
				if blocked.Load() == id {
					<-release
				}
			}
		})
		blocked.Store(uint64(h.o.Core.ID))
		declare(t, other.Host, "blocks")
		time.Sleep(2 * h.stallAfter())
		if err := stream.Doubt(h); err == nil || !strings.Contains(err.Error(), "no progress") {
			t.Errorf("have %v", err)
		}
	})
}

// A reader may run before the loop when a paused process continues.
func TestReadinessLapsesByTheReadersClock(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h, _ := readyCluster(t, true, func(*Options) {})
		synctest.Wait()
		h.clock.(*bubbleClock).skipped.Add(int64(time.Minute))
		if s := h.status(); s.Ready || s.IsRegistrar {
			t.Errorf("the status is %+v", s)
		}
		for changed := h.NodesChanged(); !h.status().Ready; changed = h.NodesChanged() {
			<-changed
		}
	})
}
