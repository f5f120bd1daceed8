//go:build setup

package redis

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func TestMain(m *testing.M) {
	// storeserver keeps the thread that its servers are children of.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/omnirelay/leadership/adapters/spawn.startThem"))
}

const testCluster = "test"

// program is the server under test, such as valkey-server. Empty means the system's redis-server.
var program = os.Getenv("LEADERSHIP_TEST_REDIS")

// startServer starts a Redis of its own for a test.
func startServer(t *testing.T, args ...string) *storeserver.Server {
	t.Helper()
	server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Redis, Binary: program, Dir: t.TempDir(), Args: args})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	return server
}

func testOptions(address string) Options {
	return Options{
		Address: address, Prefix: "/leadership/test/", ClusterID: testCluster,
	}
}

func openStore(t *testing.T, o Options) *stores.Log {
	t.Helper()
	s, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// admin is a connection with which a test does what an operator would.
func admin(t *testing.T, address string) *redis.Client {
	t.Helper()
	silence()
	c := redis.NewClient(&redis.Options{Addr: address, Protocol: 2, DisableIdentity: true, MaxRetries: -1})
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// command runs one command of an operator's.
func command(t *testing.T, c *redis.Client, words ...any) any {
	t.Helper()
	answer, err := c.Do(t.Context(), words...).Result()
	if err != nil {
		t.Fatalf("%v: %v", words, err)
	}
	return answer
}

// do makes a call that has plenty of time.
func do(s *stores.Log, c *store.Call) *store.Reply {
	if c.Timeout == 0 {
		c.Timeout = 10 * time.Second
	}
	return s.Do(context.Background(), c)
}

// mustDo makes a call that must take effect.
func mustDo(t *testing.T, s *stores.Log, c *store.Call) *store.Reply {
	t.Helper()
	r := do(s, c)
	if r.Status != store.OK {
		t.Fatalf("%+v: status %d: %s", c, r.Status, r.Text)
	}
	return r
}

// appendOf is an append of one entry behind the position given, in term.
func appendOf(guard store.Position, term uint64, identity string, data []byte) *store.Call {
	e := &logpb.StoredEntry{Index: guard.Last + 1, Term: term, Data: data}
	return &store.Call{Append: &store.Append{Guard: guard, Entries: []*logpb.StoredEntry{e}, Lead: &logpb.Lead{
		Schema: store.Schema, ClusterId: testCluster, Term: term, Holder: 1, Last: e.Index,
		AppendId: []byte{byte(e.Index), byte(e.Index >> 8), byte(term)}, Identity: identity,
	}}}
}

// identityOf is the identity of the server that answers.
func identityOf(t *testing.T, s *stores.Log) string {
	t.Helper()
	return mustDo(t, s, &store.Call{Confirm: &store.Confirm{}}).Identity
}
