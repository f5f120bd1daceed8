// Package anchor checks the certificate of an open connection against the CAs that are trusted now.
package anchor

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// in reports whether the root of a verified chain is in roots. It ignores expiry, and usually verifies no signature.
func in(chain []*x509.Certificate, roots *x509.CertPool) bool {
	root := chain[len(chain)-1]
	found := verify(root, roots, nil, root.NotBefore)
	return len(found) > 0 && len(found[0]) == 1
}

// Covers reports whether a CA is in roots or was issued by one of them, even if it is not valid yet.
func Covers(roots *x509.CertPool, ca *x509.Certificate) bool {
	return verify(ca, roots, nil, time.Now()) != nil || verify(ca, roots, nil, ca.NotBefore) != nil
}

// Chains returns the chains from a connection's verified certificate to roots. It returns none if its CA was removed.
func Chains(state *tls.ConnectionState, roots *x509.CertPool) [][]*x509.Certificate {
	kept := slices.DeleteFunc(slices.Clone(state.VerifiedChains), func(chain []*x509.Certificate) bool { return !in(chain, roots) })
	if len(kept) > 0 || len(state.VerifiedChains) == 0 {
		return kept
	}
	// The CA may have a new certificate for the same key.
	intermediates := x509.NewCertPool()
	for _, cert := range state.PeerCertificates {
		intermediates.AddCert(cert)
	}
	return verify(state.VerifiedChains[0][0], roots, intermediates, time.Now())
}

func verify(cert *x509.Certificate, roots, intermediates *x509.CertPool, at time.Time) [][]*x509.Certificate {
	if roots == nil { // Verify would use the system's CAs
		return nil
	}
	chains, _ := cert.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return chains
}
