package client

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestAnyWallClockOnlyShortensTheInterval(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		interval := core.KeepaliveInterval(core.MinTTL + time.Duration(rng.Int64N(int64(core.MaxTTL-core.MinTTL))>>rng.IntN(20)))
		wall := time.Unix(0, int64(rng.Uint64()))
		if got := alignedInterval(wall, interval); got > interval || got < interval-min(interval/4, maxSlot) {
			t.Fatalf("at %v, an interval of %v became %v", wall, interval, got)
		}
	}
}

func TestKeepalivesSettleInSlotsAtTheirUsualRate(t *testing.T) {
	const ms, jitter = time.Millisecond, 500 * time.Microsecond
	rng := rand.New(rand.NewPCG(3, 4))
	for interval, slot := range map[time.Duration]time.Duration{40 * ms: 40 * ms, 150 * ms: 75 * ms, 400 * ms: 100 * ms, time.Minute: 100 * ms} {
		for range 100 {
			sent := time.Unix(0, rng.Int64N(1<<61))
			for i := range 50 {
				wait := alignedInterval(sent, interval)
				if i > 5 && (sent.Sub(sent.Round(slot)).Abs() > slotTolerance || wait < interval-jitter) {
					t.Fatalf("interval %v: keepalive %d left at %v, and the next follows after %v", interval, i, sent, wait)
				}
				sent = sent.Add(wait + time.Duration(rng.Int64N(int64(jitter))))
			}
		}
	}
}
