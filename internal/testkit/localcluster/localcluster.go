// Package localcluster configures and starts clusters of leaderd on one machine,
// for `leaderd dev`, tests and benchmarks.
package localcluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/network/gossip"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/system/lifeline"
)

// Cluster is some nodes, and the folder with all that is theirs.
type Cluster struct {
	ID        string
	Nodes     []*Node
	Authority *transport.Authority

	dir     string
	clients map[string]*client.ClusterClient
}

// Node is one leaderd, over all lives of its process.
type Node struct {
	Listeners
	ID                   string
	Config, DataDir, Log string // paths

	*spawn.Process // the latest; nil: it was never started
}

// Listeners are the addresses of one node.
type Listeners struct{ HTTP, GRPC, Peer, Gossip string }

// FreeListeners finds addresses for some nodes that nobody listens on.
func FreeListeners(nodes int) ([]Listeners, error) {
	all := make([]Listeners, nodes)
	for i := range all {
		first, err := spawn.FreePorts(4)
		if err != nil {
			return nil, err
		}
		all[i] = ListenersFrom("127.0.0.1", first)
	}
	return all, nil
}

// ListenersFrom takes four ports of a host in a row.
func ListenersFrom(host string, first int) Listeners {
	port := func(i int) string { return net.JoinHostPort(host, strconv.Itoa(first+i)) }
	return Listeners{HTTP: port(0), GRPC: port(1), Peer: port(2), Gossip: port(3)}
}

