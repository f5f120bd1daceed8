package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A node reports a certificate that is due for as long as any call uses it, so one follower that keeps it fails this test.
func TestFollowersMoveToARenewedCertificate(t *testing.T) {
	t.Parallel()
	c, dir := harness.New(t, harness.Options{Nodes: 1}), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	own := &client.ClusterClient{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	issue := func(from, until time.Duration) {
		pair, err := c.Authority.Issue(transport.Request{
			Identity: transport.Identity{Kind: transport.KindClient, Role: transport.RoleOperate}, From: time.Now().Add(from), Until: time.Now().Add(until),
		})
		check(err)
		testcluster.ReplaceFile(t, own.Key, pair.Key)
		testcluster.ReplaceFile(t, own.Cert, pair.Cert)
	}
	issue(-10*time.Hour, time.Hour)
	file, err := client.FindCluster(c.ManifestPath())
	check(err)
	file.Clients = map[string]*client.ClusterClient{"operate": own}
	text, err := json.Marshal(file)
	check(err)
	testcluster.ReplaceFile(t, filepath.Join(dir, "cluster.json"), text)

	awaitOutput := func(path, want string) (text []byte) {
		harness.Await(t, 10*time.Second, "the output "+want, func() error {
			if text, _ = os.ReadFile(path); !strings.Contains(string(text), want) {
				return fmt.Errorf("%s has %q", path, text)
			}
			return nil
		})
		return text
	}
	follow := func(words string) (output string) {
		out, err := os.CreateTemp(dir, "output")
		check(err)
		defer out.Close()
		cmd := harness.Omnirelay(append(strings.Fields(words), "--cluster", dir)...)
		cmd.Stdout, cmd.Stderr = out, out
		harness.Start(t, cmd)
		return out.Name()
	}
	var outputs []string
	for _, words := range []string{"mesh leaders audit --after 0 --follow", "mesh leaders status --watch", "mesh scopes list --watch"} {
		outputs = append(outputs, follow(words), follow(words+" --url "+strings.Replace(c.Nodes[0].URL, "127.0.0.1", "localhost", 1)))
	}
	for _, output := range outputs {
		awaitOutput(output, "global-control")
	}
	page := harness.PageURL(string(awaitOutput(follow("mesh page --port 0"), "#key=")))
	get := func(path string) *http.Response {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, page+path, nil)
		check(err)
		response, err := http.DefaultClient.Do(request)
		if check(err); response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", path, response.Status)
		}
		return response
	}
	events := get("/control/events/leadership")
	defer events.Body.Close()

	status := func() (string, int) {
		return harness.Output(t, 10*time.Second, "omnirelay", "status", "--cluster", c.ManifestPath())
	}
	if text, code := status(); code == 0 || !strings.Contains(text, "expires") {
		t.Fatalf("before the renewal, status exits with %d:\n%s", code, text)
	}
	issue(0, 24*time.Hour)
	harness.Await(t, 20*time.Second, "a healthy status", func() error {
		if text, code := status(); code != 0 {
			return errors.New(text)
		}
		return nil
	})

	_, err = io.Copy(io.Discard, events.Body) // a browser would reconnect
	check(errors.Join(err, get("/control/leaders").Body.Close()))
	if text, code := harness.Output(t, 10*time.Second, "omnirelay", "mesh", "scopes", "declare", "after-renewal", "--cluster", c.ManifestPath()); code != 0 {
		t.Fatal(text)
	}
	for _, output := range outputs {
		awaitOutput(output, "after-renewal")
	}
}
