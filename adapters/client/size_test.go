package client

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
)

// maxRequestBytes is the size of the largest message that every node accepts.
const maxRequestBytes = 64 << 10

func longestScope(i int) string {
	return fmt.Sprintf("%s%08d", strings.Repeat(strings.Repeat("x", 61)+"/", 4), i)
}

func largestLabels() map[string]string {
	labels := map[string]string{}
	for i := range core.MaxLabels {
		labels[fmt.Sprintf("k%0*d", core.MaxLabelKey-1, i)] = strings.Repeat("v", core.MaxLabelValue)
	}
	return labels
}

// A member uses every limit to the full. Each of its messages fits, and nothing is left out.
func TestEveryMessageOfAMemberFits(t *testing.T) {
	t.Parallel()
	const each, session, firstFence = 500, 1<<53 - 1, 1 << 52
	m, err := lease.NewMember(lease.MemberConfig{
		MemberID: strings.Repeat("m", core.MaxMemberID), Instance: strings.Repeat("i", core.MaxRequestID/2), Labels: largestLabels(), Manual: true,
	}, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; m.Stand(&logpb.Selector{Id: longestScope(i)[190:]}, -core.MaxPriority) == nil; i++ {
	}
	var givenUp, rests, ready int
	exchange := func() {
		for sent := true; sent; {
			m.Tick(0)
			sent = false
			for _, message := range m.TakeOutput().Messages {
				p, err := wire.AttachRequestOf(message)
				if n := proto.Size(p); err != nil || n > maxRequestBytes {
					t.Fatalf("a %T of %d bytes: %v", p.GetKind(), n, err)
				}
				if _, err := wire.MemberMessageOf(p); err != nil {
					t.Fatal(err)
				}
				if c := message.Command; c != nil {
					r := c.GetResign()
					givenUp, ready = givenUp+len(r.GetGivenUp()), ready+len(r.GetReady())
					rests += len(r.GetRests()) + len(c.GetOpenSession().GetRests())
					m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: c.GetRequestId(), Result: &core.Result{Session: session}}})
					sent = true
				}
			}
		}
	}
	for i := range each {
		m.Rest(longestScope(i))
	}
	exchange()
	view := &core.View{Session: session, Live: true}
	for i := each; i < 3*each; i++ {
		view.Grants = append(view.Grants, core.Grant{Token: core.Token{Scope: longestScope(i), Fence: firstFence + uint64(i)}, Prepare: i >= 2*each})
	}
	m.Step(0, core.ReplicaMessage{View: view})
	m.Step(0, core.ReplicaMessage{Ack: &core.Ack{Session: session, Number: 1}})
	m.Attached(0) // sends a keepalive with claims
	for i := range each {
		m.Ready(longestScope(i))
		m.Rest(longestScope(each + i))
		m.Prepared(longestScope(2*each+i), firstFence+uint64(2*each+i), false)
	}
	exchange()
	if givenUp != each || rests != 3*each || ready != 2*each {
		t.Errorf("sent %d resignations, %d rests and %d ends of rests; want %d, %d and %d", givenUp, rests, ready, each, 3*each, 2*each)
	}
}

func TestEveryDeclarationFits(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "known")
		c := newClient(t, "m", []*node{r.serve()})
		var scopes []Scope
		for i := range 2 * core.MaxScopesPerCmd {
			scopes = append(scopes, Scope{ID: longestScope(i)})
		}
		scopes[0].Labels = largestLabels()
		var callers sync.WaitGroup
		declare := func(scopes ...Scope) {
			callers.Go(func() {
				if err := c.Declare(t.Context(), scopes...); err != nil {
					t.Error(err)
				}
			})
		}
		declare(scopes[:core.MaxScopesPerCmd]...)
		for _, s := range scopes[core.MaxScopesPerCmd:] {
			declare(s)
		}
		callers.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, s := range scopes {
			if _, declared := r.g.Scope(s.ID); !declared {
				t.Fatalf("%s is not declared", s.ID)
			}
		}
	})
}
