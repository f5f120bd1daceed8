package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestACommandWaitsForTheOneItAnnouncesButNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b inbox
		b.init()
		<-b.wake
		b.bundleFor(core.MaxTTL)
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
