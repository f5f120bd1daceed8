package host

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/system/alarm"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestACommandWaitsForTheOneItAnnouncesButNotForEver(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := idleInbox()
		for want, more := range map[time.Duration][]bool{0: {true, false}, maxBundleTime: {true}} {
			began := time.Now()
			for _, m := range more {
				b.offer(log.Input{Member: &log.MemberInput{Message: core.MemberMessage{Command: &logpb.Command{}, More: m}}})
			}
			if <-b.wake; time.Since(began) != want || len(b.take(10)) != len(more) {
				t.Errorf("%v: the loop woke after %v, want %v", more, time.Since(began), want)
			}
		}
	})
}

func TestTheLoopWakesForItsDeadlineOrARenewalWhicheverIsFirst(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		b := idleInbox()
		renewal := log.Input{Member: &log.MemberInput{Message: core.MemberMessage{Keepalive: &core.Keepalive{Number: 2}}}}
		for _, deadline := range []time.Duration{0, maxBundleTime / 2, 2 * maxBundleTime} {
			steps := []func(){func() { b.offer(renewal) }, func() { b.sleep(deadline) }}
			for first := range steps {
				began := time.Now()
				steps[first]()
				steps[1-first]()
				if <-b.wake; time.Since(began) != min(deadline, maxBundleTime) || len(b.take(10)) != 1 {
					t.Errorf("deadline %v, order %d: the loop woke after %v", deadline, first, time.Since(began))
				}
			}
		}
	})
}

func idleInbox() *inbox {
	b := &inbox{}
	b.init()
	b.useAlarm(alarm.New(b.poke))
	<-b.wake
	b.bundleFor(core.MaxTTL)
	return b
}
