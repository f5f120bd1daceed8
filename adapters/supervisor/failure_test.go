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

// A service manager may signal the command before this process.
func TestAServiceThatSIGTERMHasEndedHasNotFailed(t *testing.T) {
	for code, stops := range map[int]bool{143: true, 1: false, 137: false, 139: false} {
		l := &leading{job: &Job{}, child: &child{orders: make(chan order, 1)}}
		if l.heed(report{Ended: true, Code: code}); l.askedToStop() != stops {
			t.Errorf("exit code %d counts as a requested stop: %t", code, !stops)
		}
	}
}
