//go:build compat

package compat_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// patience bounds every wait. The harness stretches it for loaded machines.
const patience = 10 * time.Second

// commonSettings let nodes lead three scopes, and members any other.
const commonSettings = `scopes: [global-control]
shards: [{namespace: nodes, from: "0", to: "1"}]
access:
  grants: [{match: "spiffe://compat/member/*", maxPriority: 10, scopes: ["*"]}]
`

// longLeases keeps nodes from losing their scopes on a loaded machine.
const longLeases = "leaseDuration: 30s\nmaxElectionWindow: 1m\n"

// A cluster is a set of nodes, each of which can run the leaderd of either source.
type cluster struct {
	*harness.Cluster
	t        *testing.T
	dir      string
	local    *localcluster.Cluster
	admin    *http.Client
	member   *http.Client // has the certificate that the cluster file gives to members
	settings localcluster.Settings

	// A registry in direct mode has no nodes. It has only t, dir and these fields.
	store     string        // its URL
	directTTL time.Duration // of all copies
}

// newCluster writes the certificates and configurations of nodes on free ports. It does not start the nodes.
func newCluster(t *testing.T, nodes int, settings localcluster.Settings) *cluster {
	t.Helper()
	buildPrograms(t)
	listeners, err := localcluster.FreeListeners(nodes)
	must(t, err)
	return newClusterAt(t, listeners, settings)
}

// buildPrograms builds the programs of both sources, before a test holds a lease or a lock.
func buildPrograms(t *testing.T) {
	t.Helper()
	today.program(t, "leaderd")
	released.program(t, "leaderd")
}

func newClusterAt(t *testing.T, listeners []localcluster.Listeners, settings localcluster.Settings) *cluster {
	t.Helper()
	dir := t.TempDir()
	local, err := localcluster.Lay(dir, "compat", listeners)
	must(t, err)
	must(t, local.Admit("member", transport.Identity{Kind: transport.KindMember, Name: "caller"}))
	if !strings.Contains(settings.Leadership, "rebalanceInterval:") {
		settings.Leadership += "\nrebalanceInterval: \"off\"\n"
	}
	settings.Leadership = commonSettings + settings.Leadership
	must(t, local.Configure(settings))
	must(t, os.WriteFile(local.Path(), localcluster.Encode(local.File()), 0o600))
	c := &cluster{Cluster: harness.Open(t, local.File()), t: t, dir: dir, local: local, settings: settings}
	c.Authority = local.Authority
	for i, n := range c.Nodes {
		n.Node = local.Nodes[i]
	}
	pair, err := c.Authority.IssueClient(transport.RoleAdmin)
	must(t, err)
	c.admin = c.ClientOf(pair)
	pair, err = c.Authority.Issue(transport.Request{Identity: transport.Identity{Kind: transport.KindMember, Name: "caller"}})
	must(t, err)
	c.member = c.ClientOf(pair)
	t.Cleanup(c.kill)
	return c
}

// startServer starts a private store server, which ends with the test.
func startServer(t *testing.T, kind storeserver.Kind) *storeserver.Server {
	t.Helper()
	server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: kind, Dir: filepath.Join(t.TempDir(), string(kind))})
	if err != nil {
		t.Fatalf("%v (ci/setup installs the store servers)", err)
	}
	t.Cleanup(server.Kill)
	return server
}

// startStore starts a private store server and returns the settings that keep the registry in it.
func startStore(t *testing.T, kind storeserver.Kind) string {
	t.Helper()
	return storeSettings(startServer(t, kind))
}

func storeSettings(server *storeserver.Server) string {
	return fmt.Sprintf("registry:\n  store: %s\n  %s\n", server.Kind(), server.Settings(server.Address()))
}

// start runs the leaderd of s on every node, and waits until the nodes are ready and lead their scopes.
func (c *cluster) start(s *source) {
	c.t.Helper()
	for _, n := range c.Nodes {
		must(c.t, n.Node.Start(s.program(c.t, "leaderd")))
	}
	c.awaitStarted()
}

func (c *cluster) awaitStarted() {
	c.t.Helper()
	for _, n := range c.Nodes {
		c.awaitReady(n)
	}
	c.awaitLed("global-control", "shard/nodes/0", "shard/nodes/1")
}

func (c *cluster) awaitReady(n *harness.Node) {
	c.t.Helper()
	harness.Await(c.t, patience, n.ID+" is ready", func() error {
		if n.Ended() {
			c.t.Fatalf("%s exited: %v", n.ID, n.State())
		}
		return n.Ready()
	})
}

// awaitLed waits until the first node reports a leader for each scope.
func (c *cluster) awaitLed(scopes ...string) {
	c.t.Helper()
	harness.Await(c.t, patience, "every scope has a leader", func() error {
		leaders, err := c.Nodes[0].Leaders()
		for _, scope := range scopes {
			if _, led := leaders.ByScope[scope]; !led && err == nil {
				err = fmt.Errorf("%s has no leader", scope)
			}
		}
		return err
	})
}

func (c *cluster) kill() {
	for _, n := range c.Nodes {
		if n.Process != nil {
			n.Kill()
		}
	}
}

func (c *cluster) dataDir(n *harness.Node) string { return filepath.Join(c.dir, n.ID) }

// configFlags returns a --config flag for each node.
func (c *cluster) configFlags() (flags []string) {
	for _, n := range c.Nodes {
		flags = append(flags, "--config", n.Config)
	}
	return flags
}

// omnirelay runs the CLI of s against the cluster and returns its standard output.
func (c *cluster) omnirelay(s *source, args ...string) string {
	c.t.Helper()
	if c.store != "" {
		return mustRun(c.t, c.dir, s.program(c.t, "omnirelay"), append(args, "--store", c.store)...)
	}
	return mustRun(c.t, c.dir, s.program(c.t, "omnirelay"), append(args, "--cluster", c.local.Path())...)
}

// object is a JSON object.
type object = map[string]any

// get returns the first node's answer to a GET request.
func (c *cluster) get(path string) []byte {
	c.t.Helper()
	return c.askAs(c.admin, http.MethodGet, path, nil)
}

// post sends a request to the first node as an administrator. A retry does not repeat its effect.
func (c *cluster) post(path string, body object) {
	c.t.Helper()
	body["requestId"] = rand.Text()
	data, err := json.Marshal(body)
	must(c.t, err)
	c.askAs(c.admin, http.MethodPost, path, data)
}

// askAs repeats a request while the node is unavailable or limits its rate.
func (c *cluster) askAs(who *http.Client, method, path string, body []byte) []byte {
	c.t.Helper()
	var answer *harness.Answer
	header := http.Header{"Content-Type": {"application/json"}}
	harness.Await(c.t, patience, method+" "+path, func() (err error) {
		answer, err = harness.Ask(who, patience, method, c.Nodes[0].URL+path, bytes.NewReader(body), header)
		if err == nil && (answer.Status == http.StatusTooManyRequests || answer.Status > http.StatusNotImplemented) {
			err = fmt.Errorf("status %d: %s", answer.Status, answer.Body)
		}
		return err
	})
	if answer.Status != http.StatusOK && answer.Status != http.StatusCreated {
		c.t.Fatalf("%s %s: status %d: %s", method, path, answer.Status, answer.Body)
	}
	return answer.Body
}

func (c *cluster) declare(scopes ...string) {
	c.t.Helper()
	var specs []object
	for _, id := range scopes {
		specs = append(specs, object{"id": id})
	}
	c.post("/control/scopes/declare", object{"scopes": specs})
}
