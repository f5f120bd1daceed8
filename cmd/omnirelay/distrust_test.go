package main

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// A node that is away is not blamed on a certificate that an intermediate authority issued.
func TestACertificateOfAnIntermediateIsTrusted(t *testing.T) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(name string, authority bool, parent *x509.Certificate) *x509.Certificate {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: authority, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, template, cmp.Or(parent, template), public, key)
		if err != nil {
			t.Fatal(err)
		}
		issued, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return issued
	}
	root := issue("root", true, nil)
	intermediate := issue("intermediate", true, root)
	leaf := issue("alice", false, intermediate)
	a := &asker{presented: "read", cluster: &client.Cluster{CA: "ca.pem", Clients: map[string]*client.ClusterClient{"read": {}}},
		tls: &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw, intermediate.Raw}, Leaf: leaf}}}}
	a.tls.RootCAs.AddCert(root)
	if why := a.distrust("connection refused"); why != "" {
		t.Error(why)
	}
}
