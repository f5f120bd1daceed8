package main

import (
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/internal/base/inputfile"
)

func runInit(dir, args string) error {
	cmd := newInitCommand()
	cmd.SetArgs(append(strings.Fields(args), "--dir", dir))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	return cmd.Execute()
}

func TestInitCreatesFilesThatFitTogether(t *testing.T) {
	dir := t.TempDir()
	if err := runInit(dir, "demo a.example.com b=10.0.0.2 c=fd00::3 --member web --member mail --host lb.example.com"); err != nil {
		t.Fatal(err)
	}
	for id, host := range map[string]string{"a": "a.example.com", "b": "10.0.0.2", "c": "fd00::3"} {
		c, err := config.Load(filepath.Join(dir, id+".yaml"), nil)
		if err != nil || c.NodeID != id || len(c.Peers) != 3 || len(c.Access.Grants) != 2 || len(c.Scopes) != 0 {
			t.Fatalf("%s: %+v, %v", id, c, err)
		}
		pair, err := inputfile.KeyPair(c.TLS.Cert, c.TLS.Key)
		if err != nil || pair.Leaf.VerifyHostname(host) != nil || pair.Leaf.VerifyHostname("lb.example.com") != nil {
			t.Errorf("%s: the certificate lacks a host, or: %v", id, err)
		}
	}
	cluster, err := client.ReadCluster(dir)
	if err != nil || cluster.Nodes[2].HTTP != "https://[fd00::3]:7411" {
		t.Fatalf("%+v, %v", cluster, err)
	}
	if member, err := transport.LoadCertificates(cluster.Member(), nil); err != nil || member.Identity().Name != "web" {
		t.Errorf("the cluster file does not name the first member, or: %v", err)
	}
}

func TestInitWritesAClusterFileForEachMember(t *testing.T) {
	dir := t.TempDir()
	if err := runInit(dir, "demo a --member billing --member backup --member cluster"); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"cluster": "billing", "billing": "billing", "backup": "backup", "member@cluster": "cluster"} {
		cluster, err := client.ReadCluster(filepath.Join(dir, file+".json"))
		if err != nil {
			t.Fatal(err)
		}
		own, err := transport.LoadCertificates(cluster.Member(), nil)
		if err != nil || own.Identity().Name != want || (cluster.Clients["admin"] != nil) != (file == "cluster") {
			t.Errorf("%s.json has %v, want the member %s: %v", file, cluster.Clients, want, err)
		}
	}
}

func TestInitGivesEachRoleOfAShardedServiceItsOwnRights(t *testing.T) {
	dir := t.TempDir()
	if err := runInit(dir, "demo a --sharded orders --sharded search --sharded orders --sharded="); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(filepath.Join(dir, "a.yaml"), nil)
	if err != nil {
		t.Fatal(err)
	}
	grants := map[string][]access.Grant{}
	for _, entry := range c.Access.Grants {
		grants[entry.Match] = entry.Grants
	}
	for role, want := range map[string][]access.Grant{
		"orders-coordinator": {{ID: "global-control", Assigns: []string{"shard/orders/*"}}},
		"orders-worker":      {{ID: "shard/orders/*"}},
		"orders-client":      nil,
		"search-coordinator": {{ID: "search/coordinator", Assigns: []string{"shard/search/*"}}},
		"search-worker":      {{ID: "shard/search/*"}},
		"search-client":      nil,
	} {
		cluster, err := client.ReadCluster(filepath.Join(dir, role+".json"))
		if err != nil {
			t.Fatal(err)
		}
		own, err := transport.LoadCertificates(cluster.Member(), nil)
		if err != nil || cluster.Clients["admin"] != nil {
			t.Fatalf("%s: %v, %v", role, cluster.Clients, err)
		}
		if id := own.Identity(); !reflect.DeepEqual(grants[id.URI()], want) || want == nil && id.Role != transport.RoleRead {
			t.Errorf("%s is %s with the grants %+v, want %+v", role, id.URI(), grants[id.URI()], want)
		}
	}
}

func TestInitCreatesNothingAfterAnError(t *testing.T) {
	for args, want := range map[string]string{
		"demo a:7411":                          `invalid host "a:7411"`,
		"demo 10.0.0.1":                        "node-1=10.0.0.1",
		"demo ../a=b":                          "invalid node id",
		"demo a=h b=h":                         "host h is listed twice",
		"demo a.east a.west":                   "the name a is used twice",
		"demo a --member ca":                   "the name ca is used twice",
		"demo a --member a/b":                  `--member "a/b"`,
		"demo a --sharded a/b":                 `--sharded "a/b"`,
		"demo a --sharded *":                   `--sharded "*"`,
		"demo a --sharded o --member o-worker": "the name o-worker is used twice",
		"demo a --host https://lb":             "--host: invalid host",
		"demo a b c d e f g h i j":             "10 nodes are too many",
		"Demo! a":                              "Demo!",
		"demo a existing --member me":          "existing.yaml already exists",
	} {
		dir := t.TempDir()
		existing := filepath.Join(dir, "existing.yaml")
		if err := os.WriteFile(existing, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := runInit(dir, args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
		left, _ := filepath.Glob(filepath.Join(dir, "*.*"))
		keys, _ := filepath.Glob(filepath.Join(dir, "tls", "*"))
		if kept, _ := os.ReadFile(existing); len(left) != 1 || len(keys) != 0 || string(kept) != "mine" {
			t.Errorf("%s: left %v and %v, and existing.yaml holds %q", args, left, keys, kept)
		}
	}
}
