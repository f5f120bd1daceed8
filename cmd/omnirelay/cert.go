package main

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

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/internal/base/duration"
	"github.com/omnirelay/leadership/internal/base/inputfile"
)

// Files of an authority in its folder.
const (
	caCertFile = "ca.pem"
	caKeyFile  = "ca-key.pem"
)

const day = 24 * time.Hour

// certCommand makes certificates in a folder, by the authority that is there.
type certCommand struct {
	dir   string
	force bool
	hosts []string
	name  string
	out   string
}

// newCertCommand holds the making of certificates for those who have no authority.
func newCertCommand() *cobra.Command {
	c := &certCommand{}
	ca := newLeaf("ca CLUSTER", "Create a certificate authority (CA) for a cluster",
		"Creates "+caCertFile+", which nodes and clients trust, and "+caKeyFile+", which signs certificates.\n"+
			"Anyone who has that key can impersonate any node or client, so keep it off the nodes.",
		"  omnirelay cert ca mesh-demo --dir tls", c.found)
	issue := newLeaf("issue node|client|member NAME", "Issue a certificate",
		`Issues a certificate and a new key, signed by the CA in --dir:
  node NAME    for the node with this nodeId; pass --host for each address that it is reached at
  client ROLE  for people and tools; the role is read, operate or admin
  member ID    for a process that campaigns as this member, for the scopes that
               mesh.leadership.access.grants allows it`,
		"  omnirelay cert issue node node-1 --host 10.0.0.1 --dir tls\n  omnirelay cert issue client operate --name alice --dir tls\n"+
			"  omnirelay cert issue member worker-1 --valid 7d --dir tls", c.issue)
	rotate := newLeaf("rotate CERT.pem", "Renew a certificate with a new key",
		`Replaces CERT.pem and CERT-key.pem in --dir. The new certificate has the same identity and hosts. Unless you
pass --valid, it has the same lifetime as the old one, but ends no later than the CA. Nodes and SDK clients
reload the files automatically. The old certificate cannot be revoked and stays valid until it expires.

If ca.pem lists several CAs, the first one signs, and the old certificate may be from any of them.`,
		"  omnirelay cert key rotate node-1.pem --dir tls", c.rotate)
	show := newLeaf("show FILE...", "Show the identity and expiry of certificates",
		`Shows the certificates in PEM files. Use the match line in mesh.leadership.access.grants: it is the
certificate's SPIFFE id, or its subject if it has none.`,
		"  omnirelay cert show tls/*.pem", showCertificates)
	days := func(d time.Duration) string { return fmt.Sprintf("%dd", d/day) }
	for cmd, valid := range map[*cobra.Command]string{ca: days(transport.AuthorityValidity), issue: days(transport.CertificateValidity), rotate: ""} {
		cmd.Flags().StringVar(&c.dir, "dir", ".", "directory of the CA and the certificates; cert ca creates it")
		cmd.Flags().String("valid", valid, "lifetime of the certificate, such as 30d or 12h")
	}
	ca.Flags().BoolVar(&c.force, "force", false, "overwrite existing files")
	issue.Flags().AddFlag(ca.Flag("force"))
	issue.Flags().StringArrayVar(&c.hosts, "host", nil, "for a node: a host name or IP address that it is reached at; may be repeated")
	issue.Flags().StringVar(&c.name, "name", "", "for a client: the name to show in logs and the audit trail")
	issue.Flags().StringVar(&c.out, "out", "", "name of the files, without .pem (default KIND-NAME)")
	return newGroup("cert", "Create a certificate authority and issue certificates", ca, issue, show, newGroup("key", "Renew certificates and their keys", rotate))
}

// found makes an authority.
func (c *certCommand) found(cmd *cobra.Command, args []string) error {
	until, err := validUntil(cmd, time.Time{})
	if err != nil {
		return err
	}
	a, err := transport.NewAuthorityUntil(args[0], until)
	if err != nil {
		return err
	}
	return c.save(cmd, "ca", transport.Pair{Cert: a.CertPEM(), Key: a.KeyPEM()}, "the CA of "+a.Cluster(), until)
}

func (c *certCommand) issue(cmd *cobra.Command, args []string) error {
	kind, name := transport.Kind(args[0]), args[1]
	id, base := transport.Identity{Kind: kind, Name: name}, string(kind)+"-"+name
	switch {
	case kind == transport.KindClient:
		id.Role = transport.Role(name)
		if c.name != "" {
			id.Name, base = c.name, base+"-"+c.name
		}
	case c.name != "":
		return fmt.Errorf("--name applies only to clients; this %s is already named %s", kind, name)
	}
	if len(c.hosts) > 0 && kind != transport.KindNode {
		return fmt.Errorf("--host applies only to nodes, not to a %s", kind)
	}
	for _, host := range c.hosts {
		if !isHost(host) {
			return fmt.Errorf("--host %q: must be a host name or an IP address, without a port; repeat --host for each", host)
		}
	}
	a, err := c.authority()
	if err != nil {
		return err
	}
	if err := c.make(cmd, a, cmp.Or(c.out, base), transport.Request{Identity: id, Hosts: c.hosts}, transport.CertificateValidity); err != nil {
		return err
	}
	if kind == transport.KindNode && len(c.hosts) == 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "the certificate is valid only for localhost and %s; use --host to add the addresses that others reach the node at\n", name)
	}
	return nil
}

