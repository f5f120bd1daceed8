package backoff

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesUpToTheMaximum(t *testing.T) {
	p := Policy{First: time.Second, Max: 5 * time.Second}
	for failures, seconds := range map[int]int{-1: 1, 0: 1, 1: 1, 2: 2, 3: 4, 4: 5, 35: 5, 64: 5, math.MaxInt: 5} {
		if got := p.Delay(failures); got != time.Duration(seconds)*time.Second {
			t.Errorf("Delay(%d) = %v, want %d s", failures, got, seconds)
		}
	}
}

func TestJitterStaysInTheUpperHalf(t *testing.T) {
	for d := range time.Duration(1000) {
		if got := Jitter(d); got < d/2 || got > d {
			t.Fatalf("Jitter(%v) = %v", d, got)
		}
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		if !Sleep(ctx, time.Second) || time.Since(start) != time.Second {
			t.Errorf("the first pause ended after %v, want 1s and a live context", time.Since(start))
		}
		if Sleep(ctx, time.Hour) || time.Since(start) != 3*time.Second {
			t.Errorf("the second pause ended after %v, want 3s and an ended context", time.Since(start))
		}
	})
}
