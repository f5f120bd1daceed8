// Package provision creates the files that a cluster needs: [Certs] does the work of omnirelay cert, and [Init] that of
// omnirelay init.
package provision

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/text/duration"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// The files of a CA in its directory.
const (
	CACertFile = "ca.pem"
	CAKeyFile  = "ca-key.pem"
)

const day = 24 * time.Hour

// Certs issues certificates with the CA in a directory. Its fields are the flags of omnirelay cert, and its errors name them.
type Certs struct {
	Dir   string
	Force bool     // overwrite existing files
	Hosts []string // of a node
	Name  string   // of a client
	Out   string   // the name of the files, without .pem; empty: KIND-NAME

	// Valid is a lifetime, such as 30d or 12h. [Certs.Issue] and [Certs.Rotate] use it only if ValidGiven is set.
	Valid      string
	ValidGiven bool

	Stdout, Stderr io.Writer // for the files that were written, and for warnings
}

// CreateCA creates the CA of a cluster.
func (c *Certs) CreateCA(cluster string) error {
	until, err := validUntil(c.Valid, time.Time{})
	if err != nil {
		return err
	}
	a, err := transport.NewAuthorityUntil(cluster, until)
	if err != nil {
		return err
	}
	return c.save("ca", transport.Pair{Cert: a.CertPEM(), Key: a.KeyPEM()}, "the CA of "+a.Cluster(), until)
}

// Issue issues a certificate and a new key. The name of a client is its role.
func (c *Certs) Issue(kind transport.Kind, name string) error {
	id, base := transport.Identity{Kind: kind, Name: name}, string(kind)+"-"+name
	switch {
	case kind == transport.KindClient:
		id.Role = transport.Role(name)
		if c.Name != "" {
			id.Name, base = c.Name, base+"-"+c.Name
		}
	case c.Name != "":
		return fmt.Errorf("--name applies only to clients; this %s is already named %s", kind, name)
	}
	if len(c.Hosts) > 0 && kind != transport.KindNode {
		return fmt.Errorf("--host applies only to nodes, not to a %s", kind)
	}
	for _, host := range c.Hosts {
		if !isHost(host) {
			return fmt.Errorf("--host %q: must be a host name or an IP address, without a port; repeat --host for each", host)
		}
	}
	a, err := c.authority()
	if err != nil {
		return err
	}
	if err := c.make(a, cmp.Or(c.Out, base), transport.Request{Identity: id, Hosts: c.Hosts}, transport.CertificateValidity); err != nil {
		return err
	}
	if kind == transport.KindNode && len(c.Hosts) == 0 {
		fmt.Fprintf(c.Stderr, "the certificate is valid only for localhost and %s; use --host to add the addresses that others reach the node at\n", name)
	}
	return nil
}

// make issues and saves a certificate. Without --valid, it has the usual lifetime, or as much of it as the CA has left.
func (c *Certs) make(a *transport.Authority, base string, r transport.Request, usual time.Duration) (err error) {
	end := a.Certificate().NotAfter
	if r.Until = time.Now().Add(usual); c.ValidGiven {
		if r.Until, err = validUntil(c.Valid, end); err != nil {
			return err
		}
	}
	wanted := r.Until
	if wanted.After(end) {
		r.Until = end
	}
	pair, err := IssueVerified(a, r)
	if err := cmp.Or(err, checkFileName(base)); err != nil {
		return err
	}
	r.Identity.Cluster = a.Cluster()
	if err = c.save(base, pair, r.Identity.URI(), r.Until); err == nil && wanted.After(end) {
		fmt.Fprintf(c.Stderr, "the certificate expires with the CA at %s instead of %s, and renewing it will not help; %s\n",
			stamp(end), stamp(wanted), replaceCA)
	}
	return err
}

func (c *Certs) authority() (*transport.Authority, error) {
	a, err := transport.LoadAuthority(filepath.Join(c.Dir, CACertFile), filepath.Join(c.Dir, CAKeyFile))
	if errors.Is(err, os.ErrNotExist) {
		create := shellword.Here("omnirelay", "cert", "ca", "CLUSTER", "--dir", c.Dir)
		return nil, fmt.Errorf("no CA in --dir %s: %w; `%s` creates one", c.Dir, err, create)
	}
	if err != nil {
		return nil, err
	}
	return a, CheckCA(a.Certificate(), replaceCA)
}

