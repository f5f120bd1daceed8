package access

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
)

// ownToken looks like a service account token with these claims.
func ownToken(claims string) []byte {
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	return fmt.Appendf(nil, "%s.%s.%s\n", encode(`{"alg":"RS256"}`), encode(claims), encode("signature"))
}

func TestTheIssuerComesFromTheNodesOwnToken(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		i := &f.options.Issuers[0]
		i.Issuer, i.IssuerFromToken, i.JWKS, i.JWKSTokenFile = "", true, issuertest.KeysURL, missing(t)
		writeKeys(t, i.JWKSTokenFile, ownToken(`{"iss":"`+issuertest.URL+`"}`))
		f.restart()
		f.want("old", core.CodeOK, 0)
		wantProblems(t, f.Authenticator)

		writeKeys(t, i.JWKSTokenFile, []byte("opaque"))
		wantProblems(t, f.Authenticator, trust.FileRefused)
		f.want("old", core.CodeOK, 0)

		writeKeys(t, i.JWKSTokenFile, ownToken(`{"iss":"kubernetes/serviceaccount"}`))
		wantProblems(t, f.Authenticator, trust.ReloadNeeded)
		f.want("old", core.CodeOK, 0)
		f.reload()
		wantProblems(t, f.Authenticator)
		wantDenied(t, f.show("old"), true, "issuer is not trusted") // although its key is right
	})
}

// An empty issuer would match every token.
func TestATokenWithoutAnIssuerIsRefusedAtTheStart(t *testing.T) {
	for _, token := range [][]byte{[]byte("secret"), ownToken(`{}`), ownToken(`{"iss":""}`), ownToken(`{"iss":7}`), ownToken(`[`), ownToken(`{"iss":"a","iss":"b"}`)} {
		i := Issuer{Name: "k", IssuerFromToken: true, JWKS: issuertest.KeysURL, JWKSTokenFile: missing(t)}
		writeKeys(t, i.JWKSTokenFile, token)
		_, err := New(Options{Cluster: testCluster, Issuers: []Issuer{i}})
		if err == nil || !strings.Contains(err.Error(), "with an iss claim") || strings.Contains(err.Error(), strings.TrimSpace(string(token))) {
			t.Errorf("%s: got %v", token, err)
		}
	}
}

func TestIssuerFromTokenNeedsATokenAndNoOtherIssuer(t *testing.T) {
	const url = issuertest.KeysURL
	for _, c := range []struct {
		Issuer
		words string
	}{
		{Issuer{Issuer: "x", JWKS: url, JWKSTokenFile: "token"}, "cannot be combined"},
		{Issuer{TrustDomain: "x", JWKS: url, JWKSTokenFile: "token"}, "cannot be combined"},
		{Issuer{CA: "ca.pem"}, "cannot be combined"},
		{Issuer{JWKS: url}, "set jwksTokenFile and jwks"},
		{Issuer{JWKSTokenFile: "token"}, "set jwksTokenFile and jwks"},
		{Issuer{JWKS: "keys.json", JWKSTokenFile: "token"}, "when jwks is a file"},
	} {
		c.Name, c.IssuerFromToken = "k", true
		if err := c.Check(nil); err == nil || !strings.Contains(err.Error(), c.words) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
