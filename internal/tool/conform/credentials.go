package conform

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
)

// credentials are the certificates of one run, from a certificate authority whose key is never stored.
type credentials struct {
	ca     string // a path
	member client.ClusterClient
	nodes  [nodeCount]*tls.Config
}

func issueCredentials(dir string) (*credentials, error) {
	authority, err := transport.NewAuthority(clusterID)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority.Certificate())
	c := &credentials{ca: filepath.Join(dir, "ca.pem"),
		member: client.ClusterClient{Cert: filepath.Join(dir, "member.pem"), Key: filepath.Join(dir, "member-key.pem")}}
	for i := range c.nodes {
		pair, err := authority.IssueNode(nodeID(i), loopback)
		if err != nil {
			return nil, err
		}
		cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil {
			return nil, err
		}
		c.nodes[i] = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert},
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots}
	}
	pair, err := authority.IssueMember(memberID)
	if err != nil {
		return nil, err
	}
	return c, errors.Join(os.WriteFile(c.member.Cert, pair.Cert, 0o600), os.WriteFile(c.member.Key, pair.Key, 0o600),
		os.WriteFile(c.ca, authority.CertPEM(), 0o600))
}

// writeClusterFile writes the file by which the member finds the nodes, and returns its path.
func (c *credentials) writeClusterFile(dir string, nodes []*node) (string, error) {
	file := client.Cluster{CA: c.ca, Witness: client.NoWitness, Clients: map[string]*client.ClusterClient{"member": &c.member}}
	for _, n := range nodes {
		file.Nodes = append(file.Nodes, client.ClusterNode{ID: nodeID(n.index), HTTP: "https://" + n.httpAddress, GRPC: n.grpcAddress})
	}
	data, err := json.Marshal(file)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, client.ClusterFile)
	return path, os.WriteFile(path, data, 0o600)
}

func nodeID(index int) string { return fmt.Sprintf("node-%d", index+1) }
