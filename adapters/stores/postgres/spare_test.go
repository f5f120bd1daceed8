//go:build setup

package postgres_test

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/spare"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

const halfSentHead = "half sent"

// cutShort loses the last message of a request that contains halfSentHead. That message asks for the commit.
type cutShort struct{ net.Conn }

func (c cutShort) Write(request []byte) (int, error) {
	if !bytes.Contains(request, []byte(halfSentHead)) {
		return c.Conn.Write(request)
	}
	const syncBytes = 5
	n, err := c.Conn.Write(request[:len(request)-syncBytes])
	return n + syncBytes, err
}

func driverOf(t *testing.T, url, schema string, direct bool) spare.Driver {
	t.Helper()
	d, err := postgres.NewDriver(url, schema, direct, func(c net.Conn) net.Conn { return cutShort{c} })
	ok(t, err)
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// lookThroughSpare returns a new spare after its first read.
func lookThroughSpare(t *testing.T, d spare.Driver) (spare.Driver, store.Sight) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), poll.Limit)
	defer cancel()
	next := d.Spare()
	t.Cleanup(func() { _ = next.Close() })
	sight, err := next.Look(ctx, store.Range{})
	ok(t, err)
	return next, sight
}

// replaceHead uses the longest statement that a driver has.
func replaceHead(t *testing.T, d spare.Driver, at store.Sight, head string) (version uint64, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*poll.Limit)
	defer cancel()
	return d.Change(ctx, &store.Change{Server: at.Server, Version: at.Version, Head: []byte(head), Trail: &store.TrailChange{}})
}

// blockHead starts a change that is never answered, and returns a function that counts the backends with that wait event.
func blockHead(t *testing.T, admin *pgx.Conn, d spare.Driver, head, event string) (waiting func() int) {
	t.Helper()
	d, sight := lookThroughSpare(t, d)
	var call sync.WaitGroup
	t.Cleanup(call.Wait)
	call.Go(func() { _, _ = replaceHead(t, d, sight, head) })
	waiting = func() int {
		return value[int](t, admin, `SELECT count(*) FROM pg_stat_activity WHERE wait_event = $1 AND backend_xid IS NOT NULL
			AND query LIKE '%log_change%' AND query_start < now() - interval '100 ms'`, event)
	}
	poll.Until(t, "a transaction that has locked the head", func() bool { return waiting() == 1 })
	return waiting
}

func withSchemas(t *testing.T, schemas ...string) (*storeserver.Server, *pgx.Conn) {
	t.Helper()
	server := start(t)
	for _, schema := range schemas {
		ok(t, opened(t, postgres.Options{URL: server.URL(), Schema: schema, ClusterID: cluster}).Close())
	}
	return server, session(t, server.URL())
}

func TestASpareRollsBackACallThatLacksItsLastPacket(t *testing.T) {
	t.Parallel()
	server, admin := withSchemas(t, "node", "copy", "other")
	for _, schema := range []string{"node", "copy"} {
		d := driverOf(t, server.URL(), schema, schema == "copy")
		waiting := blockHead(t, admin, d, halfSentHead, "ClientRead")
		if lookThroughSpare(t, driverOf(t, server.URL(), "other", false)); waiting() != 1 {
			t.Fatalf("%s: the spare of another schema ended the transaction", schema)
		}
		next, sight := lookThroughSpare(t, d)
		poll.Until(t, "the end of the transaction", func() bool { return waiting() == 0 })
		if version, err := replaceHead(t, next, sight, "whole"); err != nil || version != sight.Version+1 {
			t.Errorf("%s: the next change got version %d after %d, and %v", schema, version, sight.Version, err)
		}
	}
}

func TestASpareLeavesACommitToWaitForItsStandby(t *testing.T) {
	t.Parallel()
	server, admin := withSchemas(t, "node")
	synchronous(t, server, "nobody")
	d := driverOf(t, server.URL(), "node", false)
	waiting := blockHead(t, admin, d, "whole", "SyncRep")
	if _, sight := lookThroughSpare(t, d); waiting() != 1 || len(sight.Head) > 0 {
		t.Errorf("%d commits wait, and the head is %q", waiting(), sight.Head)
	}
}

func TestASpareWorksForAUserWhoMayNotSeeBackends(t *testing.T) {
	t.Parallel()
	server, admin := withSchemas(t, "node")
	query(t, admin, "CREATE USER runner; GRANT USAGE ON SCHEMA node TO runner; GRANT EXECUTE ON FUNCTION node.log_look TO runner;"+
		"REVOKE SELECT ON pg_stat_activity FROM PUBLIC")
	lookThroughSpare(t, driverOf(t, server.URL()+"&user=runner", "node", false))
}
