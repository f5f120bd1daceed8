package lease

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Giving up thousands of scopes one after another takes few requests. Once they are answered, the
// member remembers nothing about them.
func TestThousandsAreGivenUpWithFewRequests(t *testing.T) {
	const scopes, roundTrip = 5000, 3 * time.Millisecond
	m, err := NewMember(MemberConfig{MemberID: "m", Instance: "i", TTL: time.Minute}, 0)
	if err != nil {
		t.Fatal(err)
	}
	m.Tick(0)
	m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: m.TakeOutput().Messages[0].Command.RequestId, Result: &core.Result{Session: 1, Revision: 1}}})
	m.Tick(0)
	m.TakeOutput()
	view := &core.View{Session: 1, Revision: 2, Live: true}
	for i := range scopes {
		view.Grants = append(view.Grants, core.Grant{Token: core.Token{Scope: fmt.Sprintf("s%04d", i), Session: 1, Fence: uint64(i + 1)}})
	}
	m.Step(0, core.ReplicaMessage{View: view})
	m.Step(0, core.ReplicaMessage{Ack: &core.Ack{Session: 1, Number: 1}})

	type underWay struct {
		id string
		at core.Time
	}
	var sent []underWay
	requests, resigned, now := 0, 0, core.Time(0)
	for i := 0; resigned < scopes || len(sent) > 0; i++ {
		now = now.Add(10 * time.Microsecond)
		if i < scopes {
			m.GiveUp(view.Grants[i].Scope, view.Grants[i].Fence)
		}
		for len(sent) > 0 && now >= sent[0].at.Add(roundTrip) {
			m.Step(now, core.ReplicaMessage{Reply: &core.Reply{RequestID: sent[0].id, Result: &core.Result{Revision: 3}}})
			sent = sent[1:]
		}
		m.Tick(now)
		for _, msg := range m.TakeOutput().Messages {
			if r := msg.Command.GetResign(); r != nil {
				requests++
				resigned += len(r.GivenUp)
				sent = append(sent, underWay{msg.Command.RequestId, now})
			}
		}
		if now > core.Time(time.Second) {
			t.Fatalf("after a second %d of %d scopes are given up", resigned, scopes)
		}
	}
	if requests > 50 || resigned != scopes {
		t.Errorf("%d requests gave %d scopes up, want at most 50 for %d", requests, resigned, scopes)
	}
	if len(m.givenUp) > 0 || m.resignDue() != core.Never {
		t.Errorf("%d are still remembered", len(m.givenUp))
	}
}

func TestAWithdrawalAnnouncesTheResignationBehindIt(t *testing.T) {
	m, err := NewMember(MemberConfig{MemberID: "m", Instance: "i"}, 0)
	if err == nil {
		err = m.Stand(&logpb.Selector{Id: "s"}, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.Tick(0)
	m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: m.TakeOutput().Messages[0].Command.RequestId, Result: &core.Result{Session: 1, Revision: 1}}})
	m.Withdraw(&logpb.Selector{Id: "s"})
	m.GiveUp("s", 1)
	m.Tick(0)
	if said := m.TakeOutput().Messages; len(said) != 3 || said[0].More || said[1].Command.GetWithdraw() == nil || !said[1].More || said[2].More {
		t.Errorf("want a keepalive, a withdrawal that announces more, and a resignation; have %+v", said)
	}
}

func TestAGrantThatEndsUnderAWrongFenceIsResigned(t *testing.T) {
	m := holdingAll(core.Token{Scope: "s"})
	m.TakeOutput()
	m.GiveUp("s", 7)
	m.Tick(0)
	if sent := m.TakeOutput().Messages[0].Command.GetResign(); sent.GivenUp[0].Fence != 1 {
		t.Errorf("the member stops leading under fence 1, but sends %v", sent)
	}
}