// Lay makes a folder for a cluster with a node for each of the listeners: an authority, a key for
// gossip, and certificates for nodes and for clients of each role. Data and keys that are there
// are kept.
func Lay(dir, id string, nodes []Listeners) (c *Cluster, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	c = &Cluster{ID: id, dir: dir, clients: map[string]*client.ClusterClient{}}
	if err := os.MkdirAll(c.TLS(""), 0o700); err != nil {
		return nil, err
	}
	if c.Authority, err = transport.LoadAuthority(c.TLS("ca.pem"), c.TLS("ca-key.pem")); errors.Is(err, os.ErrNotExist) {
		if c.Authority, err = transport.NewAuthority(id); err == nil {
			err = c.Authority.Save(c.TLS("ca.pem"), c.TLS("ca-key.pem"))
		}
	}
	if err != nil {
		return nil, err
	}
	if err := c.MakeOnce("gossip.keys", gossip.CreateKeyFile); err != nil {
		return nil, err
	}
	for i, l := range nodes {
		if _, err := c.Add(fmt.Sprintf("node-%d", i+1), l); err != nil {
			return nil, err
		}
	}
	for _, role := range []transport.Role{transport.RoleAdmin, transport.RoleOperate, transport.RoleRead} {
		if err := c.Admit(string(role), transport.Identity{Kind: transport.KindClient, Name: string(role), Role: role}); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Add adds a node, which has no configuration yet.
func (c *Cluster) Add(id string, l Listeners) (*Node, error) {
	host, _, err := net.SplitHostPort(l.GRPC)
	if err != nil {
		return nil, err
	}
	n := &Node{Listeners: l, ID: id, Config: c.path(id + ".yaml"), DataDir: c.path(id), Log: c.path(id + ".log")}
	c.Nodes = append(c.Nodes, n)
	_, err = c.issue(id, transport.Request{Identity: transport.Identity{Kind: transport.KindNode, Name: id}, Hosts: []string{host}})
	return n, err
}

// Admit issues a certificate that the cluster's file names.
func (c *Cluster) Admit(name string, who transport.Identity) (err error) {
	c.clients[name], err = c.issue(name, transport.Request{Identity: who})
	return err
}

func (c *Cluster) issue(name string, r transport.Request) (*client.ClusterClient, error) {
	files := &client.ClusterClient{Cert: c.TLS(name + ".pem"), Key: c.TLS(name + "-key.pem")}
	pair, err := c.Authority.Issue(r)
	if err != nil {
		return nil, err
	}
	return files, pair.Save(files.Cert, files.Key)
}

// MakeOnce makes a file beside the certificates, unless it is there.
func (c *Cluster) MakeOnce(name string, create func(path string) error) error {
	if _, err := os.Stat(c.TLS(name)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return create(c.TLS(name))
}

func (c *Cluster) path(name string) string { return filepath.Join(c.dir, name) }

// TLS is the path of a certificate or key.
func (c *Cluster) TLS(name string) string { return c.path(filepath.Join("tls", name)) }

// Path is where the cluster's file belongs.
func (c *Cluster) Path() string { return c.path(client.ClusterFile) }

// Configure writes the configurations of all nodes.
func (c *Cluster) Configure(s Settings) error {
	for _, n := range c.Nodes {
		if err := c.ConfigureNode(n, c.Nodes, s); err != nil {
			return err
		}
	}
	return nil
}

// ConfigureNode writes the configuration of one node, which names these as its peers.
func (c *Cluster) ConfigureNode(n *Node, peers []*Node, s Settings) error {
	return disk.Replace(n.Config, 0o600, []byte(c.configOf(n, peers, s)))
}

// Settings are lines of YAML for every node.
type Settings struct {
	Leadership string // further ones under mesh.leadership
	Gossip     bool   // the nodes gossip
	GossipMore string // further ones under mesh.gossip
}

func (c *Cluster) configOf(n *Node, peers []*Node, s Settings) string {
	var b strings.Builder
	fmt.Fprintf(&b, "mesh:\n  leadership:\n    nodeId: %s\n    clusterId: %s\n    dataDir: %q\n", n.ID, c.ID, n.DataDir)
	fmt.Fprintf(&b, "    listeners: {http: %q, grpc: %q, peer: %q}\n", n.HTTP, n.GRPC, n.Peer)
	fmt.Fprintf(&b, "    tls: {cert: %q, key: %q, ca: %q}\n    peers:\n", c.TLS(n.ID+".pem"), c.TLS(n.ID+"-key.pem"), c.TLS("ca.pem"))
	for _, p := range peers {
		fmt.Fprintf(&b, "      - {id: %s, address: %q, http: %q, grpc: %q}\n", p.ID, p.Peer, p.HTTP, p.GRPC)
	}
	indent(&b, s.Leadership)
	if !s.Gossip {
		return b.String()
	}
	fmt.Fprintf(&b, "  gossip:\n    listen: %q\n    keyFile: %q\n    seeds:\n", n.Gossip, c.TLS("gossip.keys"))
	for _, p := range peers {
		fmt.Fprintf(&b, "      - %q\n", p.Gossip)
	}
	indent(&b, s.GossipMore)
	return b.String()
}

func indent(b *strings.Builder, lines string) {
	for line := range strings.Lines(lines) {
		b.WriteString("    " + line)
	}
}

// Command is the command line that runs leaderd, given by its own, on the node's configuration and data.
func (n *Node) Command(leaderd ...string) []string {
	return append(slices.Clone(leaderd), "serve", "--config", n.Config)
}

// Start runs the node's Command. The node exits when this process ends.
func (n *Node) Start(leaderd ...string) (err error) {
	line := n.Command(leaderd...)
	cmd := exec.Command(line[0], line[1:]...)
	if err = lifeline.Attach(cmd); err == nil {
		n.Process, err = spawn.StartLogged(cmd, n.Log)
	}
	if err != nil {
		return fmt.Errorf("starting %s: %w", n.ID, err)
	}
	return nil
}

// File describes the cluster to who looks for it.
func (c *Cluster) File() *client.Cluster {
	f := &client.Cluster{CA: c.TLS("ca.pem"), Clients: c.clients}
	for _, n := range c.Nodes {
		f.Nodes = append(f.Nodes, client.ClusterNode{
			ID: n.ID, PID: n.PID(), HTTP: "https://" + n.HTTP, GRPC: n.GRPC, Gossip: n.Gossip, Config: n.Config, DataDir: n.DataDir, Log: n.Log,
		})
	}
	return f
}

// Encode writes a cluster's file as people read it.
func Encode(f *client.Cluster) []byte {
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		panic(err) // it holds strings and numbers
	}
	return append(data, '\n')
}
