package lease

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// holdingAll returns a member whose lease covers the tokens, which get the fences 1, 2 and so on.
func holdingAll(tokens ...core.Token) *Member {
	m := coretest.Must(NewMember(MemberConfig{MemberID: "m", Instance: "i"}, 0))
	m.Adopt(1, 1, core.DefaultTTL)
	view := &core.View{Session: 1, Revision: 2, Live: true}
	for i, token := range tokens {
		token.Session, token.Fence = 1, uint64(i+1)
		view.Grants = append(view.Grants, core.Grant{Token: token})
	}
	m.Tick(0)
	m.Step(0, core.ReplicaMessage{Ack: &core.Ack{Session: 1, Number: 1}})
	m.Step(0, core.ReplicaMessage{View: view})
	return m
}

// afterLapse lets the lease lapse, and returns the next requests.
func afterLapse(m *Member) (sent []*logpb.Command) {
	m.Tick(max(m.now, m.leaseUntil))
	m.TakeOutput()
	m.Tick(m.Deadline())
	for _, msg := range m.TakeOutput().Messages {
		sent = append(sent, msg.Command)
	}
	return sent
}

func TestOrderlyReleasesAreRepeatedUntilTheyAreAnswered(t *testing.T) {
	want := &logpb.Resign{
		Session: 1, GivenUp: []*logpb.Leadership{{Scope: "job", Fence: 2}, {Scope: "lock", Fence: 1}}, Rests: []string{"job", "lock"},
		Finished: []*logpb.RunOutcome{{Scope: "job", Fence: 2, Succeeded: true}},
	}
	for _, last := range []*core.Result{
		{}, {Code: string(core.CodeSessionEnded)}, {Code: string(core.CodeUnsupported)}, {Code: string(core.CodeUnavailable), Field: "session"},
	} {
		m := holdingAll(core.Token{Scope: "lock"}, core.Token{Scope: "job"}, core.Token{Scope: "lapsed"}, core.Token{Scope: "failed"},
			core.Token{Scope: "shard", ScopeKind: core.KindShard}, core.Token{Scope: "held"})
		m.MarkLapsed("lapsed", 3)
		m.MarkFailed("failed", 4)
		m.Finish("job", 2, nil)
		for i, scope := range []string{"lock", "job", "lapsed", "failed", "shard"} {
			m.GiveUp(scope, uint64(i+1))
		}
		for _, answer := range []*core.Result{{Code: string(core.CodeOverloaded)}, {Code: string(core.CodeTooOld), Revision: 9}, last} {
			sent := afterLapse(m)
			if len(sent) != 1 || !proto.Equal(sent[0].GetResign(), want) || sent[0].Base != m.cursor {
				t.Fatalf("sent %v, want %v", sent, want)
			}
			m.Step(m.now, core.ReplicaMessage{Reply: &core.Reply{RequestID: sent[0].RequestId, Result: answer}})
		}
		if m.Tick(m.now); m.TakeOutput().Messages[0].Command.GetOpenSession().GetReplaces() != 1 {
			t.Errorf("the session is not replaced after the answer %v", last)
		}
	}
}

func TestTheLargestLeftoversFitIntoAStream(t *testing.T) {
	tokens := make([]core.Token, 2000)
	for i := range tokens {
		tokens[i].Scope = fmt.Sprintf("%0*d", core.MaxScopeID, i)
	}
	m := holdingAll(tokens...)
	for i, token := range tokens {
		m.Finish(token.Scope, uint64(i+1), fmt.Errorf("%s", strings.Repeat("x", core.MaxRunError)))
	}
	sent := afterLapse(m)
	if len(sent) != maxResigning || proto.Size(sent[0]) > requestRoom {
		t.Errorf("sent %d requests, the first with %d bytes", len(sent), proto.Size(sent[0]))
	}
}

func TestALateRefusalOfALeftoverDoesNotReopenAClosedMember(t *testing.T) {
	m := holdingAll(core.Token{Scope: "lock"})
	m.GiveUp("lock", 1)
	sent := afterLapse(m)
	m.Close()
	m.Step(m.now, core.ReplicaMessage{Reply: &core.Reply{RequestID: sent[0].RequestId, Result: &core.Result{Code: string(core.CodeTooOld)}}})
	if !m.Closed() {
		t.Error("the member opens a session again")
	}
}
