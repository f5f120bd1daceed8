package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
)

func TestNewConnectionsUseRenewedCertificates(t *testing.T) {
	dir := t.TempDir()
	own := &client.ClusterClient{Cert: filepath.Join(dir, "read.pem"), Key: filepath.Join(dir, "read-key.pem")}
	a := &asker{roles: readRoles, cluster: &client.Cluster{CA: filepath.Join(dir, "ca.pem"), Clients: map[string]*client.ClusterClient{"read": own}}}
	write := func(path string, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	renew := func() {
		authority, err := transport.NewAuthority("demo")
		if err != nil {
			t.Fatal(err)
		}
		pair, err := authority.IssueClient(transport.RoleRead)
		if err != nil {
			t.Fatal(err)
		}
		write(a.cluster.CA, authority.CertPEM())
		write(own.Cert, pair.Cert)
		write(own.Key, pair.Key)
	}
	renew()
	if err := a.identify(); err != nil {
		t.Fatal(err)
	}
	first := a.currentTLS()
	renew()
	if now := a.currentTLS(); now.Certificates[0].Leaf.Equal(first.Certificates[0].Leaf) || now.RootCAs.Equal(first.RootCAs) {
		t.Error("the old certificate or CA is still used")
	}
	write(own.Key, nil)
	if now := a.currentTLS(); len(now.Certificates) != 1 || now.Certificates[0].Leaf.Equal(first.Certificates[0].Leaf) {
		t.Error("the latest certificate is not presented while the key is being replaced")
	}
}
