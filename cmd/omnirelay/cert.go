package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/kubecerts"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/provision"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// newCertCommand returns omnirelay cert, for operators who have no CA of their own.
func newCertCommand() *cobra.Command {
	c := &provision.Certs{}
	run := func(f func(args []string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			c.Valid, c.ValidGiven = cmd.Flag("valid").Value.String(), cmd.Flags().Changed("valid")
			c.Stdout, c.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
			return f(args)
		}
	}
	ca := newLeaf("ca CLUSTER", "Create a certificate authority (CA) for a cluster",
		"Creates "+provision.CACertFile+", which nodes and clients trust, and "+provision.CAKeyFile+", which signs certificates.\n"+
			"Anyone who has that key can impersonate any node or client, so keep it off the nodes.",
		"  omnirelay cert ca mesh-demo --dir tls", run(func(args []string) error { return c.CreateCA(args[0]) }))
	issue := newLeaf("issue node|client|member NAME", "Issue a certificate",
		`Issues a certificate and a new key, signed by the CA in --dir:
  node NAME    for the node with this nodeId; pass --host for each address that it is reached at
  client ROLE  for people and tools; the role is read, operate or admin
  member ID    for a process that campaigns as this member, for the scopes that
               mesh.leadership.access.grants allows it`,
		"  omnirelay cert issue node node-1 --host 10.0.0.1 --dir tls\n  omnirelay cert issue client operate --name alice --dir tls\n"+
			"  omnirelay cert issue member worker-1 --valid 7d --dir tls",
		run(func(args []string) error { return c.Issue(transport.Kind(args[0]), args[1]) }))
	rotate := newLeaf("rotate CERT.pem", "Renew a certificate with a new key",
		`Replaces CERT.pem and CERT-key.pem in --dir. The new certificate has the same identity and hosts. Unless you
pass --valid, it has the same lifetime as the old one, but ends no later than the CA. Nodes and SDK clients
reload the files automatically. The old certificate cannot be revoked and stays valid until it expires.

If ca.pem lists several CAs, the first one signs, and the old certificate may be from any of them.`,
		"  omnirelay cert key rotate node-1.pem --dir tls", run(func(args []string) error { return c.Rotate(args[0]) }))
	show := newLeaf("show FILE...", "Show the identity and expiry of certificates",
		`Shows the certificates in PEM files. Use the match line in mesh.leadership.access.grants: it is the
certificate's SPIFFE id, or its subject if it has none.`,
		"  omnirelay cert show tls/*.pem", showCertificates)
	for cmd, valid := range map[*cobra.Command]string{ca: days(transport.AuthorityValidity), issue: days(transport.CertificateValidity), rotate: ""} {
		cmd.Flags().StringVar(&c.Dir, "dir", ".", "directory of the CA and the certificates; cert ca creates it")
		cmd.Flags().String("valid", valid, "lifetime of the certificate, such as 30d or 12h; at least 1m")
	}
	ca.Flags().BoolVar(&c.Force, "force", false, "overwrite existing files")
	issue.Flags().AddFlag(ca.Flag("force"))
	issue.Flags().StringArrayVar(&c.Hosts, "host", nil, "for a node: a host name or IP address that it is reached at; may be repeated")
	issue.Flags().StringVar(&c.Name, "name", "", "for a client: the name to show in logs and the audit trail")
	issue.Flags().StringVar(&c.Out, "out", "", "name of the files, without .pem (default KIND-NAME)")
	return newGroup("cert", "Create a certificate authority and issue certificates", ca, issue, show, newSyncCommand(),
		newGroup("key", "Renew certificates and their keys", rotate))
}

func newSyncCommand() *cobra.Command {
	return newLeaf("sync PLAN.json", "Issue and renew the certificates of a Helm release",
		`The Helm chart runs this command as a job, with the pod's service account and a plan that the chart writes.
It creates the CA if the release has no certificates yet, and never replaces it. It issues the certificates that are
missing or have less than half of their lifetime left, and gives workloads the cluster file and the CA's certificate.
See docs/operate/helm.md#certificates.`,
		"  omnirelay cert sync /etc/omnirelay/plan.json", func(cmd *cobra.Command, args []string) error {
			plan, err := kubecerts.ReadPlan(args[0])
			if err != nil {
				return err
			}
			api, err := kubecerts.InCluster()
			if err != nil {
				return err
			}
			return kubecerts.Sync(cmd.Context(), api, plan, cmd.OutOrStdout())
		})
}

func showCertificates(cmd *cobra.Command, args []string) error {
	for _, path := range args {
		if err := provision.Show(cmd.OutOrStdout(), path); err != nil {
			return err
		}
	}
	return nil
}

// days formats a default of --valid.
func days(d time.Duration) string { return fmt.Sprintf("%dd", d/(24*time.Hour)) }
