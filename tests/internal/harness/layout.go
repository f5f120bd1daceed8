package harness

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

const clusterID = "cluster-test"

// layOut makes a folder for a cluster: global-control and 64 shards.
func layOut(t testing.TB, dir string, o Options) *Cluster {
	t.Helper()
	listeners, err := localcluster.FreeListeners(o.Nodes)
	must(t, err)
	local, err := localcluster.Lay(dir, clusterID, listeners)
	must(t, err)
	must(t, local.Configure(localcluster.Settings{Gossip: o.Gossip, GossipMore: o.GossipSettings, Leadership: `scopes: [global-control]
shards:
  - {namespace: mesh.demo, from: "00", to: "63"}
` + o.Settings}))
	must(t, os.WriteFile(local.Path(), localcluster.Encode(local.File()), 0o600))
	c := &Cluster{t: t, local: local, Authority: local.Authority}
	for _, n := range local.Nodes {
		c.Nodes = append(c.Nodes, &Node{Node: n, URL: "https://" + n.HTTP, cluster: c})
	}
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// FreeAddress is an address that nobody listens on, another every time.
func (c *Cluster) FreeAddress() string {
	c.t.Helper()
	listeners, err := localcluster.FreeListeners(1)
	must(c.t, err)
	return listeners[0].HTTP
}

// ManifestPath is where the cluster's cluster.json is.
func (c *Cluster) ManifestPath() string { return c.local.Path() }

// Rewrite writes a copy of the node's configuration with texts replaced, given as
// pairs of old and new, and returns its path.
func (n *Node) Rewrite(pairs ...string) string {
	n.cluster.t.Helper()
	data, err := os.ReadFile(n.Config)
	must(n.cluster.t, err)
	text := string(data)
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			n.cluster.t.Fatalf("%s does not contain %q", n.Config, pairs[i])
		}
		text = strings.ReplaceAll(text, pairs[i], pairs[i+1])
	}
	path := filepath.Join(n.cluster.t.TempDir(), filepath.Base(n.Config))
	must(n.cluster.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// ClientTLS trusts the cluster's authority and proves itself by the pair; a zero
// pair presents no certificate.
func (c *Cluster) ClientTLS(pair transport.Pair) *tls.Config {
	c.t.Helper()
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(c.Authority.Certificate())
	if len(pair.Cert) > 0 {
		cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
		must(c.t, err)
		config.Certificates = []tls.Certificate{cert}
	}
	return config
}
