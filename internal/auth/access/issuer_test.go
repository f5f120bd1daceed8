package access

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
)

const billingID = "spiffe://cluster.local/ns/shop/sa/billing"

func leads(from, match, member string) Entry {
	return Entry{From: from, Match: match, Roles: []Role{RoleMember}, Member: member, Grants: []Grant{jobGrant}}
}

func savePEM(t testing.TB, cert *x509.Certificate) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "ca.pem")
	writeKeys(t, path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
	return path
}

// company has two CAs and two token issuers beside the cluster's CA. Both token issuers use the same iss.
type company struct {
	Options
	own, mesh, other *x509.Certificate
	sso, twin        signer
}

func newCompany(t testing.TB) *company {
	t.Helper()
	ca := func() *x509.Certificate { return newAuthority(t, testCluster).Certificate() }
	c := &company{own: ca(), mesh: ca(), other: ca(), sso: newSigner(t, "k", jose.EdDSA), twin: newSigner(t, "k", jose.EdDSA)}
	roots := x509.NewCertPool()
	roots.AddCert(c.own)
	c.Options = Options{Cluster: testCluster, now: newClock().now, Roots: func() *x509.CertPool { return roots },
		Issuers: []Issuer{
			{Name: "mesh", CA: savePEM(t, c.mesh)}, {Name: "other", CA: savePEM(t, c.other)},
			{Name: "twin", Issuer: "https://id.example", JWKS: withKeys(t, c.twin).Bearer.JWKS},
			{Name: "sso", Issuer: "https://id.example", JWKS: withKeys(t, c.sso).Bearer.JWKS},
		},
		Entries: []Entry{
			leads("mesh", billingID, "billing"), leads("mesh", "subject:CN=reports", "reports"),
			leads("mesh", "spiffe://batch/ns/*/sa/*", "batch.*"), leads("sso", "sub:account:shop:*", "shop.*"),
			leads("", "spiffe://single/ca", "single"), {From: "sso", Match: "group:sre", Roles: []Role{RoleOperate}},
			{Match: "spiffe://test.cluster/member/*", Grants: []Grant{jobGrant}}, {Match: "subject:CN=root", Roles: []Role{RoleAdmin}},
		}}
	return c
}

// open returns an authenticator that has served a handshake.
func (c *company) open(t testing.TB) *Authenticator {
	t.Helper()
	a := newAuthenticator(t, c.Options)
	a.ClientCAs(c.Roots())
	return a
}

// issuedBy is a connection whose certificate was verified against root. A name without a scheme is a common name.
func issuedBy(t testing.TB, root *x509.Certificate, name string) Evidence {
	t.Helper()
	leaf := &x509.Certificate{NotAfter: start.Add(time.Hour)}
	if uri, err := url.Parse(name); err == nil && uri.Scheme != "" {
		leaf.URIs = []*url.URL{uri}
	} else {
		leaf = selfSigned(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}})
	}
	return Evidence{TLS: &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{leaf, root}}}}
}

