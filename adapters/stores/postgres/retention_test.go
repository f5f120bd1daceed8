//go:build setup

package postgres_test

import (
	"testing"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// The runtime role trims the table audit together with the log, and the table leaders keeps its rows.
func TestRetentionTrimsTheAuditTable(t *testing.T) {
	server, admin := withRoles(t)
	ok(t, opened(t, postgres.Options{URL: as(t, server, "the_owner"), ClusterID: cluster}).Close())
	s := opened(t, postgres.Options{URL: as(t, server, "the_runtime"), ClusterID: cluster})
	write(t, s, 4)
	publish(t, s, admin, elected(1, "s", "m", 5), elected(2, "v", "n", 6))
	publish(t, s, admin, vacated(3, "v", "n", 6, core.EventExpired))
	publish(t, s, admin, elected(4, "v", "m", 7))
	const rows = "SELECT string_agg(seq::text, ' ' ORDER BY seq) FROM leadership.audit"

	do(t, s, store.OK, &store.Call{TrimTrail: &store.TrimTrail{Term: 1, To: 2}})
	poll.Until(t, "the old rows deleted", func() bool { return value[string](t, admin, rows) == "3 4" })
	if leader := value[string](t, admin, "SELECT leader_id FROM leadership.leaders WHERE scope = 's'"); leader != "m" {
		t.Errorf("the leader of s is %q, want m", leader)
	}

	query(t, session(t, as(t, server, "the_runtime")), "SELECT leadership.log_trim_audit(99)")
	if got := value[string](t, admin, rows); got != "3 4" {
		t.Errorf("rows %s; those that the log still holds must stay", got)
	}
}
