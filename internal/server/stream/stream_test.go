package stream

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// quietNode is ready, has no events, and takes 2.5 s to check a cursor.
type quietNode struct{}

func (quietNode) View(f func(*registry.Registry, replica.Status)) {
	f(nil, replica.Status{Ready: true})
}

func (quietNode) Changed() <-chan struct{} { return nil }

func (quietNode) CheckCursor(context.Context, *registry.Subscription) {
	time.Sleep(2500 * time.Millisecond)
}

func (quietNode) Poll(*registry.Subscription, int) ([]registry.StreamItem, time.Duration) {
	return nil, time.Hour
}

func TestKeepalivesAreSentFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
		defer cancel()
		began, sub := time.Now(), registry.NewSubscription(registry.Filter{}, nil)
		var at []float64
		err := TellWithKeepalive(ctx, quietNode{}, nil, sub, time.Minute, time.Second, func([]registry.StreamItem) error {
			at = append(at, time.Since(began).Seconds())
			return nil
		})
		if err != nil || !slices.Equal(at, []float64{1, 2, 3, 4}) {
			t.Errorf("sent after %v seconds; %v", at, err)
		}
	})
}
