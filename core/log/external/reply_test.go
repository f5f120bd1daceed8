package external

import (
	"math/rand/v2"
	"testing"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
)

// The server "new" answers with entry 10, which was accepted on "old". This replica has since seen entry 11.
func TestALateAnswerOfANewServerIsNoLoss(t *testing.T) {
	for _, tt := range []struct {
		name       string
		acceptedOn string // where entry 11 was accepted
		endAtCall  uint64
		wantLoss   bool
	}{
		{"the answer is older than the entry", "new", 10, false},
		{"the call is newer than the entry", "new", 11, true},
		{"the entry is on the former server", "old", 10, true},
	} {
		l, err := New(&log.Env{Rand: rand.New(rand.NewPCG(1, 0)), Config: log.Config{ID: 1, ElectionTimeout: 1e9}}, log.Boot{})
		if err != nil {
			t.Fatal(err)
		}
		l.end, l.lead = place{index: 11}, &store.Lead{Identity: tt.acceptedOn, Last: 11}
		l.slots[callConfirm] = storeSlot{id: 1, end: tt.endAtCall}
		l.receive(&store.Reply{ID: 1, Status: store.OK, Identity: "new", Lead: &store.Lead{Identity: "old", Last: 10}})
		if lost := l.loss != ""; lost != tt.wantLoss || l.broken != nil {
			t.Errorf("%s: the loss is %q and the error %v; want a loss: %v", tt.name, l.loss, l.broken, tt.wantLoss)
		}
	}
}
