package provision

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// Init creates all files that a new cluster needs. Its fields are the flags of omnirelay init, and its errors name them.
type Init struct {
	Dir     string
	Members []string // ids of members
	Sharded []string // names of sharded services
	Hosts   []string // further names for every node's certificate
	Valid   string   // the lifetime of all certificates but the CA's, such as 30d or 12h
}

// Created describes the result of [Init.Create].
type Created struct {
	ClusterFiles []string  // their names, sorted
	Until        time.Time // when the certificates expire
}

// Create creates the files of a cluster with one node on each host, which is written as HOST or ID=HOST. It creates all
// files or none, and never replaces a file.
func (c *Init) Create(cluster string, hosts []string) (*Created, error) {
	nodes, err := parseInitNodes(hosts)
	if err != nil {
		return nil, err
	}
	ca, err := transport.NewAuthorityUntil(cluster, time.Now().Add(transport.AuthorityValidity))
	if err != nil {
		return nil, err
	}
	until, err := validUntil(c.Valid, ca.Certificate().NotAfter)
	if err != nil {
		return nil, err
	}
	callers, err := c.callers()
	if err != nil {
		return nil, err
	}
	files, err := c.certificates(ca, nodes, callers, until)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		files[n.id+".yaml"] = initNodeConfig(ca.Cluster(), n, nodes, callers)
	}
	clusterFiles := c.clusterFiles(callers)
	for name, clients := range clusterFiles {
		if files[name], err = initClusterFile(nodes, clients); err != nil {
			return nil, err
		}
	}
	if err := createFiles(c.Dir, files); err != nil {
		return nil, err
	}
	return &Created{ClusterFiles: slices.Sorted(maps.Keys(clusterFiles)), Until: until}, nil
}

// initNode is a node of a new cluster.
type initNode struct{ id, host string }

func (n initNode) at(port string) string { return net.JoinHostPort(n.host, port) }

var initHostName = sync.OnceValue(func() *regexp.Regexp { // too large to compile at every start
	return regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)
})

func checkInitHost(host string) error {
	if !isHost(host) || net.ParseIP(host) == nil && !initHostName().MatchString(host) {
		return fmt.Errorf("invalid host %q; use a host name or an IP address, without a port", host)
	}
	return nil
}

func parseInitNodes(args []string) (nodes []initNode, _ error) {
	if len(args) > core.MaxReplicas {
		return nil, fmt.Errorf("%d nodes are too many; use 1 to %d, typically 3 or 5", len(args), core.MaxReplicas)
	}
	for _, arg := range args {
		id, host, named := strings.Cut(arg, "=")
		if !named {
			host = arg
			id, _, _ = strings.Cut(arg, ".")
		}
		switch err := checkInitHost(host); {
		case err != nil:
			return nil, err
		case !named && net.ParseIP(host) != nil:
			return nil, fmt.Errorf("the node at %s needs an id, as in node-%d=%[1]s", host, len(nodes)+1)
		case len(id) > core.MaxNodeName || !initHostName().MatchString(id):
			return nil, fmt.Errorf("invalid node id %q; use 1 to %d letters, digits, dots and dashes", id, core.MaxNodeName)
		case slices.ContainsFunc(nodes, func(n initNode) bool { return strings.EqualFold(n.host, host) }):
			return nil, fmt.Errorf("the host %s is listed twice; give each node its own host, or use leaderd dev for a cluster on one machine", host)
		}
		nodes = append(nodes, initNode{id, host})
	}
	return nodes, nil
}

