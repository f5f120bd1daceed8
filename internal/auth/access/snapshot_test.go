package access

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func poolOf(cas ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AddCert(ca)
	}
	return pool
}

func TestEachFileRevokesOnlyItsOwnStreamsAndABrokenOneNone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, next := newCompany(t), newCompany(t)
		own := c.Roots()
		c.Roots = func() *x509.CertPool { return own }
		a := c.open(t)
		streams := []context.Context{openStream(t, a, issuedBy(t, c.own, "root")), openStream(t, a, issuedBy(t, c.mesh, billingID)),
			openStream(t, a, bearer(c.sso.sign(t, good(map[string]any{"groups": "sre"}), nil)))}
		for ended, change := range []func(){
			func() { writeKeys(t, c.Issuers[0].CA, nil); writeKeys(t, c.Issuers[3].JWKS, []byte("{")) },
			func() { own = next.Roots(); wantProblems(t, a, trust.FileRefused, trust.FileRefused) },
			func() { _ = os.Rename(next.Issuers[0].CA, c.Issuers[0].CA) },
			func() { writeKeys(t, c.Issuers[3].JWKS, keySetOf(t, next.sso)); wantProblems(t, a) },
		} {
			change()
			a.Refresh()
			synctest.Wait()
			for i, stream := range streams {
				if (stream.Err() != nil) != (i < ended) {
					t.Errorf("after change %d, stream %d has the error %v", ended, i, context.Cause(stream))
				}
			}
		}
	})
}

func TestNoOrderOfEditsMakesAnIssuersCAOurs(t *testing.T) {
	c, next := newCompany(t), newCompany(t)
	a := c.open(t)
	_ = os.Rename(next.Issuers[0].CA, c.Issuers[0].CA)
	if a.CheckRoots(poolOf(c.own, c.mesh)) == nil || a.CheckRoots(poolOf(c.own, next.mesh)) == nil {
		t.Error("the issuer's active or next CA was accepted")
	}
	_ = os.Rename(savePEM(t, c.own), c.Issuers[0].CA)
	wantProblems(t, a, trust.FileRefused)
	if err := a.CheckRoots(poolOf(c.own, next.own)); err != nil {
		t.Errorf("the issuer's refused file blocks a rotation: %v", err)
	}
}

func TestANewCertificateForTheSameCAKeyRevokesNobody(t *testing.T) {
	key := newSigner(t, "", jose.EdDSA).key
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true}
	issue := func(template *x509.Certificate) *x509.Certificate {
		template.NotBefore, template.NotAfter = time.Unix(0, 0), start.AddDate(100, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), key)
		cert, parseErr := x509.ParseCertificate(der)
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		return cert
	}
	chain, renewed := []*x509.Certificate{issue(&x509.Certificate{Subject: pkix.Name{CommonName: "a"}}), issue(ca)}, poolOf(issue(ca))
	a := newAuthenticator(t, Options{Roots: func() *x509.CertPool { return renewed }, Entries: []Entry{leads("", "subject:CN=a", "a")}})
	if _, err := a.Authenticate(t.Context(), Evidence{TLS: &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{chain}}}); err != nil {
		t.Error(err)
	}
}
