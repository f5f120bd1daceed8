package supervisor

import (
	"os"
	"syscall"
	"testing"
)

// Many programs exit with 143 or 1 when they are stopped, and the report of that exit can overtake the signal.
func TestAServiceThatExitsAfterASignalToStopHasNotFailed(t *testing.T) {
	for s, stops := range map[syscall.Signal]bool{syscall.SIGTERM: true, syscall.SIGINT: true, syscall.SIGHUP: false} {
		signals := make(chan os.Signal, 1)
		signals <- s
		l := &leading{job: &Job{Signals: signals}, child: &child{orders: make(chan order, 1)}}
		if l.heed(report{Ended: true, Code: 128 + int(s)}); l.askedToStop() != stops {
			t.Errorf("%v counts as a request to stop: %t", s, !stops)
		}
	}
}
