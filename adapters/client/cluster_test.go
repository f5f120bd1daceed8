package client

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// atHome is a user without a cluster, in an empty folder.
func atHome(t *testing.T) (home string) {
	t.Helper()
	home = t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv(ClusterVariable, "")
	t.Setenv(storeVariable, "")
	t.Chdir(t.TempDir())
	return home
}

func writeCluster(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The nearest cluster file counts: the one that was named, the one here, the user's, the machine's.
func TestWhereTheClusterFileIs(t *testing.T) {
	atHome(t)
	system := filepath.Join(t.TempDir(), "cluster.json")
	if c, err := findCluster("", system); c != nil || err != nil {
		t.Fatalf("found %+v, %v where there is none", c, err)
	}
	user, err := UserCluster()
	if err != nil {
		t.Fatal(err)
	}
	named := filepath.Join(t.TempDir(), "cluster.json")
	for _, step := range []struct{ node, path string }{{"machine", system}, {"users", user}, {"here", LocalCluster}, {"named", named}} {
		writeCluster(t, step.path, `{"nodes":[{"id":"`+step.node+`","grpc":"a:1"}],"ca":"tls/ca.pem","clients":{"member":{"cert":"/m.pem","key":"m-key.pem"}}}`)
		if step.path == named {
			t.Setenv(ClusterVariable, filepath.Dir(named)) // its folder does
		}
		c, err := findCluster("", system)
		if err != nil || c.Nodes[0].ID != step.node {
			t.Fatalf("found %+v, %v; want that of %s", c, err, step.path)
		}
		if want := (transport.Files{CA: filepath.Join(filepath.Dir(step.path), "tls/ca.pem"), Cert: "/m.pem", Key: filepath.Join(filepath.Dir(step.path), "m-key.pem")}); c.Member() != want {
			t.Errorf("certificates %+v, want %+v", c.Member(), want)
		}
	}
	for text, want := range map[string]string{
		`{"nodes":`: "is not JSON as leaderd writes it",
		`{}`:        "names no nodes",
		strings.Repeat(" ", maxClusterBytes) + `{}`: "larger than the limit of 1048576 bytes",
	} {
		writeCluster(t, named, text)
		if _, err := FindCluster(named); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), named) {
			t.Errorf("%.20q: %v, want %q", text, err, want)
		}
	}
	if _, err := FindCluster("nowhere"); err == nil {
		t.Error("a file that was named and is not there is passed over")
	}
}

func TestAServiceWithoutAHomeFindsTheMachinesClusterFile(t *testing.T) {
	atHome(t)
	system := filepath.Join(t.TempDir(), "cluster.json")
	writeCluster(t, system, `{"nodes":[{"id":"a","grpc":"a:1"}]}`)
	for _, home := range []string{"", "/nonexistent", os.DevNull} {
		t.Setenv("HOME", home)
		if c, err := findCluster("", system); err != nil || c == nil || c.Path != system {
			t.Errorf("HOME=%s: found %+v, %v", home, c, err)
		}
	}
	writeCluster(t, system, `{"nodes":`)
	if _, err := findCluster("", system); err == nil || !strings.Contains(err.Error(), system) {
		t.Errorf("a damaged file gave %v", err)
	}
}

// Without options the cluster file says where, and the certificate who.
func TestAClientWithoutOptions(t *testing.T) {
	home := atHome(t)
	quiet := Options{Logger: slog.New(slog.DiscardHandler)}
	if _, err := New(quiet); err == nil || !strings.Contains(err.Error(), ClusterVariable) || !strings.Contains(err.Error(), "make run") {
		t.Errorf("without a cluster: %v", err)
	}
	authority, err := transport.NewAuthority("demo")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.IssueMember("billing")
	if err != nil {
		t.Fatal(err)
	}
	at := func(name string) string { return filepath.Join(home, name) }
	if err := authority.Save(at("ca.pem"), at("ca-key.pem")); err != nil {
		t.Fatal(err)
	}
	if err := pair.Save(at("m.pem"), at("m-key.pem")); err != nil {
		t.Fatal(err)
	}
	writeCluster(t, at("cluster.json"), `{"nodes":[{"grpc":"a:1"},{"grpc":"b:1"}],"ca":"ca.pem","clients":{"member":{"cert":"m.pem","key":"m-key.pem"}}}`)
	t.Setenv(ClusterVariable, home)
	c, err := New(quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.MemberID() != "billing" || len(c.o.Endpoints) != 2 || c.o.Labels[labelPID] == "" {
		t.Errorf("it is %q at %q, with labels %v", c.MemberID(), c.o.Endpoints, c.o.Labels)
	}
}

func TestAnUnusableMemberCredentialNamesTheClusterFile(t *testing.T) {
	home := atHome(t)
	authority, err := transport.NewAuthority("demo")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(home, "cluster.json")
	writeCluster(t, filepath.Join(home, "ca.pem"), string(authority.CertPEM()))
	t.Setenv(ClusterVariable, path)
	for entry, want := range map[string]string{
		`{"cert":"m.pem","key":"m-key.pem"}`: "m.pem: no such file",
		`{"cert":"m.pem"}`:                   "only one of cert and key",
		`{"tokenFile":"token"}`:              "token: no such file",
	} {
		writeCluster(t, path, `{"nodes":[{"grpc":"127.0.0.1:1"}],"ca":"ca.pem","clients":{"member":`+entry+`}}`)
		for _, member := range []string{"", "billing"} {
			if _, err := New(Options{MemberID: member}); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s as %q: got %v, want %q and the file's name", entry, member, err, want)
			}
		}
	}
}

// omnirelay would use the store, so a client that silently used the cluster would run the same job again.
func TestAClientRefusesAClusterFileBesideTheStoreVariable(t *testing.T) {
	atHome(t)
	writeCluster(t, LocalCluster, `{"nodes":[{"id":"a","grpc":"a:1"}]}`)
	for _, url := range []string{"postgres://app:hunter2@db/app", "memory://test"} {
		t.Setenv(storeVariable, url)
		_, err := New(Options{})
		if err == nil || !strings.Contains(err.Error(), storeVariable+" and the cluster file "+LocalCluster) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", url, err)
		}
	}
	if _, err := (&Options{Endpoints: []string{"a:1"}, MemberID: "billing"}).locate(); err != nil {
		t.Errorf("with endpoints: %v", err)
	}
}
