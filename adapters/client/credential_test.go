package client

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestRunOutlastsALateRenewal(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		n, expired := newRegistry(t, "a").serve(), status.Error(codes.Unauthenticated, "expired")
		lead := stand(t, newClient(t, "alice", []*node{n}), "a")
		first := next(t, "a call", lead.begun)
		n.change(func() { n.refusal = expired })
		n.endStreams(expired)
		select {
		case err := <-lead.result:
			t.Fatalf("Run ended with %v", err)
		case <-time.After(20 * time.Second):
		}
		if first.ctx.Err() == nil || n.calls() > 60 {
			t.Errorf("without a credential, the context's error is %v after %d attempts", first.ctx.Err(), n.calls())
		}
		never := stand(t, newClient(t, "bob", []*node{n}), "a")
		if err := next(t, "the refusal", never.result); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a credential that was never accepted ended Run with %v", err)
		}
		n.change(func() { n.refusal = nil })
		if again := next(t, "a call after the renewal", lead.begun); again.token.Fence <= first.token.Fence {
			t.Errorf("fence %d follows %d", again.token.Fence, first.token.Fence)
		}
	})
}

func TestAnAnsweredCallAlsoProvesTheCredential(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "alice", []*node{newRegistry(t).serve()})
		_, err := controlpb.NewLeadershipMeshServiceClient(c).ListNodes(t.Context(), &controlpb.ListNodesRequest{})
		if err != nil || !c.caller.nodes.awaitsRenewal(status.Error(codes.Unauthenticated, "expired")) {
			t.Errorf("an expiry would end a waiting job; the call returned %v", err)
		}
	})
}

func TestTheNodeNamesTheMemberOfATokenFile(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		n := newRegistry(t, "a").serve()
		n.change(func() { n.welcome.MemberId = "shop.billing" })
		c := newClient(t, "", []*node{n}, func(o *Options) { o.TokenFile = "token" })
		token := next(t, "a call", stand(t, c, "a").begun).token
		if token.LeaderID != "shop.billing" || c.MemberID() != token.LeaderID || c.Process() == "" {
			t.Errorf("process %q of member %q leads as %q", c.Process(), c.MemberID(), token.LeaderID)
		}
	})
}

func TestATokenFileIsReloadedAndNeverQuoted(t *testing.T) {
	t.Parallel()
	o := Options{TokenFile: filepath.Join(t.TempDir(), "token")}
	save := func(text string) {
		if err := os.WriteFile(o.TokenFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("Bearer s3cret")
	if _, err := o.tokenSource(); err == nil || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("a malformed file gave %v", err)
	}
	save("one\n")
	source, err := o.tokenSource()
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{{"", "one"}, {"second\n", "second"}} {
		save(step[0])
		if got, _ := source(t.Context()); got != step[1] {
			t.Errorf("with the content %q, the token is %q", step[0], got)
		}
	}
	o.Bearer = func(context.Context) (string, error) { return "", nil }
	if _, err := o.tokenSource(); err == nil {
		t.Error("two sources of tokens were accepted")
	}
}
