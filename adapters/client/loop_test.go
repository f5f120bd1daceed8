package client

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/clock"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

type countingClock struct {
	clock.Source
	readings atomic.Uint64
}

func (c *countingClock) Now() core.Time {
	c.readings.Add(1)
	return c.Source.Now()
}

func idleLeader(t *testing.T, change func(*Options)) *Client {
	c := newClient(t, "a", []*node{newRegistry(t, "job").serve()}, change)
	go func() {
		_ = c.Run(t.Context(), []Scope{{ID: "job"}}, func(ctx context.Context, _ Token) error { <-ctx.Done(); return nil })
	}()
	time.Sleep(5 * c.ttl()) // virtual time
	synctest.Wait()
	return c
}

// In a busy program the kernel's timer is late.
func TestTheGoTimerRingsSoonAfterARenewalIsDueAndPunctuallyForAllElse(t *testing.T) {
	for ttl, want := range map[time.Duration]time.Duration{time.Second: 10 * time.Millisecond, 10 * time.Second: maxSpare} {
		virtual.Run(t, ttl.String(), func(t *testing.T) {
			c := idleLeader(t, func(o *Options) { o.TTL = ttl })
			c.mu.Lock()
			defer c.mu.Unlock()
			s, alignAt := c.session, c.session.alignAt
			defer func() { s.alignAt = alignAt }()
			s.alignAt = s.planned
			renewal := s.spare()
			if s.alignAt = core.Never; renewal != want || s.spare() != 0 {
				t.Errorf("the loop may oversleep a renewal by %v, and another turn by %v", renewal, s.spare())
			}
		})
	}
}

// Each goroutine that works on the member reads the clock first.
func TestAnAcknowledgementDoesNotWakeTheLoop(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const ttl = time.Second // renewals are more frequent than turnEvery
		counter := &countingClock{}
		c := idleLeader(t, func(o *Options) { counter.Source, o.Clock, o.TTL = o.Clock, counter, ttl })
		before := c.Stats().Renewals
		counter.readings.Store(0)
		time.Sleep(4 * ttl) // virtual time
		synctest.Wait()
		if readings, renewals := counter.readings.Load(), c.Stats().Renewals-before; renewals != 20 || readings != 2*renewals {
			t.Errorf("%d readings of the clock for %d renewals, want two for each of 20", readings, renewals)
		}
	})
}

// The writer of a link may be missing or blocked.
func TestEachRingIsFollowedByOneTurn(t *testing.T) {
	for name, free := range map[string]bool{"a writer is free": true, "no writer is free": false} {
		virtual.Run(t, name, func(t *testing.T) {
			counter := &countingClock{}
			c := idleLeader(t, func(o *Options) { counter.Source, o.Clock = o.Clock, counter })
			if !free {
				c.mu.Lock()
				c.session.uplink = busyWriter{c.session.uplink}
				c.mu.Unlock()
			}
			counter.readings.Store(0)
			c.session.ring()
			if synctest.Wait(); counter.readings.Load() != 1 {
				t.Errorf("%d turns", counter.readings.Load())
			}
			if taken := c.session.uplink.offerTurn(); taken != free {
				t.Errorf("a writer has taken the turn: %t", taken)
			}
		})
	}
}

type busyWriter struct{ carrier }

func (busyWriter) offerTurn() bool { return false }

func TestOnlyAClientWithTheMachinesClockInRealTimeStopsPolling(t *testing.T) {
	check := func(t *testing.T, n *node, change func(*Options), polls bool) {
		c := newClient(t, "a", []*node{n}, change)
		next(t, "a call", stand(t, c, "job").begun)
		c.mu.Lock()
		defer c.mu.Unlock()
		if (c.session.waker == nil) != polls {
			t.Errorf("it polls: %t", !polls)
		}
	}
	virtual.Run(t, "virtual time", func(t *testing.T) {
		check(t, newRegistry(t, "job").serve(), func(o *Options) { o.Clock, o.TTL = nil, time.Minute }, true)
	})
	t.Run("own clock", func(t *testing.T) {
		check(t, newRegistry(t, "job").serveOnLoopback(), func(o *Options) { o.Dial, o.TTL = dialPlainly, time.Minute }, true)
	})
	t.Run("machine", func(t *testing.T) {
		check(t, newRegistry(t, "job").serveOnLoopback(), func(o *Options) { o.Dial, o.Clock, o.TTL = dialPlainly, nil, time.Minute }, false)
	})
}
