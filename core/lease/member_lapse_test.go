package lease

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
)

func TestLapsesAreSentApartAndOneRequestAtATime(t *testing.T) {
	m := coretest.Must(NewMember(MemberConfig{MemberID: "m", Instance: "i"}, 0))
	m.Adopt(1, 1, core.DefaultTTL)
	view := &core.View{Session: 1, Revision: 2, Live: true}
	for i := range 604 {
		view.Grants = append(view.Grants, core.Grant{Token: core.Token{Scope: fmt.Sprint("s", i), Session: 1, Fence: uint64(i + 1)}})
	}
	m.Step(0, core.ReplicaMessage{View: view})
	for i, g := range view.Grants {
		if i%4 > 0 {
			m.MarkLapsed(g.Scope, g.Fence)
		}
		if i < 4 {
			m.Finish(g.Scope, g.Fence, nil)
		} else {
			m.GiveUp(g.Scope, g.Fence)
		}
	}
	for _, want := range []string{"1 false, 3 true, 150 false, 200 true", "200 true", "50 true", ""} {
		var got []string
		m.Tick(0)
		for _, msg := range m.TakeOutput().Messages {
			if r := msg.Command.GetResign(); r != nil {
				got = append(got, fmt.Sprint(len(r.GivenUp), r.Lapsed))
				m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: msg.Command.RequestId, Result: &core.Result{Revision: 3}}})
			}
		}
		if strings.Join(got, ", ") != want {
			t.Fatalf("sent %q, want %s", got, want)
		}
	}
	m.Close()
	if m.Tick(0); m.TakeOutput().Messages[0].Command.GetCloseSession().Lapsed {
		t.Error("an orderly close reports lapses that are over")
	}
}

func TestAnAttachmentAfterALapseRenewsNothing(t *testing.T) {
	m := holdingAll(core.Token{Scope: "s"})
	m.TakeOutput()
	m.Attached(m.leaseUntil)
	if sent := m.TakeOutput().Messages; len(sent) > 0 {
		t.Errorf("sent %v", sent)
	}
}