// save writes a certificate and its key, and neither where one would be replaced.
func (c *Certs) save(base string, pair transport.Pair, what string, until time.Time) error {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return err
	}
	cert, key := filepath.Join(c.Dir, base+".pem"), filepath.Join(c.Dir, base+"-key.pem")
	for _, path := range []string{cert, key} {
		if _, err := os.Lstat(path); err == nil && !c.Force {
			return fmt.Errorf("%s already exists; pass --force to overwrite it", path)
		}
	}
	if err := pair.Save(cert, key); err != nil {
		return err
	}
	fmt.Fprintf(c.Stdout, "%s and %s: %s until %s\n", cert, key, what, stamp(until))
	return nil
}

// validUntil is when something ends that is issued now; not after its authority, which would promise what
// verifiers do not keep.
func validUntil(text string, end time.Time) (time.Time, error) {
	valid, err := duration.Parse(text)
	until := time.Now().Add(valid)
	switch {
	case err != nil || valid < minLifetime:
		return until, fmt.Errorf("--valid %s: must be at least 1m, written as days (30d) or a duration (12h)", text)
	case !end.IsZero() && until.After(end):
		return until, fmt.Errorf("--valid %s: the CA expires at %s; choose a shorter lifetime", text, stamp(end))
	}
	return until, nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Rotate replaces the certificate in the named file with one that has a new key.
func (c *Certs) Rotate(name string) error {
	base, ok := strings.CutSuffix(name, ".pem")
	if !ok {
		return fmt.Errorf("%s: must be the name of a certificate in --dir, such as node-1.pem", name)
	}
	a, err := c.authority()
	if err != nil {
		return err
	}
	certs, err := readCertificates(filepath.Join(c.Dir, name))
	if err != nil {
		return err
	}
	old := certs[0]
	if !c.trusts(old) {
		return fmt.Errorf("%s was not issued by the CA in --dir %s", name, c.Dir)
	}
	r := transport.Request{Hosts: hostsOf(old)}
	if r.Identity, err = transport.IdentityOf(old); err != nil {
		return err
	}
	if r.Identity.Cluster != a.Cluster() {
		return fmt.Errorf("%s is for the cluster %s, but the CA in --dir %s is for %s; create the CA with the cluster's id", name, r.Identity.Cluster, c.Dir, a.Cluster())
	}
	const backdated = 5 * time.Minute // as by Issue; otherwise each renewal would add that much
	valid := old.NotAfter.Sub(old.NotBefore)
	if valid > backdated {
		valid -= backdated
	}
	c.Force = true
	return c.make(a, base, r, max(valid, minLifetime))
}

// trusts reports whether a CA in the directory's ca.pem issued a certificate. The file has two while the CA is being replaced.
func (c *Certs) trusts(cert *x509.Certificate) bool {
	all, _ := inputfile.Certificates(filepath.Join(c.Dir, CACertFile)) // authority has reported a bad file
	return slices.ContainsFunc(all, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
}

func hostsOf(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// Show describes the certificates in a PEM file. It writes nothing if the file contains anything else.
func Show(out io.Writer, path string) error {
	certs, err := readCertificates(path)
	for _, cert := range certs {
		ShowCertificate(out, path, cert)
	}
	return err
}

// readCertificates reads all certificates of a file, at least one.
func readCertificates(path string) (certs []*x509.Certificate, err error) {
	blocks, err := inputfile.PEM(path)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("%s contains a %s, but must contain only certificates", path, strings.ToLower(block.Type))
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: the certificate at line %d is invalid: %w; replace or remove it", path, block.Line, err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}

// ShowCertificate describes a certificate under a title.
func ShowCertificate(out io.Writer, title string, cert *x509.Certificate) {
	match, err := access.MatchOf(cert)
	who := "match     " + match
	if err != nil {
		who = "match     none: " + err.Error()
	}
	if cert.IsCA {
		who = fmt.Sprintf("authority %q", cert.Subject.String())
	}
	fmt.Fprintf(out, "%s\n  %s\n  issuer    %q\n  serial    %x\n  from      %s\n  until     %s, %s\n", title, who,
		cert.Issuer.String(), cert.SerialNumber, stamp(cert.NotBefore), stamp(cert.NotAfter), remaining(cert))
	if hosts := hostsOf(cert); len(hosts) > 0 {
		fmt.Fprintf(out, "  hosts     %q\n", hosts)
	}
}

// remaining says in words whether the certificate is in force.
func remaining(cert *x509.Certificate) string {
	switch left := time.Until(cert.NotAfter); {
	case time.Now().Before(cert.NotBefore):
		return "not valid yet"
	case left <= 0:
		return "EXPIRED"
	case left < 2*day:
		return fmt.Sprintf("%v left", left.Round(time.Minute))
	default:
		return fmt.Sprintf("%d days left", left/day)
	}
}
