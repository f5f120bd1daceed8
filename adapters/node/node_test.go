package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.uber.org/goleak"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

var (
	quiet   = node.WithLogger(slog.New(slog.DiscardHandler))
	billing = []client.Scope{{ID: "billing"}}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// configs builds the configurations of a cluster in code, and issues its certificates.
func configs(t *testing.T, ids ...string) (all []*config.Config) {
	t.Helper()
	dir, port, ca := t.TempDir(), must(spawn.FreePorts(len(ids))), must(transport.NewAuthority("test"))
	var peers []config.Peer
	for i, id := range ids {
		peers = append(peers, config.Peer{ID: id, Address: fmt.Sprint("127.0.0.1:", port+i)})
	}
	for i, id := range ids {
		c := config.Default()
		c.ClusterID, c.NodeID, c.DataDir, c.Peers = "test", id, filepath.Join(dir, id), peers
		c.Listeners.HTTP, c.Listeners.GRPC, c.Listeners.Peer = "127.0.0.1:0", "127.0.0.1:0", peers[i].Address
		c.TLS = config.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, id+".pem"), Key: filepath.Join(dir, id+"-key.pem")}
		c.LeaseDuration, c.MaxElectionWindow = 10*time.Minute, time.Hour // only a handover can end a leadership in time
		c.EvaluationInterval, c.RebalanceInterval = 100*time.Millisecond, config.Off
		if err := errors.Join(os.WriteFile(c.TLS.CA, ca.CertPEM(), 0o600), must(ca.IssueNode(id, "127.0.0.1")).Save(c.TLS.Cert, c.TLS.Key)); err != nil {
			t.Fatal(err)
		}
		all = append(all, &c)
	}
	return all
}

