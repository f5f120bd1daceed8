package virtualcluster_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// grantOnly reloads every node with a configuration that lets members lead just one scope.
func (s scenario) grantOnly(scope string) {
	members := access.Entry{Match: "spiffe://" + testcluster.ID + "/member/*", Grants: []access.Grant{{ID: scope}}}
	for _, n := range s.Nodes {
		n.Config.Access.Grants = []access.Entry{members}
		if err := n.Node.Reload(&n.Config); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestAMissingGrantEndsOnlyTheRunThatNeedsIt(t *testing.T) {
	for name, reload := range map[string]bool{"from the start": false, "after a reload": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newScenario(t, testcluster.Options{})
				if !reload {
					c.grantOnly("billing")
				}
				alice := c.Member(client.Options{MemberID: "alice"})
				run := func(scopes ...client.Scope) <-chan error {
					result := make(chan error, 1)
					go func() {
						result <- alice.Run(t.Context(), scopes, func(ctx context.Context, _ client.Token) error {
							<-ctx.Done()
							return nil
						})
					}()
					return result
				}
				granted, refused := run(client.Scope{ID: "billing"}), run(client.Scope{ID: "reports/eu"}, client.Scope{ID: "reports/us"})
				before := c.AwaitLeader("billing", alice)
				if reload {
					c.AwaitLeader("reports/us", alice)
					c.grantOnly("billing")
				}
				time.Sleep(10 * time.Second)
				if len(refused) == 0 || len(granted) != 0 {
					t.Fatalf("the refused Run has ended: %t; the other: %t", len(refused) != 0, len(granted) != 0)
				}
				if err := <-refused; err == nil || !strings.Contains(err.Error(), "reports") {
					t.Errorf("the refused Run returned %v", err)
				}
				if held := alice.Held(); len(held) != 1 || held[0].Fence != before.Fence {
					t.Errorf("alice holds %+v, want only billing under fence %d", held, before.Fence)
				}
			})
		})
	}
}
