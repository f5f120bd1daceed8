package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestLocksOfOneClientGoByPriorityAndThenByArrival(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "a", []*node{newRegistry(t, "account").serve()})
		var calls sync.WaitGroup
		var mu sync.Mutex
		var order []int
		var fence uint64
		errWork := errors.New("the work failed")
		for i, call := range []struct {
			priority int32
			want     error
		}{{0, nil}, {-1, nil}, {0, errWork}, {2, context.DeadlineExceeded}, {1, nil}, {0, nil}, {3, ErrBusy}, {1, nil}} {
			calls.Go(func() {
				timeout := time.Minute
				if errors.Is(call.want, context.DeadlineExceeded) {
					timeout = 100 * time.Millisecond
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				scope := Scope{ID: "account", Priority: call.priority, NoWait: errors.Is(call.want, ErrBusy)}
				err := c.Lock(ctx, scope, func(_ context.Context, token Token) error {
					time.Sleep(time.Second)
					mu.Lock()
					defer mu.Unlock()
					if token.Fence <= fence {
						t.Errorf("call %d has fence %d after %d", i, token.Fence, fence)
					}
					order, fence = append(order, i), token.Fence
					return call.want
				})
				if !errors.Is(err, call.want) {
					t.Errorf("call %d returned %v, want %v", i, err, call.want)
				}
			})
			time.Sleep(time.Millisecond)
		}
		calls.Wait()
		if want := []int{0, 4, 7, 2, 5, 1}; !slices.Equal(order, want) {
			t.Errorf("the calls ran in the order %v, want %v", order, want)
		}
	})
}
