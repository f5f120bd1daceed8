// Package publicroots chooses the CAs that verify a store whose URL names none.
package publicroots

import (
	"crypto/x509"
	"sync"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// Pool returns nil, which stands for the system's CAs, unless the system has none, as in many container images. It then
// returns Mozilla's, which Node.js and Java also bring with them. Importing package fallback instead would parse them at
// every start of a command.
func Pool() *x509.CertPool { return pool() }

var pool = sync.OnceValue(func() *x509.CertPool {
	roots := x509.NewCertPool()
	if system, err := x509.SystemCertPool(); err != nil || !system.Equal(roots) { // the handshake reports the error
		return nil
	}
	for root := range bundle.Roots() {
		if c, err := x509.ParseCertificate(root.Certificate); err == nil {
			roots.AddCertWithConstraint(c, root.Constraint)
		}
	}
	return roots
})
