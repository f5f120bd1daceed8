package conform

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// The certificate authorities of a run. Their keys are never stored.
const (
	oldCA = iota
	newCA
	caCount
)

const caFile, certFile, keyFile = "ca.pem", "member.pem", "member-key.pem"

// credentials are the certificates of one run.
type credentials struct {
	roots     *x509.CertPool // all CAs
	first     transport.Pair // the member's certificate at its start
	firstLeaf *x509.Certificate
	by        [caCount]issued
}

// issued is what one CA has issued.
type issued struct {
	ca      []byte // PEM
	renewed transport.Pair
	nodes   [nodeCount]tls.Certificate
}

func issueCredentials() (*credentials, error) {
	c := &credentials{roots: x509.NewCertPool()}
	for i := range c.by {
		authority, err := transport.NewAuthority(clusterID)
		if err != nil {
			return nil, err
		}
		c.roots.AddCert(authority.Certificate())
		if err = c.by[i].issue(authority); err == nil && i == oldCA {
			// It expires before the renewed one, but not so soon that a member would warn of it.
			c.first, err = authority.Issue(transport.Request{Identity: transport.Identity{Kind: transport.KindMember, Name: memberID},
				Until: time.Now().Add(transport.CertificateValidity / 2)})
		}
		if err != nil {
			return nil, err
		}
	}
	first, err := tls.X509KeyPair(c.first.Cert, c.first.Key)
	c.firstLeaf = first.Leaf
	return c, err
}

func (s *issued) issue(authority *transport.Authority) (err error) {
	for i := range s.nodes {
		pair, err := authority.IssueNode(nodeID(i), loopback)
		if err != nil {
			return err
		}
		if s.nodes[i], err = tls.X509KeyPair(pair.Cert, pair.Key); err != nil {
			return err
		}
	}
	s.ca = authority.CertPEM()
	s.renewed, err = authority.IssueMember(memberID)
	return err
}

// memberFiles are the files of the member in one attempt.
type memberFiles struct {
	*credentials
	dir string
}

// install writes the member's first certificate and the file by which it finds the nodes, and returns that file's path.
func (f memberFiles) install(nodes []*node) (string, error) {
	own := &client.ClusterClient{Cert: f.path(certFile), Key: f.path(keyFile)}
	file := client.Cluster{CA: f.path(caFile), Witness: client.NoWitness, Clients: map[string]*client.ClusterClient{"member": own}}
	for _, n := range nodes {
		file.Nodes = append(file.Nodes, client.ClusterNode{ID: nodeID(n.index), HTTP: "https://" + n.httpAddress, GRPC: n.grpcAddress})
	}
	data, err := json.Marshal(file)
	return f.path(client.ClusterFile),
		errors.Join(err, f.write(client.ClusterFile, data), f.write(caFile, f.by[oldCA].ca), f.writePair(f.first))
}

func (f memberFiles) writePair(pair transport.Pair) error {
	return errors.Join(f.write(certFile, pair.Cert), f.write(keyFile, pair.Key))
}

// write replaces a file in one step.
func (f memberFiles) write(name string, data []byte) error {
	if err := os.WriteFile(f.path(name+".new"), data, 0o600); err != nil {
		return err
	}
	return os.Rename(f.path(name+".new"), f.path(name))
}

func (f memberFiles) path(name string) string { return filepath.Join(f.dir, name) }

func nodeID(index int) string { return fmt.Sprintf("node-%d", index+1) }
