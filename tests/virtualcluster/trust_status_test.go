package virtualcluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// wantTrouble checks what `omnirelay status --nodes` and the page say about the node that answers. Empty words mean no trouble.
func (s scenario) wantTrouble(words string) {
	s.t.Helper()
	time.Sleep(5 * time.Second)
	status := must(controlpb.NewLeadershipMeshServiceClient(s.Operator).ReadStatus(s.t.Context(), &controlpb.ReadStatusRequest{}))
	status.Nodes = nil
	got := health.Advisor{OnlyNodes: true}.Judge([]health.View{{Name: status.Node, Status: status}}, time.Now()).Troubles
	if len(got) != min(len(words), 1) || !strings.Contains(fmt.Sprint(got), words) {
		s.t.Errorf("got the troubles %q, want %q", got, words)
	}
}

func TestTheStatusReportsWhatANodeDoesNotEnforce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		issuer, workloads := issuertest.Start(t, issuertest.Set("k")), must(transport.NewAuthority(testcluster.ID)).CertPEM()
		caFile, keys := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "keys.json")
		testcluster.ReplaceFile(t, caFile, workloads)
		testcluster.ReplaceFile(t, keys, must(signing.NewKeySet(time.Now()).JSON()))
		issuer.Down.Store(true)
		c := newScenario(t, testcluster.Options{})
		for _, n := range c.Nodes {
			n.Config.DataDir, n.Config.Tokens.Keys, n.DialIssuer = t.TempDir(), keys, issuer.Dial
			n.Config.Access.Issuers = []access.Issuer{{Name: "mesh", CA: caFile}, {Name: "sso", Issuer: issuertest.URL, JWKSCA: issuer.CAFile}}
		}
		c.Restart("node-1", "node-2", "node-3")
		c.wantTrouble("has no keys for access.issuers[sso]")
		issuer.Down.Store(false)
		time.Sleep(10 * time.Second)
		for _, broken := range []struct {
			path, words string
			content     []byte
		}{
			{c.Nodes[0].Config.TLS.CA, "tls.ca also trusts", slices.Concat(c.Authority.CertPEM(), workloads)},
			{c.Nodes[0].Config.TLS.CA, "a file of tls", nil},
			{caFile, "a file of access.issuers[mesh]", nil},
			{issuer.CAFile, "a file of access.issuers[sso]", nil},
			{keys, "a file of tokens.keys", nil},
		} {
			valid := must(os.ReadFile(broken.path))
			testcluster.ReplaceFile(t, broken.path, broken.content)
			c.wantTrouble(broken.words)
			testcluster.ReplaceFile(t, broken.path, valid)
			c.wantTrouble("")
		}
		for _, n := range c.Nodes {
			_ = n.Node.Reload(nil)
		}
		c.wantTrouble("refused its last reload")
		for _, n := range c.Nodes {
			_ = n.Node.Reload(&n.Config)
		}
		c.wantTrouble("")
	})
}

func TestTheStatusWarnsOfAClientsCertificate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		due := testcluster.Certificate(c.Authority.Issue(transport.Request{
			Identity: transport.Identity{Kind: transport.KindClient, Role: transport.RoleRead, Name: "router"}, Until: time.Now().Add(time.Minute),
		}))
		reader := controlpb.NewLeadershipMeshServiceClient(c.Connect("router", due, client.Options{Clock: &testcluster.Clock{}}))
		status := must(reader.ReadStatus(t.Context(), &controlpb.ReadStatusRequest{}))
		got := health.Advisor{}.Judge([]health.View{{Name: status.Node, Status: status}}, time.Now()).Troubles
		if !strings.Contains(fmt.Sprint(got), "the certificate of the client read/router at ") {
			t.Errorf("got the troubles %q", got)
		}
	})
}