// make issues and saves a certificate. Without --valid, it has the usual lifetime, or as much of it as the CA has left.
func (c *certCommand) make(cmd *cobra.Command, a *transport.Authority, base string, r transport.Request, usual time.Duration) (err error) {
	end := a.Certificate().NotAfter
	if r.Until = time.Now().Add(usual); cmd.Flags().Changed("valid") {
		if r.Until, err = validUntil(cmd, end); err != nil {
			return err
		}
	}
	wanted := r.Until
	if wanted.After(end) {
		r.Until = end
	}
	pair, err := issueVerified(a, r)
	if err := cmp.Or(err, checkFileName(base)); err != nil {
		return err
	}
	r.Identity.Cluster = a.Cluster()
	if err = c.save(cmd, base, pair, r.Identity.URI(), r.Until); err == nil && wanted.After(end) {
		fmt.Fprintf(cmd.ErrOrStderr(), "the certificate expires with the CA at %s instead of %s, and renewing it will not help; %s\n",
			stamp(end), stamp(wanted), replaceCA)
	}
	return err
}

func (c *certCommand) authority() (*transport.Authority, error) {
	a, err := transport.LoadAuthority(filepath.Join(c.dir, caCertFile), filepath.Join(c.dir, caKeyFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("no CA in --dir %s: %w; %s creates one", c.dir, err, hint("cert", "ca", "CLUSTER", "--dir", c.dir))
	}
	if err != nil {
		return nil, err
	}
	return a, checkCA(a.Certificate())
}

// save writes a certificate and its key, and neither where one would be replaced.
func (c *certCommand) save(cmd *cobra.Command, base string, pair transport.Pair, what string, until time.Time) error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	cert, key := filepath.Join(c.dir, base+".pem"), filepath.Join(c.dir, base+"-key.pem")
	for _, path := range []string{cert, key} {
		if _, err := os.Lstat(path); err == nil && !c.force {
			return fmt.Errorf("%s already exists; pass --force to overwrite it", path)
		}
	}
	if err := pair.Save(cert, key); err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s and %s: %s until %s\n", cert, key, what, stamp(until))
	return nil
}

// validUntil is when something ends that is issued now; not after its authority, which would promise what
// verifiers do not keep.
func validUntil(cmd *cobra.Command, end time.Time) (time.Time, error) {
	text := cmd.Flag("valid").Value.String()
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

// rotate issues a certificate again, with a new key.
func (c *certCommand) rotate(cmd *cobra.Command, args []string) error {
	name := args[0]
	base, ok := strings.CutSuffix(name, ".pem")
	if !ok {
		return fmt.Errorf("%s: must be the name of a certificate in --dir, such as node-1.pem", name)
	}
	a, err := c.authority()
	if err != nil {
		return err
	}
	certs, err := readCertificates(filepath.Join(c.dir, name))
	if err != nil {
		return err
	}
	old := certs[0]
	if !c.trusts(old) {
		return fmt.Errorf("%s was not issued by the CA in --dir %s", name, c.dir)
	}
	r := transport.Request{Hosts: hostsOf(old)}
	if r.Identity, err = transport.IdentityOf(old); err != nil {
		return err
	}
	if r.Identity.Cluster != a.Cluster() {
		return fmt.Errorf("%s is for the cluster %s, but the CA in --dir %s is for %s; create the CA with the cluster's id", name, r.Identity.Cluster, c.dir, a.Cluster())
	}
	const backdated = 5 * time.Minute // as by Issue; otherwise each renewal would add that much
	valid := old.NotAfter.Sub(old.NotBefore)
	if valid > backdated {
		valid -= backdated
	}
	c.force = true
	return c.make(cmd, a, base, r, max(valid, minLifetime))
}

// trusts reports whether a CA in the directory's ca.pem issued a certificate. The file has two while the CA is being replaced.
func (c *certCommand) trusts(cert *x509.Certificate) bool {
	all, _ := inputfile.Certificates(filepath.Join(c.dir, caCertFile)) // authority has reported a bad file
	return slices.ContainsFunc(all, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
}

func hostsOf(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

func showCertificates(cmd *cobra.Command, args []string) error {
	for _, path := range args {
		certs, err := readCertificates(path)
		if err != nil {
			return err
		}
		for _, cert := range certs {
			showCertificate(cmd.OutOrStdout(), path, cert)
		}
	}
	return nil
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
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return certs, nil
}

func showCertificate(out io.Writer, path string, cert *x509.Certificate) {
	match, err := access.MatchOf(cert)
	who := "match     " + match
	if err != nil {
		who = "match     none: " + err.Error()
	}
	if cert.IsCA {
		who = fmt.Sprintf("authority %q", cert.Subject.String())
	}
	fmt.Fprintf(out, "%s\n  %s\n  issuer    %q\n  serial    %x\n  from      %s\n  until     %s, %s\n", path, who,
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
