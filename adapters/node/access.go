package node

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/auth/issuerkeys"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// newGate recognizes callers and counts what they take, as the configuration says.
func newGate(c *config.Config, o access.Options) (access.Gate, error) {
	limiter, err := access.NewLimiter(accessLimits(c))
	if err != nil {
		return access.Gate{}, err
	}
	authenticator, err := access.New(o)
	return access.Gate{Authenticator: authenticator, Limiter: limiter}, err
}

func accessOptions(c *config.Config, roots func() *x509.CertPool, logger *slog.Logger) access.Options {
	a := c.Access
	return access.Options{Cluster: c.ClusterID, AnonymousRead: a.AnonymousRead, Entries: a.Grants, Bearer: a.Bearer,
		Issuers: a.Issuers, Roots: roots, Logger: logger}
}

// accessOptions are those of a running node, which also stores the keys that it fetches.
func (n *Node) accessOptions(c *config.Config) access.Options {
	o := accessOptions(c, n.roots, n.logger)
	o.Machine = issuerkeys.Machine{DataDir: n.config.DataDir, Dial: n.env.DialIssuer}
	return o
}

// roots returns the CAs of tls.ca.
func (n *Node) roots() *x509.CertPool {
	_, roots := n.certificates.Active()
	return roots
}

// publicTLS returns the settings of a public listener, which also accepts the certificates of access.issuers.
func (n *Node) publicTLS(a *access.Authenticator, protocols ...string) *tls.Config {
	config := n.certificates.Server(transport.Optional, protocols...)
	forClient := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		current, err := forClient(hello)
		if err == nil {
			current.ClientCAs = a.ClientCAs(current.ClientCAs)
		}
		return current, err
	}
	return config
}

func accessLimits(c *config.Config) access.Limits {
	l := c.Limits
	readerFactor, spareStreams := c.Headroom()
	return access.Limits{RequestsPerSecond: l.RequestsPerSecond, Burst: l.Burst, StreamsPerCaller: l.StreamsPerCaller, SessionsPerMember: l.SessionsPerMember,
		MemberFactor: l.MemberFactor, MemberRequestsPerSecond: l.MemberRequestsPerSecond, ReaderFactor: readerFactor,
		Quotas: access.Quotas{Sessions: l.SessionsPerMember, Scopes: l.ScopesPerMember, EventStreams: c.Streams.Max, SpareEventStreams: spareStreams}}
}

// newSigner signs tokens when the configuration names keys; nil otherwise.
func newSigner(c *config.Config, logger *slog.Logger) (*signing.Signer, error) {
	if c.Tokens.Keys == "" {
		return nil, nil
	}
	return signing.OpenSigner(signing.SignerOptions{File: c.Tokens.Keys, Cluster: c.ClusterID, Life: c.Tokens.Lifetime, Logger: logger})
}
