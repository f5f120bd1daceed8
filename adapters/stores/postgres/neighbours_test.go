//go:build setup

package postgres_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// A backend that waits for its synchronous standby outlives its client, so only a fixed number may wait.
func TestMissingStandbyHoldsFewConnections(t *testing.T) {
	const slots = 8
	server := start(t)
	s, admin := open(t, server), session(t, server.URL())
	r := write(t, s, 1)
	synchronous(t, server, "nobody")
	waiting := func(event string) int {
		return value[int](t, admin, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = $1 OR wait_event_type = $1", event)
	}
	for taken := 1; taken <= slots; taken++ {
		ctx, giveUp := context.WithCancel(t.Context())
		go s.Do(ctx, &store.Call{Timeout: time.Minute, Confirm: &store.Confirm{}})
		poll.Until(t, "one more waiting commit", func() bool { return waiting("SyncRep") == taken })
		giveUp()
	}
	timeout := 50 * time.Millisecond // it grows until the server's own error arrives in time
	poll.Until(t, "an error that names the standby", func() bool {
		timeout *= 2
		return strings.Contains(do(t, s, store.Failed, &store.Call{Timeout: timeout, Confirm: &store.Confirm{}}).Text, "synchronous standby")
	})
	poll.Until(t, "the end of all other calls", func() bool { return waiting("Lock") == 0 })
	if n := waiting("SyncRep"); n != slots {
		t.Fatalf("%d backends wait for the standby, want %d", n, slots)
	}
	synchronous(t, server, "")
	do(t, s, store.OK, next(r))
}

func TestOtherPublicationsReceiveNoMessages(t *testing.T) {
	server := start(t, "wal_level=logical")
	s, admin := open(t, server), session(t, server.URL())
	query(t, admin, "CREATE TABLE orders (id int PRIMARY KEY); CREATE PUBLICATION orders FOR TABLE orders")
	query(t, admin, "SELECT pg_create_logical_replication_slot('orders', 'pgoutput')")
	write(t, s, 3)
	query(t, admin, "INSERT INTO orders VALUES (1)")
	kinds := value[string](t, admin, `SELECT string_agg(chr(get_byte(data, 0)), '') FROM pg_logical_slot_get_binary_changes('orders', NULL, NULL,
		'proto_version', '1', 'publication_names', 'orders', 'messages', 'true')`)
	if strings.Contains(kinds, "M") || strings.Count(kinds, "I") != 1 {
		t.Errorf("the stream holds %q, want one insert (I) and no message (M)", kinds)
	}
}

func TestMissingPrivilegeIsWaitedOut(t *testing.T) {
	server, admin := withRoles(t)
	open(t, server)
	s := opened(t, postgres.Options{URL: as(t, server, "the_runtime"), ClusterID: cluster})
	r := write(t, s, 1)
	query(t, admin, "REVOKE leadership_runtime FROM the_runtime")
	if text := do(t, s, store.Failed, next(r)).Text; !strings.Contains(text, "grant the role leadership_runtime") {
		t.Errorf("the error gives no remedy: %s", text)
	}
	query(t, admin, "GRANT leadership_runtime TO the_runtime")
	do(t, s, store.OK, next(r))

	// Without a row to lock, a read would prove nothing.
	query(t, admin, "DELETE FROM leadership.commit_slot")
	do(t, s, store.Unfit, &store.Call{Confirm: &store.Confirm{}})
}
