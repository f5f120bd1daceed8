package client

import (
	"cmp"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// A client without a credential of its own takes clients.read from the cluster file. The nodes may allow anonymous reads, so it
// goes without that credential whenever it is unusable.

// useReader takes clients.read, and returns what the file lacks.
func (o *Options) useReader(c *Cluster) (lack string) {
	reader := cmp.Or(c.Clients["read"], &ClusterClient{})
	if *reader == (ClusterClient{}) {
		return fmt.Sprintf("no credential found in the cluster file %s; add clients.member, or clients.read for reading", c.Path)
	}
	files := transport.Files{CA: c.CA, Cert: reader.Cert, Key: reader.Key}
	if err := checkCredential(files, reader.TokenFile); err != nil {
		return fmt.Sprintf("the cluster file %s has no clients.member, and its clients.read is unusable: %v; repair it and restart this program", c.Path, err)
	}
	o.TLS, o.TokenFile, o.usesReader = files, reader.TokenFile, true
	return fmt.Sprintf("the cluster file %s has a credential only for reading; add clients.member to lead a scope or run a job", c.Path)
}

// withheld says why the client does not present its certificate now. It is empty if the client does.
func (o *Options) withheld(c *transport.Certificates) string {
	if !o.usesReader || c == nil {
		return ""
	}
	if _, until := c.Validity(); time.Now().After(until) {
		return fmt.Sprintf("the certificate %s expired at %s; renew it", o.TLS.Cert, until.UTC().Format(time.RFC3339))
	}
	return ""
}

// validity returns the period in which new connections will be valid. One without a certificate does not expire.
func (o *Options) validity(c *transport.Certificates) (from, until time.Time) {
	if from, until = c.Validity(); o.withheld(c) != "" {
		return until, until.AddDate(100, 0, 0)
	}
	return from, until
}