func TestANameCountsOnlyFromItsIssuer(t *testing.T) {
	c := newCompany(t)
	a := c.open(t)
	type claims = map[string]any
	token := func(s signer, changes claims) Evidence { return bearer(s.sign(t, good(changes), nil)) }
	for want, e := range map[[3]string]Evidence{ // name, role and member
		{"issuer/mesh/" + billingID, "", "billing"}:                   issuedBy(t, c.mesh, billingID),
		{"issuer/mesh/subject:CN=reports", "", "reports"}:             issuedBy(t, c.mesh, "reports"),
		{"issuer/mesh/spiffe://batch/ns/a/sa/b.c", "", "batch.a.b.c"}: issuedBy(t, c.mesh, "spiffe://batch/ns/a/sa/b.c"),
		{"spiffe://single/ca", "", "single"}:                          issuedBy(t, c.own, "spiffe://single/ca"),
		{"client/admin", "mesh.admin", ""}:                            issuedBy(t, c.own, "spiffe://test.cluster/client/admin"),
		{"issuer/sso/sub:account:shop:a", "", "shop.a"}:               token(c.sso, claims{"sub": "account:shop:a", "member": 7}),
		{"issuer/sso/sub:alice", "mesh.operate", ""}:                  token(c.sso, claims{"groups": []string{"x", "sre"}, "roles": []Role{RoleAdmin}}),
		{"issuer/sso/sub:bob", "mesh.operate", ""}:                    token(c.sso, claims{"sub": "bob", "groups": "sre"}),
	} {
		if got, err := a.Authenticate(t.Context(), e); err != nil || [3]string{got.Name, string(got.Role), got.Member} != want || got.Expires.IsZero() {
			t.Errorf("got %+v, %v; want %q", got, err, want)
		}
	}
	const unknown = "is not known here"
	for name, tc := range map[string]struct {
		evidence Evidence
		invalid  bool
		words    string
	}{
		"an administrator from a workload's CA": {issuedBy(t, c.mesh, "spiffe://test.cluster/client/admin"), false, unknown},
		"a node from a workload's CA":           {issuedBy(t, c.mesh, "spiffe://test.cluster/node/n"), false, unknown},
		"a member from a workload's CA":         {issuedBy(t, c.mesh, "spiffe://test.cluster/member/m"), false, unknown},
		"a subject of the cluster's CA":         {issuedBy(t, c.mesh, "root"), false, `{from: mesh, match: "subject:CN=root", roles:`},
		"another issuer's id":                   {issuedBy(t, c.other, billingID), false, "issuer/other/" + billingID},
		"an issuer's id from the cluster's CA":  {issuedBy(t, c.own, billingID), false, unknown},
		"a longer segment":                      {issuedBy(t, c.mesh, billingID+"-2"), false, unknown},
		"a further segment":                     {issuedBy(t, c.mesh, "spiffe://batch/ns/a/sa/b/c"), false, unknown},
		"a longer trust domain":                 {issuedBy(t, c.mesh, "spiffe://batch.x/ns/a/sa/b"), false, unknown},
		"an escaped id":                         {issuedBy(t, c.mesh, "spiffe://batch/ns/a/sa/%62"), false, "certificate URI"},
		"a relative segment":                    {issuedBy(t, c.mesh, "spiffe://batch/ns/a/sa/.."), false, "certificate URI"},
		"an ambiguous member":                   {issuedBy(t, c.mesh, "spiffe://batch/ns/a.b/sa/c"), false, "unique member id"},
		"a reserved member":                     {issuedBy(t, c.own, "spiffe://test.cluster/member/shop.a"), false, "reserves"},
		"a name that the audit trail would cut": {issuedBy(t, c.mesh, billingID+strings.Repeat("x", maxName)), false, "at most 216 bytes"},
		"roles in a claim":                      {token(c.sso, claims{"groups": "dev"}), false, "issuer/sso/sub:alice (groups: dev) " + unknown},
		"a subject that looks like a group":     {token(c.sso, claims{"sub": "group:sre"}), false, unknown},
		"another issuer's group":                {token(c.twin, claims{"groups": "sre"}), false, unknown},
		"another audience":                      {token(c.sso, claims{"groups": "sre", "aud": "vault"}), true, "aud: "},
		"no audience":                           {token(c.sso, claims{"groups": "sre", "aud": nil}), true, "aud: "},
		"an expired token":                      {token(c.sso, claims{"groups": "sre", "exp": 1}), true, "expired"},
		"an unknown issuer":                     {token(c.sso, claims{"groups": "sre", "iss": "x"}), true, `issuer: "x"`},
		"an unknown key":                        {token(newSigner(t, "k", jose.EdDSA), claims{"groups": "sre"}), true, "no known key"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := a.Authenticate(t.Context(), tc.evidence)
			wantDenied(t, err, tc.invalid, tc.words)
		})
	}
	caller, _ := a.Authenticate(t.Context(), issuedBy(t, c.mesh, "reports"))
	wantDenied(t, caller.MayAdmin(), false, `add {from: mesh, match: "subject:CN=reports", roles: [mesh.admin]} to access.grants`)
	wantDenied(t, caller.MayStand(&logpb.Selector{Id: "x"}, 0), false, `member: reports, scopes: ["x"]}`)
}

func TestAConnectionGainsNothingWhenItsIssuerIsRemoved(t *testing.T) {
	c := newCompany(t)
	a := c.open(t)
	c.Issuers, c.Entries = nil, nil
	if err := a.Set(c.Options); err != nil {
		t.Fatal(err)
	}
	_, err := a.Authenticate(t.Context(), issuedBy(t, c.mesh, "spiffe://test.cluster/client/admin"))
	wantDenied(t, err, true, "no longer in access.issuers")
}

