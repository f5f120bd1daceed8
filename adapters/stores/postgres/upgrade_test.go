//go:build setup

package postgres_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
)

// A schema at version 3 is upgraded while nodes of that release keep starting on it. Nodes that may not migrate start
// before and after.
func TestUpgradeOfTheGuard(t *testing.T) {
	server, admin := withRoles(t)
	all, err := postgres.SchemaSQL(postgres.DefaultSchema, 0)
	ok(t, err)
	released, _, found := strings.Cut(all, "-- Upgrades the guard of 0003_fence")
	if !found {
		t.Fatal("the fourth migration was not found")
	}
	query(t, admin, "SET LOCAL ROLE leadership_owner;"+released+"GRANT SELECT ON migration TO leadership_runtime; SELECT admit('s', 7)")
	// A node of that release refuses to start unless this query returns what it wrote.
	const history = "SELECT coalesce(max(version), 0) || ' ' || array_agg(encode(checksum, 'hex') ORDER BY version)::text FROM leadership.migration"
	before := value[string](t, admin, history)
	startNode := func() string {
		var log bytes.Buffer
		s := opened(t, postgres.Options{URL: as(t, server, "the_runtime"), ClusterID: cluster, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		write(t, s, 1)
		ok(t, s.Close())
		return log.String()
	}
	if log := startNode(); !strings.Contains(log, "leaderd postgres schema --schema leadership --from 3") {
		t.Errorf("the log does not say how to upgrade the guard: %s", log)
	}

	// The role that runs the upgrade by hand is not the one that owns the functions.
	upgrade, err := postgres.SchemaSQL(postgres.DefaultSchema, 3)
	ok(t, err)
	query(t, session(t, as(t, server, "the_owner")), upgrade)
	if after := value[string](t, admin, history); after != before {
		t.Errorf("earlier nodes would refuse the schema: %s, was %s", after, before)
	}
	if log := startNode(); strings.Contains(log, "outdated") {
		t.Errorf("after the upgrade: %s", log)
	}
	app := session(t, as(t, server, "the_app"))
	rejected(t, app, postgres.CodeStale, "at least 7", "SELECT leadership.admit('s', 6)")
	query(t, app, "SELECT leadership.admit('s', 7), leadership.admit('s', 8)")

	query(t, admin, "INSERT INTO leadership.compatible_migration SELECT max(version) + 1, 'of a later release', '' FROM leadership.compatible_migration")
	startNode()
	query(t, admin, "UPDATE leadership.compatible_migration SET checksum = '' WHERE version = 4")
	refusedOpen(t, postgres.Options{URL: server.URL(), ClusterID: cluster}, "its migrations differ")
}

// Version 8 is that of release 0.4.
func TestUpgradeToRequireFence(t *testing.T) {
	t.Parallel()
	server, admin := withRoles(t)
	all, err := postgres.SchemaSQL(postgres.DefaultSchema, 0)
	ok(t, err)
	released, _, _ := strings.Cut(all, "-- Replaces admit(), fenced() and guard()")
	_, grants, _ := strings.Cut(all, "-- What each role may do")
	grants, _, _ = strings.Cut("--"+grants, "-- Runs with grants.sql")
	query(t, admin, "SET LOCAL ROLE leadership_owner;"+released+grants+`
		GRANT SELECT ON compatible_migration TO leadership_runtime; GRANT EXECUTE ON FUNCTION log_trim_audit TO leadership_runtime;
		GRANT USAGE ON SCHEMA leadership TO stranger; GRANT EXECUTE ON FUNCTION admit, fenced, guard TO stranger`)
	startCopy := func(user string) string {
		var log bytes.Buffer
		s, err := postgres.OpenDirect(t.Context(), stores.DirectOptions{URL: as(t, server, user), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		ok(t, err)
		ok(t, s.Close())
		return log.String()
	}

	// A copy that may not migrate does not wait for the lock of migrations.
	query(t, admin, "BEGIN; SELECT pg_advisory_xact_lock(hashtextextended('leadership schema leadership', 0))")
	if log := startCopy("the_runtime"); !strings.Contains(log, "omnirelay store sql --schema leadership --from 8") {
		t.Errorf("the log does not say how to upgrade the guard: %s", log)
	}
	query(t, admin, "COMMIT")
	if log := startCopy("the_owner") + startCopy("the_runtime"); log != "" {
		t.Errorf("after the upgrade: %s", log)
	}

	query(t, admin, grants) // earlier releases print these statements too
	query(t, admin, "CREATE SCHEMA app AUTHORIZATION stranger")
	app := session(t, as(t, server, "stranger")) // a role of the user's own keeps what it was granted
	query(t, app, "CREATE TABLE app.t (id int); SELECT leadership.guard('app.t', scope => 's', require_fence => true)")
	query(t, app, "SELECT leadership.admit('s', 7); INSERT INTO app.t VALUES (1)")
	rejected(t, app, postgres.CodeNoFence, "without a fence", "INSERT INTO app.t VALUES (2)")
}