func start(t *testing.T, c *config.Config, options ...node.Option) *node.Node {
	t.Helper()
	n, err := node.Start(t.Context(), c, append(options, quiet)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func receive[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-patient(t).Done():
		t.Fatal("timed out")
	}
	return v
}

// campaign runs a function that reports its token on elected. It returns a channel with the result of Run.
func campaign(t *testing.T, n *node.Node, elected chan<- client.Token) <-chan error {
	result := make(chan error, 1)
	go func() {
		result <- n.Run(t.Context(), billing, func(ctx context.Context, token client.Token) error {
			elected <- token
			<-ctx.Done()
			return nil
		})
	}()
	return result
}

func noLeaks(t *testing.T) {
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() {
		err := goleak.Find(before)
		for deadline := time.Now().Add(time.Minute); err != nil && time.Now().Before(deadline); {
			err = goleak.Find(before) // each call waits briefly for goroutines that are exiting
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestThreeNodesInOneProcessElectAndHandOver(t *testing.T) {
	noLeaks(t)
	metrics := prometheus.NewRegistry()
	metrics.MustRegister(collectors.NewGoCollector())
	nodes, results, elected := map[string]*node.Node{}, map[string]<-chan error{}, make(chan client.Token, 100)
	for _, c := range configs(t, "a", "b", "c") {
		n := start(t, c, node.WithRegisterer(metrics), node.WithMember(client.Options{Address: c.NodeID + ":80"}))
		nodes[c.NodeID], results[c.NodeID] = n, campaign(t, n, elected)
	}
	first := receive(t, elected)
	if first.Address != first.LeaderID+":80" {
		t.Errorf("the token of %s has the address %q", first.LeaderID, first.Address)
	}
	if got := nodesWithMetrics(metrics); len(got) != 3 {
		t.Errorf("the registry has metrics of %v", got)
	}

	if err := nodes[first.LeaderID].Close(); err != nil {
		t.Fatal(err)
	}
	if err := receive(t, results[first.LeaderID]); !errors.Is(err, node.ErrStopped) {
		t.Errorf("Run on the closed node returned %v", err)
	}
	second := receive(t, elected)
	if second.LeaderID == first.LeaderID || second.Fence <= first.Fence {
		t.Errorf("%+v follows %+v", second, first)
	}
	if got := nodesWithMetrics(metrics); len(got) != 2 || got[first.LeaderID] {
		t.Errorf("after %s was closed, the registry has metrics of %v", first.LeaderID, got)
	}
	for event, err := range nodes[second.LeaderID].Events(patient(t), client.Watch{Scope: "billing"}) {
		if err != nil {
			t.Fatal(err)
		}
		if event.Token != nil && event.Token.FenceToken == second.Fence {
			return
		}
	}
	t.Error("no event names the new leader")
}

func nodesWithMetrics(g prometheus.Gatherer) map[string]bool {
	ids := map[string]bool{}
	for _, family := range must(g.Gather()) {
		for _, m := range family.GetMetric() {
			for _, label := range m.GetLabel() {
				if label.GetName() == "node" {
					ids[label.GetValue()] = true
				}
			}
		}
	}
	return ids
}

// The last start succeeds only if each failed one has released the data directory, the ports and the metrics.
func TestAFailedStartReleasesEverything(t *testing.T) {
	noLeaks(t)
	taken := must(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	good, metrics, shared := configs(t, "a")[0], prometheus.NewRegistry(), prometheus.NewRegistry()
	good.Gossip.Enabled, good.Gossip.Plaintext, good.Gossip.Listen = true, true, fmt.Sprint("127.0.0.1:", must(spawn.FreePorts(1)))
	start(t, configs(t, "a")[0], node.WithRegisterer(shared))
	for want, spoil := range map[string]func(*config.Config) node.Option{
		"listeners.peer":  func(c *config.Config) node.Option { c.Listeners.Peer = taken.Addr().String(); return quiet },
		"listeners.grpc":  func(c *config.Config) node.Option { c.Listeners.GRPC = taken.Addr().String(); return quiet },
		"mesh.gossip":     func(c *config.Config) node.Option { c.Gossip.Listen = taken.Addr().String(); return quiet },
		"tls.cert":        func(c *config.Config) node.Option { c.TLS.Cert += ".missing"; return quiet },
		"config.Default":  func(c *config.Config) node.Option { *c = config.Config{NodeID: "a"}; return quiet },
		"node.WithStore":  func(c *config.Config) node.Option { useRedis(c); return quiet },
		"node.WithMember": func(*config.Config) node.Option { return node.WithMember(client.Options{Grace: -1}) },
		"different ids":   func(*config.Config) node.Option { return node.WithRegisterer(shared) },
	} {
		c := *good
		if n, err := node.Start(t.Context(), &c, quiet, node.WithRegisterer(metrics), spoil(&c)); err == nil {
			t.Errorf("%s: the node started", want)
			_ = n.Close()
		} else if !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := node.Start(cancelled, good, quiet); !errors.Is(err, context.Canceled) {
		t.Errorf("with a cancelled context: %v", err)
	}
	for range 2 { // and so does Close
		if err := start(t, good, node.WithRegisterer(metrics)).Close(); err != nil {
			t.Error(err)
		}
	}
}

func useRedis(c *config.Config) {
	c.Registry = config.Registry{Store: config.StoreRedis, Redis: config.Redis{Address: "127.0.0.1:1"}}
}

// memoryStore is an external store that can become unfit.
type memoryStore struct {
	mu            sync.Mutex
	model         *coretest.Store
	unfit, closed bool
}

func (s *memoryStore) Do(_ context.Context, c *store.Call) *store.Reply {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unfit {
		return &store.Reply{ID: c.ID, Status: store.Unfit, Text: "fsync is off"}
	}
	return s.model.Do("server", c)
}

func (s *memoryStore) Close() error { s.closed = true; return nil }

func TestAFailureEndsRunAndIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, s, elected := configs(t, "a")[0], &memoryStore{model: coretest.NewStore()}, make(chan client.Token, 100)
		useRedis(c)
		n := start(t, c, on(newNetwork(t)), node.WithStore(func(context.Context, *config.Config, *slog.Logger) (node.Store, error) { return s, nil }))
		if err := errors.Join(n.WaitReady(patient(t)), n.Err()); err != nil {
			t.Fatal(err)
		}
		result := campaign(t, n, elected)
		receive(t, elected)

		s.mu.Lock()
		s.unfit = true
		s.mu.Unlock()
		receive(t, n.Done())
		for call, err := range map[string]error{"Err": n.Err(), "Close": n.Close(), "Run": receive(t, result), "WaitReady": n.WaitReady(t.Context()), "Reload": n.Reload(c)} {
			if err == nil || !strings.Contains(err.Error(), "fsync is off") {
				t.Errorf("%s returned %v", call, err)
			}
		}
		if !s.closed {
			t.Error("the store is still open")
		}
	})
}

func TestWaitReadySaysWhatIsMissing(t *testing.T) {
	n := start(t, configs(t, "a", "b", "c")[0])
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := n.WaitReady(ctx); !errors.Is(err, context.Canceled) || !regexp.MustCompile(`node a is not ready: \w`).MatchString(err.Error()) {
		t.Errorf("without a majority: %v", err)
	}
}

func TestReloadChangesAccess(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := configs(t, "a")[0]
		network := newNetwork(t)
		n := start(t, c, on(network))
		if err := n.WaitReady(patient(t)); err != nil {
			t.Fatal(err)
		}
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: must(transport.TrustOnly(c.TLS.CA, "test")), DisableKeepAlives: true,
			DialContext: network.Transport("caller").DialContext}}
		anonymousMayRead := func() bool {
			response, err := web.Do(must(http.NewRequestWithContext(patient(t), http.MethodGet, "https://"+n.Listeners().HTTP+"/control/leaders", nil)))
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			return response.StatusCode != http.StatusUnauthorized
		}
		c.Access.AnonymousRead, c.Limits.Burst = true, -1
		if err := n.Reload(c); !errors.As(err, new(config.Problems)) || anonymousMayRead() {
			t.Errorf("an invalid configuration was applied: %v", err)
		}
		c.Limits.Burst = 100
		if err := n.Reload(c); err != nil || !anonymousMayRead() {
			t.Errorf("the configuration was not applied: %v", err)
		}
	})
}

func TestOnlyAllstoresLinksStoreClients(t *testing.T) {
	linked := func(pkg string) string { return string(must(exec.Command("go", "list", "-deps", pkg).Output())) }
	embedded, all := linked("../../examples/service"), linked("./allstores")
	for _, storeClient := range []string{"github.com/jackc/pgx", "github.com/redis/go-redis", "go.etcd.io/etcd/client/v3", "github.com/minio/minio-go"} {
		if strings.Contains(embedded, storeClient) {
			t.Errorf("a program that uses the raft log links %s", storeClient)
		}
		if !strings.Contains(all, storeClient) {
			t.Errorf("allstores does not link %s; update this list", storeClient)
		}
	}
}