func TestAnUnlistedTokenKeepsTheRightsOfAccessBearer(t *testing.T) {
	c := newCompany(t)
	c.Bearer = withKeys(t, c.sso).Bearer
	a := c.open(t)
	if got, err := a.Authenticate(t.Context(), bearer(c.sso.sign(t, good(nil), nil))); err != nil || got.Name != "bearer/alice" || got.Role != RoleOperate {
		t.Errorf("got %+v, %v", got, err)
	}
	_, err := a.Authenticate(t.Context(), bearer(c.sso.sign(t, good(memberToken("shop.a", map[string]any{"id": "job"})), nil)))
	wantDenied(t, err, false, "reserves")
}

func TestMissingKeysAreATemporaryRefusal(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		i := &f.options.Issuers[0]
		i.JWKS, i.JWKSTokenFile = issuertest.KeysURL+"?token=renewed", missing(t)
		writeKeys(t, i.JWKSTokenFile, []byte("expired"))
		f.restart()
		f.want("old", core.CodeUnavailable, 0)
		if problems := fmt.Sprint(f.Refresh()); !strings.Contains(problems, "401") || strings.Contains(problems, "renewed") {
			t.Errorf("want the cause without the URL's query, got %s", problems)
		}
		writeKeys(t, i.JWKSTokenFile, []byte("renewed\n"))
		time.Sleep(time.Minute)
		f.want("old", core.CodeOK, 0)
	})
}

func TestUnsafeIssuersAndEntriesAreRefused(t *testing.T) {
	c := newCompany(t)
	refuses := func(o Options, words string) {
		t.Helper()
		if _, err := New(o); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("got %v, want %q", err, words)
		}
	}
	for words, e := range map[string]Entry{
		"inside a segment":       leads("mesh", "spiffe://a/ns/shop*", "x.*"),
		`"sub:a:b*" has *`:       leads("sso", "sub:a:b*", "x.*"),
		"matches nothing":        leads("mesh", "spiffe://*/ns/shop", "x.*"),
		"every name":             leads("mesh", "spiffe://a/ns/*", "x"),
		"everyone in the group":  leads("sso", "group:sre", "x"),
		"cannot be a pattern":    leads("sso", "group:*", "x"),
		"no * segment":           leads("sso", "sub:a", "x.*"),
		"from: is missing":       leads("", "sub:a", "x"),
		"is unknown":             leads("nobody", "sub:a", "x"),
		"has no such names":      leads("mesh", "sub:a", "x"),
		`"shop.*" could also be`: leads("twin", "sub:account:shop:*", "shop.*"),
		`"shop.a" could also be`: leads("sso", "sub:account:shop:b", "shop.a"),
	} {
		o := c.Options
		o.Entries = append(o.Entries, e)
		refuses(o, words)
	}
	for words, i := range map[string]Issuer{
		"tls.ca also trusts":   {Name: "x", CA: savePEM(t, c.own)},
		"cannot be discovered": {Name: "x", Issuer: "x"},
		"the bare name":        {Name: "x", TrustDomain: "spiffe://a", JWKS: "keys.json"},
		"used twice":           c.Issuers[0],
		"is invalid":           {Name: "a/b", CA: "ca.pem"},
		"incomplete":           {Name: "x", JWKS: "keys.json"},
		"cannot be combined":   {Name: "x", CA: "ca.pem", JWKS: "keys.json"},
		"plain https URL":      {Name: "x", Issuer: "x", JWKS: "http://127.0.0.1:1"},
	} {
		o := c.Options
		o.Issuers = append(o.Issuers, i)
		refuses(o, words)
	}
}

func TestCommonMistakesNameTheirRemedy(t *testing.T) {
	const document = "https://a/.well-known/openid-configuration"
	for want, err := range map[string]error{
		"remove /.well-known/":     Issuer{Name: "a", Issuer: document}.Check(nil),
		"<nil>":                    Issuer{Name: "a", Issuer: document, JWKS: "keys.json"}.Check(nil),
		"omnirelay cert show FILE": Entry{Match: "subject:O = Acme, CN = reports"}.Check(testCluster),
		"these callers":            Entry{From: "a", Match: "sub:a", Roles: []Role{RoleMember}}.Check(testCluster),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	withFetching(t, func(t *testing.T, f *fetching) {
		f.options.Issuers[0].Issuer, f.options.Issuers[0].JWKS = issuertest.URL+"/", issuertest.KeysURL
		f.reload()
		wantDenied(t, f.show("old"), true, "access.issuers[sso] only by a final slash")
	})
}
