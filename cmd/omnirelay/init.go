package main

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

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
)

// initCommand creates all files that a new cluster needs.
type initCommand struct {
	dir     string
	members []string
	sharded []string
	hosts   []string
}

func newInitCommand() *cobra.Command {
	c := &initCommand{}
	cmd := newLeaf("init CLUSTER HOST...", "Create the certificates and configuration files for a new cluster",
		`Creates the files for a cluster with one node on each HOST, the name by which other machines reach it. A node's id
is the first part of that name; write ID=HOST to choose another id, or to use an IP address.

  ID.yaml       the configuration of each node, to be installed as /etc/leaderd/leaderd.yaml
  tls/          a new CA, and certificates for the nodes, an administrator and each --member
  cluster.json  the cluster file for omnirelay and the SDK, with the administrator and the first --member
  MEMBER.json   the cluster file of each --member, with only that member's certificate

With --sharded NAME, it also creates a certificate and a cluster file for each role of a sharded service:

  NAME-coordinator.json  may lead global-control, and assign the shards shard/NAME/*
  NAME-worker.json       may lead those shards
  NAME-client.json       may only read, which is enough to route calls

The coordinator of each further --sharded service leads NAME/coordinator instead of global-control.

Existing files are never overwritten. Keep tls/ca-key.pem private, and use omnirelay cert to issue and renew
certificates later. docs/operate/deploy.md shows how to start the nodes.`,
		"  omnirelay init production a.example.com b.example.com c.example.com --member billing\n"+
			"  omnirelay init production a.example.com b.example.com c.example.com --sharded orders\n"+
			"  omnirelay init test node-1=10.0.0.1 node-2=10.0.0.2 node-3=10.0.0.3 --dir test", c.run)
	cmd.Args = cobra.MinimumNArgs(2)
	cmd.Flags().StringVar(&c.dir, "dir", ".", "directory for the files; it is created if needed")
	cmd.Flags().StringArrayVar(&c.members, "member", nil, "id of a member, which may then lead the scopes ID/*; may be repeated")
	cmd.Flags().StringArrayVar(&c.sharded, "sharded", nil, "name of a sharded service, whose coordinator, workers and clients get grants and cluster files; may be repeated")
	cmd.Flags().StringArrayVar(&c.hosts, "host", nil, "another name or IP address for every node's certificate, such as a load balancer's; may be repeated")
	cmd.Flags().String("valid", fmt.Sprintf("%dd", transport.CertificateValidity/day), "lifetime of all certificates but the CA's, such as 30d or 12h")
	return cmd
}

func (c *initCommand) run(cmd *cobra.Command, args []string) error {
	nodes, err := parseInitNodes(args[1:])
	if err != nil {
		return err
	}
	ca, err := transport.NewAuthorityUntil(args[0], time.Now().Add(transport.AuthorityValidity))
	if err != nil {
		return err
	}
	until, err := validUntil(cmd, ca.Certificate().NotAfter)
	if err != nil {
		return err
	}
	callers, err := c.callers()
	if err != nil {
		return err
	}
	files, err := c.certificates(ca, nodes, callers, until)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		files[n.id+".yaml"] = initNodeConfig(ca.Cluster(), n, nodes, callers)
	}
	clusterFiles := c.clusterFiles(callers)
	for name, clients := range clusterFiles {
		if files[name], err = initClusterFile(nodes, clients); err != nil {
			return err
		}
	}
	if err := createFiles(c.dir, files); err != nil {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "Created in %s: %s, tls/ and the configurations of %s.\n"+
		"The certificates expire at %s; renew them with %s.\n"+
		"To start a node by hand, check dataDir and listeners in its ID.yaml, and run: leaderd serve --config ID.yaml\n",
		filepath.Clean(c.dir)+string(filepath.Separator), strings.Join(slices.Sorted(maps.Keys(clusterFiles)), ", "),
		plural(len(nodes), "node"), stamp(until), hint("cert", "key", "rotate"))
	if services := c.services(); len(services) > 1 {
		for _, name := range services {
			fmt.Fprintf(cmd.OutOrStdout(), "The coordinator of %s must campaign for %s.\n", name, c.coordinatorScope(name))
		}
	}
	return err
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
func (c *initCommand) certificates(ca *transport.Authority, nodes []initNode, callers []initCaller, until time.Time) (map[string][]byte, error) {
	for _, host := range c.hosts {
		if err := checkInitHost(host); err != nil {
			return nil, fmt.Errorf("--host: %w", err)
		}
	}
	requests := []transport.Request{{Identity: transport.Identity{Kind: transport.KindClient, Name: "admin", Role: transport.RoleAdmin}}}
	for _, n := range nodes {
		requests = append(requests, transport.Request{Identity: transport.Identity{Kind: transport.KindNode, Name: n.id}, Hosts: append([]string{n.host}, c.hosts...)})
	}
	for _, caller := range callers {
		requests = append(requests, transport.Request{Identity: caller.Identity})
	}
	files := map[string][]byte{"tls/" + caCertFile: ca.CertPEM(), "tls/" + caKeyFile: ca.KeyPEM()}
	for _, r := range requests {
		r.Until = until
		pair, err := issueVerified(ca, r)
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
	file := client.Cluster{CA: "tls/" + caCertFile, Clients: clients}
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
