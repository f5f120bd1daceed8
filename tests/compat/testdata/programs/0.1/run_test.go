// Package program holds the code that the manual of release 0.1 shows. Never adapt that code to the working tree.
//
// TestProgramsOfTheManual runs these tests, and names a cluster and two servers in their environment.
package program

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/fence/redisfence"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

var (
	nodes = []string{os.Getenv("COMPAT_NODE")}
	files = transport.Files{
		CA:   filepath.Join(os.Getenv("COMPAT_TLS"), "ca.pem"),
		Cert: filepath.Join(os.Getenv("COMPAT_TLS"), "billing-1.pem"),
		Key:  filepath.Join(os.Getenv("COMPAT_TLS"), "billing-1-key.pem"),
	}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLeadAndCallAGuardedService(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	marks, err := fence.OpenFile(filepath.Join(t.TempDir(), "marks"))
	must(t, err)
	defer marks.Close()
	guard, err := fence.New(ctx, fence.Options{Marks: marks})
	must(t, err)
	service := httptest.NewServer(guard.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		func(*http.Request) (string, error) { return "billing/eu", nil }))
	defer service.Close()
	status := 0
	must(t, lead(ctx, nodes, files, []client.Scope{{ID: "billing/eu"}}, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, service.URL, nil)
		if err != nil {
			return err
		}
		response, err := (&http.Client{Transport: client.StampRequests(nil)}).Do(request)
		if err != nil {
			return err
		}
		status = response.StatusCode
		stop()
		return response.Body.Close()
	}))
	if status != http.StatusOK {
		t.Errorf("the guarded service answered the leader with status %d", status)
	}
}

func TestLeadWithoutRun(t *testing.T) {
	c, err := client.New(client.Options{Endpoints: nodes, TLS: files, MemberID: "billing-1"})
	must(t, err)
	defer c.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	result := make(chan error, 1)
	go func() { result <- byHand(ctx, c, client.Scope{ID: "billing/nightly"}) }()
	harness.Await(t, 10*time.Second, "the election", func() error {
		if _, held := c.Holds("billing/nightly"); !held {
			return errors.New("billing/nightly is not held")
		}
		return nil
	})
	stop()
	must(t, <-result)
}

func TestPostgres(t *testing.T) {
	db, err := sql.Open("pgx", os.Getenv("COMPAT_POSTGRES"))
	must(t, err)
	defer db.Close()
	schema, err := migration()
	must(t, err)
	for _, statement := range []string{schema, "CREATE TABLE assignment (shard text PRIMARY KEY, worker text)"} {
		_, err = db.ExecContext(t.Context(), statement)
		must(t, err)
	}
	refusesStaleLeader(t, func(token uint64, worker string) error { return assign(t.Context(), db, token, worker) })
	var worker string
	must(t, db.QueryRowContext(t.Context(), "SELECT worker FROM assignment").Scan(&worker))
	if worker != "new" {
		t.Errorf("the table names worker %q", worker)
	}
	marks, err := inPostgres(db)
	must(t, err)
	keepsMarks(t, marks)
}

func TestRedis(t *testing.T) {
	const scope = "shard/demo/07"
	db := redis.NewClient(&redis.Options{Addr: os.Getenv("COMPAT_REDIS"), DisableIdentity: true})
	defer db.Close()
	guard, err := redisfence.New(db, "app:")
	must(t, err)
	refusesStaleLeader(t, func(token uint64, worker string) error {
		return assignInRedis(t.Context(), guard, scope, token, worker)
	})
	if worker := db.HGet(t.Context(), guard.Key(scope, "assignment"), "worker").Val(); worker != "new" {
		t.Errorf("the hash names worker %q", worker)
	}
	keepsMarks(t, inRedis(guard))
}

func refusesStaleLeader(t *testing.T, assign func(token uint64, worker string) error) {
	t.Helper()
	must(t, assign(41, "old"))
	must(t, assign(42, "new"))
	if err := assign(41, "old"); !errors.As(err, new(*core.StaleError)) {
		t.Errorf("a stale leader got %v, want a StaleError", err)
	}
}

func keepsMarks(t *testing.T, marks fence.Marks) {
	t.Helper()
	must(t, marks.Save(t.Context(), map[string]uint64{"billing/eu": 9}))
	loaded, err := marks.Load(t.Context())
	must(t, err)
	if loaded["billing/eu"] != 9 {
		t.Errorf("loaded the marks %v after saving 9 for billing/eu", loaded)
	}
}
