//go:build setup

package observability_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

var (
	orderShards = flag.Int("shards", 1200, "shards of the set orders in the mesh")
	zoneWorkers = flag.Int("zone-workers", 4, "workers in each of the mesh's three zones")
)

const (
	searchShards = 200
	meshGrants   = `access:
  grants:
    - {match: "spiffe://cluster-test/member/shop", scopes: ["shard/orders/*", "shard/search/*"]}
`
	// zoneVariable makes the test binary run the zone that it describes.
	zoneVariable = "LEADERSHIP_TEST_ZONE"
)

// A zone is one program with several workers, so that one signal ends them all. All zones share a certificate.
type zone struct {
	Name      string
	Workers   int
	Sets      map[string]int
	Hangs     bool // its workers never open a shard
	Endpoints []string
	TLS       transport.Files
}

// mesh is a cluster with zones of workers, which Prometheus scrapes.
type mesh struct {
	*story
	cluster *harness.Cluster
	files   transport.Files
}

func newMesh(t *testing.T) *mesh {
	c, dir := harness.New(t, harness.Options{Settings: meshGrants}), t.TempDir()
	pair, err := c.Authority.IssueMember("shop")
	must(t, err)
	files := transport.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	must(t, os.WriteFile(files.CA, c.Authority.CertPEM(), 0o600))
	must(t, pair.Save(files.Cert, files.Key))
	layOut(t, dir, c)
	config := filepath.Join(dir, "prometheus.yml") // the interval is also the timeout, which thousands of series can outlast on a busy machine
	must(t, os.WriteFile(config, []byte(strings.ReplaceAll(string(contents(t, config)), scrapeEvery.String(), "2s")), 0o600))
	return &mesh{&story{t: t, prometheus: startPrometheus(t, dir, len(c.Nodes)), began: time.Now()}, c, files}
}

func (m *mesh) start(z zone) *harness.Process {
	z.Workers, z.TLS = *zoneWorkers, m.files
	for _, n := range m.cluster.Nodes {
		z.Endpoints = append(z.Endpoints, n.GRPC)
	}
	spec, err := json.Marshal(z)
	must(m.t, err)
	cmd := exec.Command(os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), zoneVariable+"="+string(spec), "OMNIRELAY_WITNESS=off"), os.Stderr
	return harness.Start(m.t, cmd)
}

// runZone returns only if a worker fails.
func runZone(spec string) error {
	var z zone
	if err := json.Unmarshal([]byte(spec), &z); err != nil {
		return err
	}
	failed := make(chan error)
	for i := range z.Workers {
		name := fmt.Sprintf("%s-%02d", z.Name, i)
		c, err := client.New(client.Options{
			MemberID: "shop", Process: name, Address: name + ".invalid:80", Labels: map[string]string{"zone": z.Name},
			Endpoints: z.Endpoints, TLS: z.TLS, Cluster: "cluster-test", TTL: 10 * time.Second, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			return err
		}
		for set, count := range z.Sets {
			go func() { failed <- z.serve(c, set, count) }()
		}
	}
	return <-failed
}

func (z zone) serve(c *client.Client, name string, count int) error {
	set, err := shards.Open(context.Background(), c, name, count)
	if err != nil {
		return err
	}
	return set.Run(context.Background(), shards.Callbacks{Gained: func(ctx context.Context, _ int, _ client.Token) error {
		if z.Hangs {
			<-ctx.Done()
		}
		return ctx.Err()
	}})
}

// The mesh has more leaders than metrics.leaderSeries allows. Only zone c serves the set search, so its loss is an outage.
func TestPanelsShowAMeshAsItIs(t *testing.T) {
	m := newMesh(t)
	orders, both := map[string]int{"orders": *orderShards}, map[string]int{"orders": *orderShards, "search": searchShards}
	m.start(zone{Name: "a", Sets: orders})
	m.start(zone{Name: "b", Sets: orders})
	doomed := m.start(zone{Name: "c", Sets: both})
	served := func(zones int) string {
		return fmt.Sprintf(`orders: \S+ of \S+ shards open; %d processes`, zones**zoneWorkers)
	}
	m.stage("a healthy start", served(3), "search: 200 of 200 shards open")

	doomed.Kill()
	m.stage("a lost zone", served(2), "  search: 200 of 200 shards have no candidate")
	slowest := m.fill(strings.ReplaceAll(m.panelQuery("Election duration", "C"), "$__rate_interval", "$__range"))
	m.await("elections that took about a TTL", slowest+" > bool 5000", 1)

	m.start(zone{Name: "new", Sets: orders, Hangs: true})
	stalled := fmt.Sprintf(`  orders: \S+ of \S+ shards are stalled: (%d processes|shop/new-00)`, *zoneWorkers)
	m.stage("a hanging release", stalled)

	dead := m.cluster.AwaitRegistrar(10 * time.Second)
	dead.Kill()
	m.stage("a dead node", stalled, dead.ID+" +no answer", "mesh.demo: 64 of 64 shards open; 2 processes")
}

// stage waits until status prints lines that begin with the patterns, and then until the panels agree with the list of scopes.
func (m *mesh) stage(name string, patterns ...string) {
	m.t.Helper()
	var status string
	harness.Await(m.t, 30*time.Second, "the status of "+name, func() error {
		status, _ = harness.Output(m.t, 10*time.Second, "omnirelay", "status", "--cluster", m.cluster.ManifestPath())
		for _, pattern := range patterns {
			if !regexp.MustCompile("(?m)^" + pattern).MatchString(status) {
				return fmt.Errorf("no line matches %q in:\n%s", pattern, status)
			}
		}
		return nil
	})
	m.t.Logf("%s:\n%s", name, status)
	harness.Await(m.t, 30*time.Second, "the panels of "+name, m.comparePanels)
}
