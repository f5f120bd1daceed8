package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

func TestAClusterFileForReading(t *testing.T) {
	c, ca := configs(t, "a")[0], must(transport.NewAuthority("test"))
	file := func(name string) string { return filepath.Join(filepath.Dir(c.TLS.CA), name) }
	if err := errors.Join(os.WriteFile(c.TLS.CA, ca.CertPEM(), 0o600), must(ca.IssueNode("a", "127.0.0.1")).Save(c.TLS.Cert, c.TLS.Key),
		must(ca.IssueClient(transport.RoleRead)).Save(file("read.pem"), file("read-key.pem"))); err != nil {
		t.Fatal(err)
	}
	n, path := start(t, c), file("cluster.json")
	t.Setenv(client.ClusterVariable, path)
	setClients := func(clients string) {
		text := fmt.Appendf(nil, `{"nodes": [{"id": "a", "grpc": %q}], "ca": "ca.pem", "clients": {%s}}`, n.Listeners().GRPC, clients)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	wantError := func(err error, text string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(err.Error(), path) {
			t.Errorf("got %v, want %q and the file's name", err, text)
		}
	}

	setClients(`"read": {"cert": "read.pem", "key": "read-key.pem"}`)
	if err := n.Client().Lock(patient(t), billing[0], func(ctx context.Context, own client.Token) error {
		got, led, err := leadership.Leader(ctx, own.Scope)
		if !led || got.Fence != own.Fence || got.LeaderID != own.LeaderID {
			t.Errorf("the leader is %+v, want %+v", got, own)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	_, err := leadership.Once(patient(t), "job", "key", func(context.Context, client.Token) error { return nil })
	wantError(err, "only for reading")

	own := must(client.New(client.Options{Bearer: func(context.Context) (string, error) { return "", nil }}))
	defer own.Close()
	if _, _, err := own.Leader(patient(t), "billing"); err == nil {
		t.Error("a client with its own credential used clients.read")
	}

	for clients, want := range map[string]string{"": "no credential found", `"read": {"tokenFile": "missing"}`: "clients.read is unusable"} {
		setClients(clients)
		_, _, err = leadership.Leader(patient(t), "billing")
		wantError(err, want)
	}
}

// Programs of 0.8 ignore clients.read, so they read anonymously whatever it holds.
func TestAnExpiredReaderIsNotPresented(t *testing.T) {
	for _, anonymous := range []bool{true, false} {
		for _, left := range []time.Duration{-time.Hour, 2 * time.Second} {
			t.Run(fmt.Sprint(anonymous, left), func(t *testing.T) { readAfterExpiry(t, anonymous, left) })
		}
	}
}

func TestARefusedReaderReadsAnonymously(t *testing.T) {
	for _, anonymous := range []bool{true, false} {
		for name, entry := range map[string]string{"token": `"tokenFile": "stale"`, "other CA": `"cert": "read.pem", "key": "read-key.pem"`} {
			t.Run(fmt.Sprint(name, " ", anonymous), func(t *testing.T) {
				c := configs(t, "a")[0]
				c.Access.AnonymousRead = anonymous
				file := func(name string) string { return filepath.Join(filepath.Dir(c.TLS.CA), name) }
				text := fmt.Appendf(nil, `{"nodes": [{"id": "a", "grpc": %q}], "ca": "ca.pem", "clients": {"read": {%s}}}`, start(t, c).Listeners().GRPC, entry)
				if err := errors.Join(os.WriteFile(file("cluster.json"), text, 0o600), os.WriteFile(file("stale"), []byte("a.b.c"), 0o600),
					must(must(transport.NewAuthority("test")).IssueClient(transport.RoleRead)).Save(file("read.pem"), file("read-key.pem"))); err != nil {
					t.Fatal(err)
				}
				t.Setenv(client.ClusterVariable, file("cluster.json"))
				_, _, err := leadership.Leader(patient(t), "billing")
				if anonymous != (err == nil) || !anonymous && name == "token" && !strings.Contains(err.Error(), file("stale")) {
					t.Errorf("got %v", err)
				}
			})
		}
	}
}

// readAfterExpiry starts a client whose certificate has so much time left.
func readAfterExpiry(t *testing.T, anonymous bool, left time.Duration) {
	c, ca := configs(t, "a")[0], must(transport.NewAuthority("test"))
	c.Access.AnonymousRead = anonymous
	file := func(name string) string { return filepath.Join(filepath.Dir(c.TLS.CA), name) }
	issue := func(until time.Time) {
		t.Helper()
		pair := must(ca.Issue(transport.Request{
			Identity: transport.Identity{Kind: transport.KindClient, Name: string(transport.RoleRead), Role: transport.RoleRead},
			From:     time.Now().Add(-2 * time.Hour), Until: until,
		}))
		if err := pair.Save(file("read.pem"), file("read-key.pem")); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.WriteFile(c.TLS.CA, ca.CertPEM(), 0o600), must(ca.IssueNode("a", "127.0.0.1")).Save(c.TLS.Cert, c.TLS.Key)); err != nil {
		t.Fatal(err)
	}
	text := fmt.Appendf(nil, `{"nodes": [{"id": "a", "grpc": %q}], "ca": "ca.pem", "clients": {"read": {"cert": "read.pem", "key": "read-key.pem"}}}`,
		start(t, c).Listeners().GRPC)
	if err := os.WriteFile(file("cluster.json"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(client.ClusterVariable, file("cluster.json"))
	until := time.Now().Add(left)
	issue(until)
	logged := must(os.Create(file("reader.log")))
	defer logged.Close()
	reader := must(client.New(client.Options{Logger: slog.New(slog.NewTextHandler(logged, nil))}))
	defer reader.Close()
	read := func() error { _, _, err := reader.Leader(patient(t), "billing"); return err }

	_ = read() // connects, unless the certificate has expired
	time.Sleep(time.Until(until))
	if err := read(); anonymous && err != nil || !anonymous && !strings.Contains(fmt.Sprint(err), file("read.pem")+" expired at") {
		t.Errorf("after the expiry: %v", err)
	}
	if text := string(must(os.ReadFile(logged.Name()))); strings.Count(text, "reading without the certificate") != 1 {
		t.Errorf("want one warning of the expiry, got:\n%s", text)
	}
	issue(time.Now().Add(time.Hour))
	poll.Until(t, "the client reads after a renewal", func() bool { return read() == nil })
}
