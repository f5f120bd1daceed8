package service

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDeclarationsRestOnlyOnABusyCluster(t *testing.T) {
	const commit = 30 * time.Millisecond
	for roundTrip, want := range map[time.Duration]time.Duration{0: 2 * commit, commit / commitTrips: 0} {
		synctest.Test(t, func(t *testing.T) {
			var p declarationPace
			done, _ := p.await(t.Context(), roundTrip)
			time.Sleep(commit)
			done()
			began := time.Now()
			if _, ok := p.await(t.Context(), commit); !ok || time.Since(began) != want {
				t.Errorf("with round trips of %v, the rest is %v, want %v", roundTrip, time.Since(began), want)
			}
		})
	}
}
