package virtualcluster_test

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// checkAdmitted sends a GET without a client certificate to every node, and checks whether the nodes serve it.
func (s scenario) checkAdmitted(what, path, bearer string, want bool) {
	s.t.Helper()
	transport := s.Transport("caller")
	transport.TLSClientConfig = s.ClientTLS(testcluster.Certificate(s.Authority.IssueMember("caller")))
	transport.TLSClientConfig.Certificates = nil
	defer transport.CloseIdleConnections()
	wantStatus := http.StatusUnauthorized
	if want {
		wantStatus = http.StatusOK
	}
	for _, n := range s.Nodes {
		if err := n.Node.WaitReady(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
		request := must(http.NewRequestWithContext(s.t.Context(), http.MethodGet, "https://"+n.Config.Listeners.HTTP+path, nil))
		if bearer != "" {
			request.Header.Set("Authorization", "Bearer "+bearer)
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			s.t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != wantStatus {
			s.t.Errorf("%s: %s answered %s with %d, want %d", what, n.Name, path, response.StatusCode, wantStatus)
		}
	}
}

func TestControlOpenOpensOnlyTheListedEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *config.Config) { c.Control.Open = []string{"leaders"} })
		c.checkAdmitted("listed", "/control/leaders", "", true)
		c.checkAdmitted("not listed", "/metrics", "", false)
	})
}

func TestBearerTokensNeedTheConfiguredIssuerAndAudience(t *testing.T) {
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	key, jwks := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), filepath.Join(t.TempDir(), "jwks.json")
	public := fmt.Appendf(nil, `{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","kid":"k","x":%q}]}`, encode(string(key.Public().(ed25519.PublicKey))))
	if err := os.WriteFile(jwks, public, 0o600); err != nil {
		t.Fatal(err)
	}
	token := func(issuer, audience string) string {
		claims := fmt.Sprintf(`{"sub":"reader","roles":["mesh.read"],"iss":%q,"aud":%q,"exp":%d}`, issuer, audience, time.Now().Add(time.Hour).Unix())
		signed := encode(`{"alg":"EdDSA","kid":"k"}`) + "." + encode(claims)
		return signed + "." + encode(string(ed25519.Sign(key, []byte(signed))))
	}
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *config.Config) {
			c.Access.Bearer = access.Bearer{JWKS: jwks, Issuer: "login", Audience: "registry"}
		})
		c.checkAdmitted("a valid token", "/control/leaders", token("login", "registry"), true)
		c.checkAdmitted("another issuer", "/control/leaders", token("other", "registry"), false)
		c.checkAdmitted("the default audience", "/control/leaders", token("login", testcluster.ID), false)
	})
}

func TestMaxPriorityBoundsACandidacy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *config.Config) { c.Access.Grants[0].MaxPriority = 5 })
		for priority, want := range map[int32]bool{5: true, 6: false} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			elected := false
			member := c.Member(client.Options{MemberID: fmt.Sprint("member-", priority)})
			err := member.Run(ctx, []client.Scope{{ID: "billing", Priority: priority}}, func(context.Context, client.Token) error {
				elected = true
				cancel()
				return nil
			})
			cancel()
			if elected != want || !want && !strings.Contains(fmt.Sprint(err), "priority") {
				t.Errorf("priority %d: elected: %t, error: %v", priority, elected, err)
			}
		}
	})
}

func TestSignedTokensExpireAfterTheConfiguredLifetime(t *testing.T) {
	const lifetime = 7 * time.Minute
	synctest.Test(t, func(t *testing.T) {
		keys := filepath.Join(t.TempDir(), "keys.json")
		if err := signing.CreateKeyFile(keys, signing.NewKeySet(time.Now())); err != nil {
			t.Fatal(err)
		}
		c := startConfigured(t, func(c *config.Config) { c.Tokens = config.Tokens{Keys: keys, Lifetime: lifetime} })
		alice := c.Member(client.Options{MemberID: "alice"})
		campaignFor(t, alice, "billing")
		token, asked := c.AwaitLeader("billing", alice), time.Now()
		signed, err := controlpb.NewLeadershipMemberServiceClient(alice).SignToken(t.Context(),
			&controlpb.SignTokenRequest{Scope: token.Scope, Session: uint64(token.Session), FenceToken: token.Fence})
		if err != nil {
			t.Fatal(err)
		}
		if expires := signed.GetExpiresAt().AsTime(); expires.After(time.Now().Add(lifetime)) || expires.Before(asked.Add(lifetime-time.Second)) {
			t.Errorf("the token expires after %v, want %v", expires.Sub(asked), lifetime)
		}
	})
}
