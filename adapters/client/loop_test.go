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

// Each goroutine that works on the member reads the clock first.
func TestAnAcknowledgementDoesNotWakeTheLoop(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const ttl = time.Second // renewals are more frequent than turnEvery
		counter := &countingClock{}
		c := newClient(t, "a", []*node{newRegistry(t, "job").serve()}, func(o *Options) {
			counter.Source, o.Clock, o.TTL = o.Clock, counter, ttl
		})
		go func() {
			_ = c.Run(t.Context(), []Scope{{ID: "job"}}, func(ctx context.Context, _ Token) error { <-ctx.Done(); return nil })
		}()
		time.Sleep(5 * ttl) // virtual time
		synctest.Wait()
		before := c.Stats().Renewals
		counter.readings.Store(0)
		time.Sleep(4 * ttl)
		synctest.Wait()
		if readings, renewals := counter.readings.Load(), c.Stats().Renewals-before; renewals != 20 || readings != 2*renewals {
			t.Errorf("%d readings of the clock for %d renewals, want two for each of 20", readings, renewals)
		}
	})
}
