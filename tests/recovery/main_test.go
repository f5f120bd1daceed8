//go:build setup

// Package recovery_test moves registries between real stores and lets real stores
// forget, with real processes of leaderd: what the commands of an operator must keep.
package recovery_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/adapters/stores/s3"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestMain(m *testing.M) {
	// The Redis of newDirectStore has no persistence, so that it comes back empty.
	if err := os.Setenv(health.AcceptLossVariable, "1"); err != nil {
		panic(err)
	}
	harness.Main(m)
}

// commandWithin bounds one run of a command.
const commandWithin = 30 * time.Second

// settings make elections quick, and end with the block that a move replaces.
const settings = "leaseDuration: 1200ms\nformationWindow: 500ms\n" + raftBlock + "\n"

const raftBlock = "registry: {store: raft}"

// clusterID is that of the harness.
const clusterID = "cluster-test"

// place is where a registry may lie.
type place struct {
	kind    string
	server  *storeserver.Server
	address string // of the server, or of a proxy before it
}

// inRaft is the nodes themselves.
var inRaft = &place{kind: harness.Raft}

// startServer starts a private server, which ends with the test.
func startServer(t testing.TB, kind storeserver.Kind, dir string, args ...string) *storeserver.Server {
	t.Helper()
	s, err := storeserver.Start(context.Background(), storeserver.Options{Kind: kind, Dir: dir, Args: args})
	if err != nil {
		t.Fatalf("%v (ci/setup installs what the tests need)", err)
	}
	t.Cleanup(s.Kill)
	return s
}

// newPlace starts a server for a registry.
func newPlace(t testing.TB, kind storeserver.Kind) *place {
	t.Helper()
	server := startServer(t, kind, filepath.Join(t.TempDir(), string(kind)))
	return &place{kind: string(kind), server: server, address: server.Address()}
}

// prefix is where leaderd puts its keys unless it is told otherwise.
const prefix = "/leadership/" + clusterID + "/"

// block is what a configuration says of the place.
func (p *place) block() string {
	if p.server == nil {
		return raftBlock
	}
	return fmt.Sprintf("registry: {store: %s, %s}", p.kind, p.server.Settings(p.address))
}

// config writes a node's configuration for the place, from the one for raft, and
// returns its path.
func (p *place) config(n *harness.Node, inRaft string) string {
	now := n.Config
	defer func() { n.Config = now }()
	n.Config = inRaft
	return n.Rewrite(raftBlock, p.block())
}

// logStore is what every store adapter is.
type logStore interface {
	Do(ctx context.Context, c *store.Call) *store.Reply
	Close() error
}

func (p *place) open(t testing.TB) logStore {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	quiet := slog.New(slog.DiscardHandler)
	var s logStore
	var err error
	switch p.kind {
	case "etcd":
		s, err = etcd.Open(ctx, etcd.Options{Endpoints: []string{"http://" + p.address}, Prefix: prefix, ClusterID: clusterID, Logger: quiet})
	case "postgres":
		s, err = postgres.Open(ctx, postgres.Options{URL: storeserver.PostgresURL(p.address), Schema: postgres.DefaultSchema, ClusterID: clusterID, Logger: quiet})
	case "redis":
		s, err = redis.Open(ctx, redis.Options{Address: p.address, Prefix: prefix, ClusterID: clusterID})
	case "s3":
		s, err = s3.Open(ctx, s3.Options{
			Endpoint: "http://" + p.address, Bucket: storeserver.Bucket, Prefix: prefix, ClusterID: clusterID, AccessKey: storeserver.AccessKey, SecretKey: storeserver.SecretKey,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // it may be closed already
	return s
}

// ask makes a call that must be answered.
func ask(t testing.TB, s logStore, c *store.Call) *store.Reply {
	t.Helper()
	c.Timeout = 10 * time.Second
	r := s.Do(context.Background(), c)
	if r.Status != store.OK {
		t.Fatalf("%+v: %s", c, r.Text)
	}
	return r
}

// lead is the lead record at the place, nil when there is none.
func (p *place) lead(t testing.TB) *store.Lead {
	t.Helper()
	s := p.open(t)
	defer func() { _ = s.Close() }()
	return ask(t, s, &store.Call{Confirm: &store.Confirm{}}).Lead
}

// trail is the whole audit trail at the place.
func (p *place) trail(t testing.TB) (records []*core.Record) {
	t.Helper()
	s := p.open(t)
	defer func() { _ = s.Close() }()
	for after := uint64(0); ; after = records[len(records)-1].Seq {
		page := ask(t, s, &store.Call{Trail: &store.Trail{After: after, Limit: 500}}).Records
		if records = append(records, page...); len(page) == 0 {
			return records
		}
	}
}

// leaderd runs a command to its end, which must be good.
func leaderd(t testing.TB, args ...string) string {
	t.Helper()
	text, code := harness.Output(t, commandWithin, "leaderd", args...)
	if code != 0 {
		t.Fatalf("leaderd %s: exit %d\n%s", strings.Join(args, " "), code, text)
	}
	return text
}

// refusedBy runs a command that must fail, and say why.
func refusedBy(t testing.TB, want string, args ...string) {
	t.Helper()
	text, code := harness.Output(t, commandWithin, "leaderd", args...)
	if code != 1 || !strings.Contains(text, want) {
		t.Errorf("leaderd %s: exit %d, want 1 and %q\n%s", strings.Join(args, " "), code, want, text)
	}
}

// each puts a flag before every one of some paths.
func each(flag string, paths []string) (args []string) {
	for _, p := range paths {
		args = append(args, flag, p)
	}
	return args
}

// notReady is why a node says that it cannot serve; an error while it can.
func notReady(n *harness.Node, want string) error {
	a, err := n.Get("/readyz")
	if err != nil {
		return err
	}
	if a.Status != 503 || !strings.Contains(string(a.Body), want) {
		return fmt.Errorf("%s: /readyz answers %d: %s; want 503 and %q", n.ID, a.Status, a.Body, want)
	}
	return nil
}

// awaitNotReady waits until every node says that it cannot serve, and why.
func awaitNotReady(t testing.TB, nodes []*harness.Node, want string) {
	t.Helper()
	for _, n := range nodes {
		harness.Await(t, 10*time.Second, n.ID+" stops", func() error { return notReady(n, want) })
	}
}

// grown checks that no scope went back, and keeps its fences as the least from now on.
func grown(t testing.TB, least map[string]uint64, now harness.Leaders) {
	t.Helper()
	for scope, token := range now.ByScope {
		if token.FenceToken <= least[scope] {
			t.Errorf("%s went from fence %d to %d", scope, least[scope], token.FenceToken)
		}
		least[scope] = token.FenceToken
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
