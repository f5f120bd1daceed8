package service

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/core"
)

// Requests without a reply are bounded, and a repeated one counts once.
func TestRequestsUnderWayAreBounded(t *testing.T) {
	o := newOutbox(nil)
	for i := range maxStreamCommands {
		for range 2 { // told again
			if !o.begin(fmt.Sprint(i)) {
				t.Fatalf("request %d was not let through", i)
			}
		}
	}
	if o.begin("more") {
		t.Error("one too many was let through")
	}
	o.end("0")
	if !o.begin("more") {
		t.Error("a place that is free was not given")
	}
	for range maxReplies {
		if err := o.reply(&core.Reply{RequestID: "r", Result: &core.Result{}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := o.reply(&core.Reply{}); err == nil {
		t.Error("replies without end are kept")
	}
}

// To say when leaderships end, the outbox asks the node, whose loop may be waiting to put
// something into the outbox.
func TestOutboxAsksTheNodeWithoutItsLock(t *testing.T) {
	var o outbox
	asked := false
	o = newOutbox(func(core.SessionID) int64 {
		if asked = o.mu.TryLock(); asked {
			o.mu.Unlock()
		}
		return 7
	})
	if !o.add(1, func() {}) {
		t.Fatal("no place")
	}
	o.put(core.ReplicaMessage{View: &core.View{Session: 1, Live: true, Grants: []core.Grant{{}}}})
	if batch := o.responses(o.empty()); !asked || len(batch) != 1 {
		t.Errorf("took %v; the lock was free: %v", batch, asked)
	}
}

// Whatever comes while a member does not read, the latest acknowledgement is kept, and of
// views the first: those that follow one that is missing would count for nothing.
func TestOutboxIsBounded(t *testing.T) {
	o := newOutbox(nil)
	if !o.add(1, func() {}) {
		t.Fatal("no place")
	}
	for n := uint64(1); n <= 1000; n++ {
		o.put(core.ReplicaMessage{Ack: &core.Ack{Session: 1, Number: n}})
		o.put(core.ReplicaMessage{Ack: &core.Ack{Session: 1, Number: n / 2}})
		o.put(core.ReplicaMessage{View: &core.View{Session: 1, Revision: n, Live: true}})
		o.put(core.ReplicaMessage{Ack: &core.Ack{Session: 2, Number: n}}) // another's
		o.put(core.ReplicaMessage{View: &core.View{Session: 2, Revision: n, Live: true}})
	}
	batch := o.responses(o.empty())
	if len(batch) != maxReplies+1 || batch[maxReplies].GetAcknowledgement().GetNumber() != 1000 {
		t.Errorf("took %v", batch)
	}
	for i, m := range batch[:maxReplies] {
		if m.GetView().GetRevision() != uint64(i+1) {
			t.Errorf("view %d is %v", i, m)
		}
	}
	if len(o.empty()) != 0 {
		t.Error("something is told twice")
	}
}