// certificates returns the contents of the files in tls/, by path.
func (c *Init) certificates(ca *transport.Authority, nodes []initNode, callers []initCaller, until time.Time) (map[string][]byte, error) {
	for _, host := range c.Hosts {
		if err := checkInitHost(host); err != nil {
			return nil, fmt.Errorf("--host: %w", err)
		}
	}
	requests := []transport.Request{{Identity: transport.Identity{Kind: transport.KindClient, Name: "admin", Role: transport.RoleAdmin}}}
	for _, n := range nodes {
		requests = append(requests, transport.Request{Identity: transport.Identity{Kind: transport.KindNode, Name: n.id}, Hosts: append([]string{n.host}, c.Hosts...)})
	}
	for _, caller := range callers {
		requests = append(requests, transport.Request{Identity: caller.Identity})
	}
	files := map[string][]byte{"tls/" + CACertFile: ca.CertPEM(), "tls/" + CAKeyFile: ca.KeyPEM()}
	for _, r := range requests {
		r.Until = until
		pair, err := IssueVerified(ca, r)
		if err != nil {
			return nil, err
		}
		own := initPair(r.Identity.Name)
		if files[own.Cert] != nil || files[own.Key] != nil {
			return nil, fmt.Errorf("the name %s is used twice; give each node and member its own id, other than ca and admin", r.Identity.Name)
		}
		files[own.Cert], files[own.Key] = pair.Cert, pair.Key
	}
	return files, nil
}

func initPair(name string) *client.ClusterClient {
	return &client.ClusterClient{Cert: "tls/" + name + ".pem", Key: "tls/" + name + "-key.pem"}
}

// initNodeConfig returns the configuration of one node. All names in it have been checked, and need no escaping.
//
// It declares no scope. A node would campaign for global-control, and a scope that is declared for members counts as a
// fault until one of them runs.
func initNodeConfig(cluster string, own initNode, nodes []initNode, callers []initCaller) []byte {
	text := fmt.Appendf(nil, `# The configuration of one node. Only nodeId, tls.cert and tls.key differ between nodes.
mesh:
  leadership:
    nodeId: %[1]s
    clusterId: %[2]s
    dataDir: /var/lib/leaderd
    listeners: {http: "0.0.0.0:7411", grpc: "0.0.0.0:7412", peer: "0.0.0.0:7413"}
    tls: {ca: tls/ca.pem, cert: tls/%[1]s.pem, key: tls/%[1]s-key.pem}
    peers:
`, own.id, cluster)
	for _, n := range nodes {
		text = fmt.Appendf(text, "      - {id: %s, address: %q, http: %q, grpc: %q}\n", n.id, n.at("7413"), n.at("7411"), n.at("7412"))
	}
	if len(callers) > 0 {
		text = append(text, "    access:\n      grants: # the scopes that each member may lead\n"...)
	}
	for _, caller := range callers {
		if caller.grant != "" {
			text = fmt.Appendf(text, "        - {match: \"spiffe://%s/member/%s\", scopes: [%s]}\n", cluster, caller.Name, caller.grant)
		}
	}
	return text
}

func initClusterFile(nodes []initNode, clients initClients) ([]byte, error) {
	file := client.Cluster{CA: "tls/" + CACertFile, Clients: clients}
	for _, n := range nodes {
		file.Nodes = append(file.Nodes, client.ClusterNode{ID: n.id, HTTP: "https://" + n.at("7411"), GRPC: n.at("7412")})
	}
	text, err := json.MarshalIndent(file, "", "  ")
	return append(text, '\n'), err
}

// createFiles creates all files or none, and never replaces a file.
func createFiles(dir string, files map[string][]byte) (err error) {
	var created []string
	defer func() {
		for _, path := range created {
			if err != nil {
				err = errors.Join(err, os.Remove(path))
			}
		}
	}()
	if err := os.MkdirAll(filepath.Join(dir, "tls"), 0o700); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path, mode := filepath.Join(dir, name), os.FileMode(0o644)
		if strings.HasSuffix(name, "-key.pem") {
			mode = 0o600
		}
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if errors.Is(err, os.ErrExist) {
			return fmt.Errorf("%s already exists, so nothing was created; pass another --dir", path)
		} else if err != nil {
			return err
		}
		created = append(created, path)
		_, err = file.Write(files[name])
		if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return nil
}
