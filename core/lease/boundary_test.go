package lease

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const boundaryTTL = 10 * time.Second

// keeperOfOneSession returns an open keeper with session 1, which was opened at time 0.
func keeperOfOneSession() *Keeper {
	k := NewKeeper(core.DefaultEpsilon)
	k.Begin(1, 0)
	k.Open(0, registry.New(0), nil, 0)
	k.Opened(0, 1, boundaryTTL)
	k.Tick(0)
	return k
}

func isDecision(due []*logpb.KeeperDecision, kind logpb.KeeperDecision_Kind) bool {
	return len(due) == 1 && due[0].Kind == kind
}

// The member is alive, so the cancel must not wait until the note is applied or another deadline passes.
func TestANoteOverAWaitingKeepaliveIsCancelledAtOnce(t *testing.T) {
	k := keeperOfOneSession()
	k.Receive(0, 2, 7, &core.Keepalive{Session: 1, Number: 1}) // no check confirms it
	now := core.Time(core.NoteAfter(boundaryTTL))
	if due := k.Tick(now); !isDecision(due, logpb.KeeperDecision_KIND_NOTE) {
		t.Fatalf("got %v, want a note", due)
	}
	if deadline := k.Deadline(now); deadline != now {
		t.Errorf("the next tick is due after %v, want at once", deadline.Sub(now))
	}
	if due := k.Tick(now); !isDecision(due, logpb.KeeperDecision_KIND_CANCEL) {
		t.Errorf("got %v, want a cancel", due)
	}
}

func TestADelayOfHalfTheGracePostponesANote(t *testing.T) {
	half := core.SuspicionGrace(boundaryTTL) / 2
	for delay, wantNote := range map[time.Duration]bool{half - 1: true, half: false} {
		k := keeperOfOneSession()
		k.Late(k.Deadline(0).Add(delay))
		if due := k.Tick(core.Time(core.NoteAfter(boundaryTTL))); isDecision(due, logpb.KeeperDecision_KIND_NOTE) != wantNote {
			t.Errorf("after a delay of %v the keeper decides %v; want a note: %t", delay, due, wantNote)
		}
	}
}

// An answer that covers only the time before an eviction does not answer that eviction.
func TestOnlyAnAnswerPastTheEvictionReleasesAKeepalive(t *testing.T) {
	const evicted = core.Time(time.Second)
	for answeredTo, wantAcks := range map[core.Time]int{evicted - 1: 0, evicted: 0, evicted + 1: 1} {
		k := keeperOfOneSession()
		k.Receive(0, 2, 7, &core.Keepalive{Session: 1, Number: 1})
		check := k.BeginCheck()
		k.Insist(evicted, 1, true)
		k.Confirmed(check)
		k.Answered(1, answeredTo)
		if acks := k.TakeAcks(); len(acks) != wantAcks {
			t.Errorf("answered up to %v after the eviction: %d acknowledgements, want %d", answeredTo.Sub(evicted), len(acks), wantAcks)
		}
	}
}

// A node that does not announce a clock drift sends 0.
func TestWideningByZeroChangesNothing(t *testing.T) {
	m := leading(t)
	if err := m.Widen(0, 0); err != nil || m.Drift() != core.DefaultEpsilon {
		t.Errorf("the member assumes a drift of %d: %v", m.Drift(), err)
	}
}
