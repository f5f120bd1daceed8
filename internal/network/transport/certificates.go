package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/internal/network/watched"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// Files names the PEM files a process proves its identity with.
type Files struct {
	CA   string // certificates of the authorities it trusts
	Cert string
	Key  string
}

// Certificates are the current contents of Files. They are looked at again before
// every handshake, so a replaced certificate counts for the next connection;
// connections that stand are left alone. While the files do not fit each other, as
// between the two steps of a replacement, the last good ones stay in force.
type Certificates struct {
	files  *watched.Files[material]
	logger *slog.Logger
}

// material is what a handshake needs.
type material struct {
	pair  *tls.Certificate
	roots *x509.CertPool
	id    Identity
}

// discard stands in for a logger that is nil.
var discard = slog.New(slog.DiscardHandler)

// LoadCertificates reads the files. It fails when they cannot be used now. A nil
// logger discards what goes wrong later.
func LoadCertificates(files Files, logger *slog.Logger) (*Certificates, error) {
	return LoadCheckedCertificates(files, logger, func(tls.Certificate, *x509.CertPool) error { return nil })
}

// LoadCheckedCertificates is [LoadCertificates], except that the files are used, now and after each change, only if
// check accepts the certificate and the trusted CAs.
func LoadCheckedCertificates(files Files, logger *slog.Logger, check func(tls.Certificate, *x509.CertPool) error) (*Certificates, error) {
	watch, err := watched.Open("certificates", cmp.Or(logger, discard), func() (material, error) {
		m, err := read(files)
		if err == nil {
			err = check(*m.pair, m.roots)
		}
		return m, err
	}, files.CA, files.Cert, files.Key)
	if err != nil {
		return nil, err
	}
	return &Certificates{files: watch, logger: cmp.Or(logger, discard)}, nil
}

// ReadRoots reads a PEM file of authorities. It never returns nil: that would stand for those of the system.
func ReadRoots(path string) (*x509.CertPool, error) { return inputfile.Roots(path) }

// Verify says why a certificate, with the intermediates that come with it, is not good by these authorities.
func Verify(pair tls.Certificate, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(cert)
		}
	}
	_, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err
}

func read(files Files) (material, error) {
	roots, err := ReadRoots(files.CA)
	if err != nil {
		return material{}, err
	}
	pair, err := inputfile.KeyPair(files.Cert, files.Key)
	if err != nil {
		return material{}, err
	}
	id, _ := IdentityOf(pair.Leaf) // the nodes decide what any other certificate may do
	return material{pair: &pair, roots: roots, id: id}, nil
}

// now returns what is in force.
func (c *Certificates) now() material { return c.files.Get() }

// Active returns the certificate and the trusted CAs that the next handshake uses. The caller must not modify them.
func (c *Certificates) Active() (tls.Certificate, *x509.CertPool) {
	m := c.now()
	return *m.pair, m.roots
}

// ReloadError returns why the files' current contents are not active, or nil if they are.
func (c *Certificates) ReloadError() error { return c.files.Err() }

// Identity returns whom the active certificate names. It is the zero Identity for a certificate without such a URI.
func (c *Certificates) Identity() Identity { return c.now().id }

// Validity is from when until when the certificate in force is good.
func (c *Certificates) Validity() (from, until time.Time) {
	leaf := c.now().pair.Leaf
	return leaf.NotBefore, leaf.NotAfter
}

// RenewBy is when a certificate should have been replaced at the latest: a week before its end, or when a quarter of its life is left.
func RenewBy(from, until time.Time) time.Time {
	return until.Add(-min(7*24*time.Hour, until.Sub(from)/4))
}

// Whether a server wants its callers to have a certificate.
const (
	// Required refuses a connection without a certificate of a trusted authority.
	Required = tls.RequireAndVerifyClientCert
	// Optional admits connections without; a certificate that is presented must be
	// good. Every handler must then look at PeerIdentity itself.
	Optional = tls.VerifyClientCertIfGiven
)

// Server returns settings for a TLS 1.3 listener that offers the protocols in order
// of preference, such as "h2" and "http/1.1".
func (c *Certificates) Server(clients tls.ClientAuthType, protocols ...string) *tls.Config {
	build := func() *tls.Config {
		m := c.now()
		return &tls.Config{
			MinVersion: tls.VersionTLS13, ClientAuth: clients, ClientCAs: m.roots,
			Certificates: []tls.Certificate{*m.pair}, NextProtos: protocols,
			// Every connection proves itself anew: nothing outlives a rotation.
			SessionTicketsDisabled: true,
		}
	}
	config := build()
	var line sync.Mutex
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		// A handshake computes for a millisecond. They begin one by one, each behind all else that is ready to run, or
		// a crowd that comes at once would keep heartbeats and renewals waiting for seconds.
		line.Lock()
		defer line.Unlock()
		runtime.Gosched()
		return build(), nil
	}
	return config
}

// Client returns settings for calls to nodes of the own cluster, to be used for one
// connection: trust is as it stands now. name is the node that must answer; empty
// for any, which the host name in the address then picks.
func (c *Certificates) Client(name string, protocols ...string) *tls.Config {
	m := c.now()
	config := toNode(m.roots, m.id.Cluster, name)
	config.NextProtos = protocols
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.now().pair, nil }
	return config
}

// TrustOnly is Client for a caller that has no certificate: it wants any node of the cluster, or of any cluster if
// that is empty. With an error come settings that trust nobody.
func TrustOnly(ca, cluster string) (*tls.Config, error) {
	roots, err := ReadRoots(ca)
	return toNode(roots, cluster, ""), err
}

func toNode(roots *x509.CertPool, cluster, name string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: name,
		VerifyConnection: func(state tls.ConnectionState) error {
			id, err := PeerIdentity(state)
			if err != nil {
				return err
			}
			return ExpectNode(id, cmp.Or(cluster, id.Cluster), name)
		},
	}
}

// newServerCredentials log failed handshakes, at most one a second: in TLS 1.3 the refused side often
// learns no more than that the connection broke.
func newServerCredentials(config *tls.Config, logger *slog.Logger) credentials.TransportCredentials {
	return &serverCredentials{TransportCredentials: credentials.NewTLS(config), logger: logger, logs: rate.Sometimes{Interval: time.Second}}
}

type serverCredentials struct {
	credentials.TransportCredentials
	logger *slog.Logger
	logs   rate.Sometimes
}

func (s *serverCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	out, info, err := s.TransportCredentials.ServerHandshake(conn)
	if err != nil && !HungUp(err) {
		s.logs.Do(func() { s.logger.Warn("connection refused", "remote", conn.RemoteAddr().String(), "error", err) })
	}
	return out, info, err
}

// HungUp reports whether a handshake failed only because its connection was closed, reset or timed out. TCP health
// checks end in that way, so it deserves no warning.
func HungUp(err error) bool {
	op, _ := errors.AsType[*net.OpError](err)
	return op != nil && (op.Op == "read" || op.Op == "write") ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.Canceled)
}

// ExpectNode refuses whoever is not that node of that cluster. An empty name stands
// for any node.
func ExpectNode(id Identity, cluster, name string) error {
	switch {
	case id.Kind != KindNode:
		return fmt.Errorf("%s has a client's certificate; only nodes may do this", id)
	case id.Cluster != cluster:
		return fmt.Errorf("%s belongs to cluster %q, this is cluster %q", id, id.Cluster, cluster)
	case name != "" && id.Name != name:
		return fmt.Errorf("wrong node at this address: %s is here, node/%s was meant", id, name)
	}
	return nil
}
