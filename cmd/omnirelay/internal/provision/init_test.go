package provision

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// runInit creates a cluster in dir. args has its name and its hosts.
func runInit(dir, args string, c Init) error {
	c.Dir, c.Valid = dir, "30d"
	words := strings.Fields(args)
	_, err := c.Create(words[0], words[1:])
	return err
}

func TestInitCreatesFilesThatFitTogether(t *testing.T) {
	dir := t.TempDir()
	if err := runInit(dir, "demo a.example.com b=10.0.0.2 c=fd00::3", Init{Members: []string{"web", "mail"}, Hosts: []string{"lb.example.com"}}); err != nil {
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
	if err := runInit(dir, "demo a", Init{Members: []string{"billing", "backup", "cluster"}}); err != nil {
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
	if err := runInit(dir, "demo a", Init{Sharded: []string{"orders", "search", "orders", ""}}); err != nil {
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
	for _, c := range []struct {
		args  string
		flags Init
		want  string
	}{
		{"demo a:7411", Init{}, `invalid host "a:7411"`},
		{"demo 10.0.0.1", Init{}, "node-1=10.0.0.1"},
		{"demo ../a=b", Init{}, "invalid node id"},
		{"demo a=h b=h", Init{}, "host h is listed twice"},
		{"demo a.east a.west", Init{}, "the name a is used twice"},
		{"demo a", Init{Members: []string{"ca"}}, "the name ca is used twice"},
		{"demo a", Init{Members: []string{"a/b"}}, `--member "a/b"`},
		{"demo a", Init{Sharded: []string{"a/b"}}, `--sharded "a/b"`},
		{"demo a", Init{Sharded: []string{"*"}}, `--sharded "*"`},
		{"demo a", Init{Sharded: []string{"o"}, Members: []string{"o-worker"}}, "the name o-worker is used twice"},
		{"demo a", Init{Hosts: []string{"https://lb"}}, "--host: invalid host"},
		{"demo a b c d e f g h i j", Init{}, "10 nodes are too many"},
		{"Demo! a", Init{}, "Demo!"},
		{"demo a existing", Init{Members: []string{"me"}}, "existing.yaml already exists"},
	} {
		dir := t.TempDir()
		existing := filepath.Join(dir, "existing.yaml")
		if err := os.WriteFile(existing, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := runInit(dir, c.args, c.flags); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %+v: got %v, want %q", c.args, c.flags, err, c.want)
		}
		left, _ := filepath.Glob(filepath.Join(dir, "*.*"))
		keys, _ := filepath.Glob(filepath.Join(dir, "tls", "*"))
		if kept, _ := os.ReadFile(existing); len(left) != 1 || len(keys) != 0 || string(kept) != "mine" {
			t.Errorf("%s %+v: left %v and %v, and existing.yaml holds %q", c.args, c.flags, left, keys, kept)
		}
	}
}
