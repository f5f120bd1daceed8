package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/provision"
	"github.com/omnirelay/leadership/internal/network/transport"
)

func newInitCommand() *cobra.Command {
	c := &provision.Init{}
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
			"  omnirelay init test node-1=10.0.0.1 node-2=10.0.0.2 node-3=10.0.0.3 --dir test",
		func(cmd *cobra.Command, args []string) error {
			return initCluster(cmd.OutOrStdout(), c, args[0], args[1:])
		})
	cmd.Args = cobra.MinimumNArgs(2)
	cmd.Flags().StringVar(&c.Dir, "dir", ".", "directory for the files; it is created if needed")
	cmd.Flags().StringArrayVar(&c.Members, "member", nil, "id of a member, which may then lead the scopes ID/*; may be repeated")
	cmd.Flags().StringArrayVar(&c.Sharded, "sharded", nil, "name of a sharded service, whose coordinator, workers and clients get grants and cluster files; may be repeated")
	cmd.Flags().StringArrayVar(&c.Hosts, "host", nil, "another name or IP address for every node's certificate, such as a load balancer's; may be repeated")
	cmd.Flags().StringVar(&c.Valid, "valid", days(transport.CertificateValidity), "lifetime of all certificates but the CA's, such as 30d or 12h")
	return cmd
}

// initCluster creates the files, and says what to do next.
func initCluster(out io.Writer, c *provision.Init, cluster string, hosts []string) error {
	created, err := c.Create(cluster, hosts)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "Created in %s: %s, tls/ and the configurations of %s.\n"+
		"The certificates expire at %s; renew them with %s.\n"+
		"To start a node by hand, check dataDir and listeners in its ID.yaml, and run: leaderd serve --config ID.yaml\n",
		filepath.Clean(c.Dir)+string(filepath.Separator), strings.Join(created.ClusterFiles, ", "),
		plural(len(hosts), "node"), stamp(created.Until), hint("cert", "key", "rotate"))
	if services := c.Services(); len(services) > 1 {
		for _, name := range services {
			fmt.Fprintf(out, "The coordinator of %s must campaign for %s.\n", name, c.CoordinatorScope(name))
		}
	}
	return err
}
