package placement_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// A loader reads the state of one shard.
type loader func(ctx context.Context, shard int) error

var (
	errLoad = errors.New("the shard cannot be loaded")
	quick   = takes(200 * time.Millisecond)
)

func takes(d time.Duration) loader {
	return func(ctx context.Context, _ int) error { return sleep(ctx, d) }
}

func hangs(ctx context.Context, _ int) error {
	<-ctx.Done()
	return ctx.Err()
}

func fails(ctx context.Context, _ int) error {
	return errors.Join(sleep(ctx, 20*time.Millisecond), errLoad)
}

// oneInEightTakes picks the large shards among the first 128 at random, so that some workers get none and others several.
func oneInEightTakes(d time.Duration) loader {
	order := rand.New(rand.NewPCG(1, 2)).Perm(128)
	return func(ctx context.Context, shard int) error {
		if order[shard]%8 == 0 {
			return sleep(ctx, d)
		}
		return quick(ctx, shard)
	}
}

// queued runs at most n loads at a time, as a pool of database connections does. The others wait in order of arrival.
func queued(load loader, n int) loader {
	pool := make(chan struct{}, n)
	return func(ctx context.Context, shard int) error {
		select {
		case pool <- struct{}{}:
			defer func() { <-pool }()
			return load(ctx, shard)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// duringFault returns a loader that is broken from [service.beginFault] to [service.endFault], and quick otherwise.
func (s *service) duringFault(broken loader) loader {
	return func(ctx context.Context, shard int) error {
		if s.faulty.Load() {
			return broken(ctx, shard)
		}
		return quick(ctx, shard)
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
