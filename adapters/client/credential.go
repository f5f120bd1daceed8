package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/network/tokenfile"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/network/watched"
)

// MemberID returns the id under which this process campaigns. If the nodes choose it (see [Options.MemberID]), it is
// empty until the client campaigns and a node has answered.
func (c *Client) MemberID() string { return c.memberID() }

// Cluster returns the id of the cluster in which this process campaigns. Without [Options.Cluster], it is empty until the client
// campaigns and a node has answered.
func (c *Client) Cluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.caller.link().cluster
}

// campaigns reports whether the client can be a member.
func (o *Options) campaigns() bool { return o.MemberID != "" || o.learnsMember }

// useCredential takes the member's credential from a cluster file. If there is none, and none in the options, it takes the
// reader's, and returns what the file lacks.
func (o *Options) useCredential(c *Cluster) (lack string, err error) {
	if o.TokenFile != "" {
		o.TLS.CA = c.CA
		return "", nil
	}
	o.TLS = c.Member()
	if own := c.Clients["member"]; own != nil && o.Bearer == nil {
		o.TokenFile = own.TokenFile
	}
	if o.Dial != nil {
		return "", nil
	}
	if o.TLS == (transport.Files{CA: c.CA}) && o.TokenFile == "" && o.Bearer == nil {
		return o.useReader(c), nil
	}
	if err := checkCredential(o.TLS, o.TokenFile); err != nil {
		return "", fmt.Errorf("clients.member of the cluster file %s is unusable: %w", c.Path, err)
	}
	return "", nil
}

// checkCredential reads the files of an entry in a cluster file.
func checkCredential(files transport.Files, tokenFile string) (err error) {
	if (files.Cert == "") != (files.Key == "") {
		return errors.New("only one of cert and key is set; set both")
	}
	if files.Cert != "" {
		_, err = transport.LoadCertificates(files, nil)
	}
	if err == nil && tokenFile != "" {
		_, err = watched.OpenToken(tokenFile, slog.New(slog.DiscardHandler))
	}
	return err
}

// explaining adds what the cluster file lacks to the nodes' refusals.
func (dial Dialer) explaining(lack string) Dialer {
	return func(endpoint string) (Conn, error) {
		conn, err := dial(endpoint)
		return tokenfile.WithNote(conn, lack), err
	}
}

// findMember reads the member id from the certificate, or leaves it to the nodes.
func (o *Options) findMember() error {
	switch {
	case o.MemberID != "":
	case o.TokenFile != "":
		o.learnsMember = true
	case o.TLS.Cert != "":
		certificates, err := transport.LoadCertificates(o.TLS, nil)
		if err != nil {
			return fmt.Errorf("tls: %w", err)
		}
		id := certificates.Identity()
		if o.learnsMember = id.Kind == ""; id.Kind == transport.KindMember {
			o.MemberID = id.Name
		}
	}
	return nil
}

// tokenSource returns nil if the client sends no bearer token.
func (o *Options) tokenSource() (bearer, error) {
	if o.TokenFile == "" {
		return o.Bearer, nil
	}
	if o.Bearer != nil {
		return nil, errors.New("both Bearer and TokenFile are set; set only one of them")
	}
	file, err := watched.OpenToken(o.TokenFile, o.Logger)
	return func(context.Context) (string, error) { return file.Get(), nil }, err
}

// onlyCluster also refuses the nodes of other clusters, unless cluster is empty. A certificate from another system
// names no cluster that could be compared.
func onlyCluster(config *tls.Config, cluster string) *tls.Config {
	if verify := config.VerifyConnection; cluster != "" {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			id, err := transport.PeerIdentity(state)
			return cmp.Or(verify(state), err, transport.ExpectNode(id, cluster, ""))
		}
	}
	return config
}

// awaitsRenewal reports whether a node has refused a credential that was valid before. It has probably expired, and
// its renewal may only be late.
func (n *nodes) awaitsRenewal(err error) bool {
	return n.accepted.Load() && status.Code(err) == codes.Unauthenticated
}
