package lease

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestARaisedTTLNeedsASessionOfItsOwn(t *testing.T) {
	m, err := NewMember(MemberConfig{MemberID: "alice", TTL: time.Second, Instance: "life"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	m.Tick(0)
	short := m.TakeOutput().Messages[0].Command
	if got := m.RaiseTTL(0, time.Millisecond); got != time.Second || len(m.TakeOutput().Messages) > 0 {
		t.Fatalf("a shorter TTL gave %v, or caused a request", got)
	}
	if got := m.RaiseTTL(0, 2*core.MaxTTL); got != core.MaxTTL {
		t.Fatalf("the TTL is %v, want %v", got, core.MaxTTL)
	}
	long := m.TakeOutput().Messages[0].Command
	if got := time.Duration(long.GetOpenSession().GetTtlNs()); got != core.MaxTTL {
		t.Errorf("the member asks for %v", got)
	}
	m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: short.RequestId, Result: &core.Result{Session: 1, Revision: 1}}})
	m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: long.RequestId, Result: &core.Result{Session: 2, Revision: 2}}})
	if m.Session() != 2 {
		t.Errorf("the member uses session %d, want the one with the raised TTL", m.Session())
	}
}

func TestTheTTLOfAnOpenSessionIsNotRaised(t *testing.T) {
	if got := leading(t).RaiseTTL(0, time.Minute); got != time.Second {
		t.Errorf("the TTL is %v, but the registry knows 1s", got)
	}
}
