package access

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/internal/network/anchor"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// No CA may be both the cluster's and an issuer's. The file that changes last is refused.

func (o *Options) readRoots(path string) ([]*x509.Certificate, error) {
	roots, err := inputfile.Certificates(path)
	if err == nil && o.Roots != nil {
		err = checkApart(o.Roots(), roots, path)
	}
	return roots, err
}

// CheckRoots returns an error if the cluster must not trust own, because that includes the CA of an issuer. It does not
// call [Options.Roots], so that function may call it.
func (a *Authenticator) CheckRoots(own *x509.CertPool) error {
	r := a.rules.Load()
	for _, t := range r.sources {
		if t.CA == "" {
			continue
		}
		// The issuer's file may be about to become active, unless it is the one that is refused.
		coming, _ := inputfile.Certificates(t.CA)
		coming = slices.DeleteFunc(coming, func(ca *x509.Certificate) bool { return anchor.Covers(r.own, ca) })
		if err := checkApart(own, append(coming, t.roots...), t.CA); err != nil {
			return err
		}
	}
	return nil
}

func checkApart(own *x509.CertPool, foreign []*x509.Certificate, path string) error {
	for _, ca := range foreign {
		if anchor.Covers(own, ca) {
			return fmt.Errorf("tls.ca also trusts %q of %s, so that CA could issue certificates for nodes and administrators; "+
				"give the cluster a CA of its own, and keep each CA in only one of the files", clip(ca.Subject.String()), path)
		}
	}
	return nil
}

// ClientCAs returns the CAs for one handshake of a public listener: the cluster's own, and those of the issuers. The
// listener for other nodes must not use it.
func (a *Authenticator) ClientCAs(own *x509.CertPool) *x509.CertPool {
	a.handshakeRoots.Store(own)
	return a.refresh().withIssuers(own)
}

func (r *rules) withIssuers(own *x509.CertPool) *x509.CertPool {
	pool := own.Clone()
	for _, t := range r.sources {
		for _, root := range t.roots {
			pool.AddCert(root)
		}
	}
	return pool
}

// chains returns the chains of a connection that this snapshot trusts.
func (r *rules) chains(state *tls.ConnectionState) [][]*x509.Certificate {
	if r.own == nil {
		return state.VerifiedChains
	}
	return anchor.Chains(state, r.all)
}

// endsInOwnCA reports whether one of those chains ends in a CA of the cluster.
func (r *rules) endsInOwnCA(chain []*x509.Certificate) bool {
	return !slices.ContainsFunc(r.sources, func(t trusted) bool { return t.anchors(chain) })
}

func (t trusted) anchors(chain []*x509.Certificate) bool {
	return slices.ContainsFunc(t.roots, chain[len(chain)-1].Equal)
}
