package transport

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// Validity of what an Authority issues. Long enough for a cluster that is left
// running on a desk, short enough that nobody builds on it.
const (
	AuthorityValidity   = 365 * 24 * time.Hour
	CertificateValidity = 30 * 24 * time.Hour
	// clockSkew is how far behind the issuer's a verifier's clock may be.
	clockSkew = 5 * time.Minute
)

// Authority is a small certificate authority of one cluster, for development and
// tests: its key lies in a file.
type Authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
	pair Pair
}

// Pair is a certificate and its key, both PEM.
type Pair struct {
	Cert, Key []byte
}

// Request says what a certificate is wanted for.
type Request struct {
	Identity Identity // its Cluster is the authority's
	// Hosts are further host names and IP addresses of a node. Loopback addresses,
	// localhost and the node's own name are always in.
	Hosts []string
	From  time.Time // zero: now
	Until time.Time // zero: CertificateValidity after From
}

// NewAuthority makes an authority for the cluster, good for AuthorityValidity.
func NewAuthority(cluster string) (*Authority, error) {
	return NewAuthorityUntil(cluster, time.Now().Add(AuthorityValidity))
}

// NewAuthorityUntil makes an authority for the cluster that ends then, and with it all
// that it has issued.
func NewAuthorityUntil(cluster string, until time.Time) (*Authority, error) {
	if err := (Identity{Cluster: cluster, Kind: KindNode, Name: "n"}).validate(); err != nil {
		return nil, err
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: cluster + " authority"},
		URIs:      []*url.URL{{Scheme: "spiffe", Host: cluster}},
		NotBefore: now.Add(-clockSkew), NotAfter: until,
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	pair, err := sign(template, nil, nil)
	if err != nil {
		return nil, err
	}
	return authorityOf(pair)
}

// LoadAuthority reads what Save wrote.
func LoadAuthority(certPath, keyPath string) (*Authority, error) {
	certPEM, err := inputfile.Read(certPath, inputfile.MaxSize)
	if err != nil {
		return nil, err
	}
	keyPEM, err := inputfile.Read(keyPath, inputfile.MaxSize)
	if err != nil {
		return nil, err
	}
	return ParseAuthority(Pair{Cert: certPEM, Key: keyPEM}, certPath, keyPath)
}

// ParseAuthority is like [LoadAuthority] for a CA that is not stored in files. Its errors use the two names.
func ParseAuthority(pair Pair, certName, keyName string) (*Authority, error) {
	if _, err := inputfile.ParsePEM(pair.Cert); err != nil { // crypto/tls would skip a damaged block
		return nil, fmt.Errorf("%s: %w", certName, err)
	}
	if _, err := inputfile.ParsePEM(pair.Key); err != nil {
		return nil, fmt.Errorf("%s: %w", keyName, err)
	}
	a, err := authorityOf(pair)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", certName, keyName, err)
	}
	if !a.cert.IsCA || len(a.cert.URIs) != 1 || a.cert.URIs[0].Scheme != "spiffe" {
		return nil, fmt.Errorf("%s: is not a certificate authority of a cluster", certName)
	}
	return a, nil
}

func authorityOf(pair Pair) (*Authority, error) {
	parsed, err := tls.X509KeyPair(pair.Cert, pair.Key)
	return &Authority{cert: parsed.Leaf, key: parsed.PrivateKey, pair: pair}, err
}

// Cluster is the cluster whose members the authority vouches for.
func (a *Authority) Cluster() string { return a.cert.URIs[0].Host }

// Certificate is the authority's own certificate.
func (a *Authority) Certificate() *x509.Certificate { return a.cert }

// CertPEM is the authority's own certificate, which verifiers trust.
func (a *Authority) CertPEM() []byte { return a.pair.Cert }

// KeyPEM is the authority's key, with which anybody can issue.
func (a *Authority) KeyPEM() []byte { return a.pair.Key }

// Save writes the authority's certificate and key; see Pair.Save.
func (a *Authority) Save(certPath, keyPath string) error { return a.pair.Save(certPath, keyPath) }

// IssueNode issues a certificate that a node serves and calls other nodes with.
func (a *Authority) IssueNode(name string, hosts ...string) (Pair, error) {
	return a.Issue(Request{Identity: Identity{Kind: KindNode, Name: name}, Hosts: hosts})
}

// IssueClient issues a certificate that the API admits in a role.
func (a *Authority) IssueClient(role Role) (Pair, error) {
	return a.Issue(Request{Identity: Identity{Kind: KindClient, Name: string(role), Role: role}})
}

// IssueMember issues a certificate that the API admits as the member with this id.
func (a *Authority) IssueMember(id string) (Pair, error) {
	return a.Issue(Request{Identity: Identity{Kind: KindMember, Name: id}})
}

// Issue issues a certificate.
func (a *Authority) Issue(r Request) (Pair, error) {
	id := r.Identity
	id.Cluster = a.Cluster()
	if err := id.validate(); err != nil {
		return Pair{}, err
	}
	from := cmp.Or(r.From, time.Now().Add(-clockSkew))
	until := cmp.Or(r.Until, from.Add(CertificateValidity))
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: commonName(id.Name)}, URIs: []*url.URL{id.uri()},
		NotBefore: from, NotAfter: until, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if id.Kind == KindNode {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		addHosts(template, append([]string{"127.0.0.1", "::1", "localhost", id.Name}, r.Hosts...))
	}
	return sign(template, a.cert, a.key)
}

// commonName keeps to the 64 bytes that X.520 allows. Who it is, the URI says.
func commonName(name string) string { return strings.ToValidUTF8(name[:min(len(name), 64)], "") }

func addHosts(template *x509.Certificate, hosts []string) {
	for i, h := range hosts {
		if slices.Contains(hosts[:i], h) {
			continue
		}
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
}

// sign makes a key and a certificate for it, with a random serial number; a nil parent signs itself.
func sign(template, parent *x509.Certificate, parentKey crypto.PrivateKey) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	if parent == nil {
		parent, parentKey = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, parentKey)
	if err != nil {
		return Pair{}, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}, nil
}

// Save replaces both files, each atomically, the key readable by its owner only.
// Between the two a reader sees a pair that does not match; Certificates waits for
// the second.
func (p Pair) Save(certPath, keyPath string) error {
	if err := disk.Replace(keyPath, 0o600, p.Key); err != nil {
		return err
	}
	return disk.Replace(certPath, 0o644, p.Cert)
}
