package service_test

import (
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// grantOnly reloads a node so that the member "all" has exactly these grants.
func (n *node) grantOnly(grants ...access.Grant) {
	n.world.t.Helper()
	entry := access.Entry{Match: "spiffe://demo/member/all", Grants: grants, MaxPriority: 10}
	if err := n.service.Options().Gate.Authenticator.Set(access.Options{Cluster: cluster, Entries: []access.Entry{entry}}); err != nil {
		n.world.t.Fatal(err)
	}
}

// A member that loses one grant is told once, is not renewed while it leads that scope, and keeps its
// session if it gives the scope up.
func TestRemovedGrantStopsRenewals(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, func(s settings) { s.options.Signer = fakeSigner{} })
		n := w.nodes[0]
		c := n.member("all")
		session := c.open("all", "kept")
		r := c.attach()
		r.ask(standing("stand", session, "lost", 1), "stand")
		poll.Until(w.t, "it leads", func() bool { _, led := n.Token("lost"); return led })
		token, _ := n.Token("lost")
		number := uint64(1)
		if err := r.keepalive(session, number); err != nil {
			t.Fatal(err)
		}
		r.ack(session, number)

		n.grantOnly(access.Grant{ID: "kept"})
		var end error
		poll.Until(w.t, "the stream ends", func() bool { // the reload reaches the stream in the background
			number++
			_ = r.keepalive(session, number) // Recv returns the error
			for m := (*controlpb.AttachResponse)(nil); end == nil && m.GetAcknowledgement() == nil; {
				m, end = r.stream.Recv()
			}
			return end != nil
		})
		refused(t, "the open stream", end, codes.PermissionDenied, "denied")
		_, err := c.KeepAlive(w.ctx(), &controlpb.KeepAliveRequest{Session: session, Number: 1000})
		refused(t, "KeepAlive", err, codes.PermissionDenied, "denied")
		_, err = c.SignToken(w.ctx(), &controlpb.SignTokenRequest{Session: session, Scope: "lost", FenceToken: token.Fence})
		refused(t, "SignToken", err, codes.PermissionDenied, "denied")

		// If keepalive 2000 were accepted, the lower number after it would never be acknowledged.
		r = c.attach()
		withdraw := &controlpb.WithdrawRequest{RequestId: "withdraw", Session: session, Selector: &controlpb.Selector{Id: "lost"}}
		resign := &controlpb.ResignRequest{RequestId: "resign", Session: session, GivenUp: []*controlpb.Claim{{Scope: "lost", FenceToken: token.Fence}}}
		for _, step := range []struct {
			id string
			p  *controlpb.AttachRequest
		}{
			{"withdraw", &controlpb.AttachRequest{Kind: &controlpb.AttachRequest_Withdraw{Withdraw: withdraw}}},
			{"resign", &controlpb.AttachRequest{Kind: &controlpb.AttachRequest_Resign{Resign: resign}}},
		} {
			if err := r.keepalive(session, 2000); err != nil {
				t.Fatal(err)
			}
			if reply := r.ask(step.p, step.id); reply.Code != "" {
				t.Fatalf("%s: %v", step.id, reply)
			}
		}
		if err := r.keepalive(session, 1500); err != nil {
			t.Fatal(err)
		}
		r.ack(session, 1500)
	})
}

// A grant by kind lets a member campaign for scopes of that kind, but not claim any undeclared id for it.
func TestMemberDeclaresOnlyCoveredIDs(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.nodes[0].grantOnly(access.Grant{Kind: "queue"})
		c := w.nodes[0].member("all")
		open := openRequest("all", "billing/eu")
		open.Stands[0].Selector.Kind = "queue"
		if _, err := c.OpenSession(w.ctx(), open); err != nil {
			t.Fatal(err)
		}
		_, err := c.registry.DeclareScopes(w.ctx(), &controlpb.DeclareScopesRequest{OnlyNew: true, Scopes: []*controlpb.ScopeSpec{{Id: "billing/eu", Kind: "queue"}}})
		refused(t, "DeclareScopes", err, codes.PermissionDenied, "denied")
		_, err = w.nodes[0].client(transport.RoleRead).registry.ListScopes(w.ctx(), &controlpb.ListScopesRequest{Scope: "billing/eu", Linearizable: true})
		refused(t, "the scope", err, codes.NotFound, "not-found")
	})
}
