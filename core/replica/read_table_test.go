package replica

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

const readWindow, readRetry = 5 * time.Second, time.Second

func TestReadsBeyondTheLimitAreRefused(t *testing.T) {
	reads := newReadTable()
	for tag := range uint64(core.MaxPending + 1) {
		reads.add(0, tag, readWindow)
	}
	if done := reads.ready(0); len(done) != 1 || done[0].Tag != core.MaxPending || done[0].Err.Code != core.CodeOverloaded {
		t.Errorf("got %+v, want only the last read refused", done)
	}
}

func TestAReadAsksANewRegistrarAtOnce(t *testing.T) {
	reads := newReadTable()
	reads.add(0, 1, readWindow)
	reads.due(0, readRetry)
	const changed = core.Time(readRetry / 10)
	reads.retryNow(changed)
	if deadline := reads.deadline(); deadline != changed || reads.due(changed, readRetry) == 0 {
		t.Errorf("the read is not repeated at %v; its deadline was %v", changed, deadline)
	}
}

// The entry that a confirmed read waits for may never arrive.
func TestAConfirmedReadStillTimesOut(t *testing.T) {
	reads := newReadTable()
	reads.add(0, 1, readWindow)
	reads.confirmed(reads.due(0, readRetry), 10)
	reads.due(reads.deadline(), readRetry)
	if deadline := reads.deadline(); deadline != core.Time(readWindow) {
		t.Fatalf("the next deadline is %v, want %v", deadline, readWindow)
	}
	reads.due(reads.deadline(), readRetry)
	if done := reads.ready(9); len(done) != 1 || done[0].Err == nil || done[0].Err.Code != core.CodeUnavailable {
		t.Errorf("got %+v, want a timeout", done)
	}
}

func TestAConfirmedReadIsServedWhenItsEntryIsApplied(t *testing.T) {
	reads := newReadTable()
	reads.add(0, 1, readWindow)
	reads.confirmed(reads.due(0, readRetry), 10)
	if done := reads.ready(9); len(done) != 0 || reads.settled(9) {
		t.Fatalf("the read is served before its entry: %+v", done)
	}
	if !reads.settled(10) {
		t.Error("the replica is not told that the read can be served")
	}
	if done := reads.ready(10); len(done) != 1 || done[0] != (ReadDone{Tag: 1}) {
		t.Errorf("got %+v, want the read", done)
	}
}
