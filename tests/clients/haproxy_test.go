//go:build setup

package clients_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The configuration of docs/build/sdk.md runs as printed, except for its addresses.
func TestHAProxyFindsTheLeader(t *testing.T) {
	t.Parallel()
	const scope = "billing/eu"
	c := newCompany(t)
	file, front := c.clusterFile(t, "member", c.issue(t, "billing", "spiffe://cluster.local/ns/shop/sa/billing", time.Hour)), c.FreeAddress()
	addresses := []string{":8000", front}
	copies := []*client.Client{clientOf(t, file, time.Minute), clientOf(t, file, time.Minute)}
	for i, each := range copies {
		mux := http.NewServeMux()
		mux.Handle("GET /leader", each.LeaderHandler(scope))
		mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "copy ", i) })
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		addresses = append(addresses, fmt.Sprintf("10.0.1.%d:8080", i+1), server.Listener.Addr().String())
	}
	config := strings.NewReplacer(addresses...).Replace(harness.Printed(t, "../../docs/build/sdk.md", "haproxy"))
	if strings.Count(config, "127.0.0.1:") != 3 {
		t.Fatalf("not all addresses are on loopback:\n%s", config)
	}
	harness.Start(t, exec.Command("haproxy", "-db", "-n", "50", "-f", c.save(t, "haproxy.cfg", []byte(config))))
	awaitOnly := func(want string) {
		harness.Await(t, within, want, func() error {
			for range 20 {
				response, err := http.Get("http://" + front)
				if err != nil {
					return err
				}
				body, _ := io.ReadAll(response.Body)
				if response.Body.Close(); !strings.Contains(string(body), want) {
					return fmt.Errorf("got %q", body)
				}
			}
			return nil
		})
	}
	awaitOnly("503")
	campaign(t, copies[0], scope)
	awaitOnly("copy 0")
	campaign(t, copies[1], scope)
	awaitOnly("copy 0")
	must(t, copies[0].Close())
	awaitOnly("copy 1")
}
