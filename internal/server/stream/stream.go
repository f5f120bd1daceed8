// Package stream delivers the events of a node to one subscriber, which is a
// caller of the API or a program that embeds the node. Each stream reads the events after its cursor from the
// registry's history, so a slow subscriber needs no buffer.
package stream

import (
	"context"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core/registry"
)

// batch bounds what one look at the registry takes and one send covers.
const batch = 256

// DefaultHeartbeat is how often a silent stream asks whether its node can still vouch for its copy.
const DefaultHeartbeat = 5 * time.Second

// Source is the node whose events are told.
type Source interface {
	Copy
	// CheckCursor starts a stream over whose cursor lies ahead of all that there is.
	CheckCursor(ctx context.Context, sub *registry.Subscription)
	// Poll takes what follows in a stream; again is how long to wait for more if nothing changes before.
	Poll(sub *registry.Subscription, limit int) (items []registry.StreamItem, again time.Duration)
}

// Tell sends what follows in sub and waits for more. At each heartbeat it sends an empty batch. It sends no item
// before the node can vouch for its copy.
//
// It returns the error of send, or the node's doubt if there was one at two heartbeats in a row. It returns nil when
// ctx ends, or when nothing is left to send and stopped is closed. stopped may be nil.
func Tell(ctx context.Context, from Source, stopped <-chan struct{}, sub *registry.Subscription, heartbeat time.Duration, send func([]registry.StreamItem) error) error {
	return TellWithKeepalive(ctx, from, stopped, sub, heartbeat, 0, send)
}

// TellWithKeepalive is [Tell], and also sends an empty batch once per keepalive interval, unless that is 0.
func TellWithKeepalive(ctx context.Context, from Source, stopped <-chan struct{}, sub *registry.Subscription,
	heartbeat, keepalive time.Duration, send func([]registry.StreamItem) error,
) error {
	alive := time.Tick(keepalive)
	if err := checkCursor(ctx, from, sub, heartbeat, alive, send); err != nil {
		return err
	}
	beat := time.Tick(heartbeat)
	ready, doubted := false, false // the node could vouch for its copy once; it could not at the last heartbeat
	for ctx.Err() == nil {
		changed := from.Changed() // before the look: what changes after it closes this very channel
		var items []registry.StreamItem
		again := heartbeat
		if ready = ready || Doubt(from) == nil; ready {
			items, again = from.Poll(sub, batch)
		}
		if len(items) > 0 {
			if err := send(items); err != nil {
				return err
			}
			continue
		}
		var renewal <-chan time.Time
		if sub.Renews() {
			renewal = time.After(again)
		}
		select {
		case <-changed:
		case <-renewal:
		case <-ctx.Done():
		case <-stopped:
			return nil
		case <-alive:
			if err := send(nil); err != nil {
				return err
			}
		case <-beat:
			doubt := Doubt(from)
			if doubt != nil && doubted {
				return doubt // the reader would go on believing what may long have changed, and another node knows
			}
			doubted = doubt != nil
			if err := send(nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkCursor keeps the stream alive during [Source.CheckCursor], which may wait for the cluster.
func checkCursor(ctx context.Context, from Source, sub *registry.Subscription, within time.Duration,
	alive <-chan time.Time, send func([]registry.StreamItem) error,
) error {
	var checking sync.WaitGroup
	defer checking.Wait()
	ctx, done := context.WithTimeout(ctx, within)
	defer done()
	checking.Go(func() {
		defer done()
		from.CheckCursor(ctx, sub)
	})
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-alive:
			if err := send(nil); err != nil {
				return err
			}
		}
	}
}
