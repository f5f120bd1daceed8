package main

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestEarlierWorkDoesNotCountAsBusy(t *testing.T) {
	const afterBuild = "cpu  9000 0 1000 10 0 0 0 0 0 0\n"
	for after, want := range map[string]float64{"cpu  9000 0 1000 200 10 0 0 0 0 0\n": 0, "cpu  9080 0 1020 110 0 0 0 0 0 0\n": 0.5} {
		if got := busyBetween(afterBuild, after); got != want {
			t.Errorf("%q: got %v, want %v", after, got, want)
		}
	}
}

func TestEtcdCallsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		got := retried(func() (int, error) {
			if calls++; calls < 10 {
				return 0, context.DeadlineExceeded
			}
			return calls, nil
		})
		if got != 10 {
			t.Errorf("got the result of call %d, want 10", got)
		}
	})
}

func TestPercentChangesRepetitionsButNotSizes(t *testing.T) {
	b := &bench{percent: 20}
	if got, want := [3]int{b.times(100, 5), b.times(3, 1), b.size(900, 300)}, [3]int{20, 1, 900}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
