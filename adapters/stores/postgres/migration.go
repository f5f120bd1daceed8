package postgres

import (
	"context"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/oldlayout"
	"github.com/omnirelay/leadership/internal/storage/sqlguard"
)

//go:embed migrations/*.sql
var files embed.FS

// minServer is the oldest server version that will do, as server_version_num.
const minServer = 140000

// migrations are the steps of the schema, in order. A step that was released is never changed.
var migrations = []string{"0001_log", "0002_audit", "0003_fence", guardStep, "0005_retention", "0006_commit_slots", guardColumnsStep,
	"0008_direct", requireFenceStep, "0010_renewals", guardDefaultStep}

// These steps install the guard that the store shares with package sqlfence.
const (
	guardStep        = "0004_guard"
	guardColumnsStep = "0007_guard_columns"
	requireFenceStep = "0009_require_fence"
	guardDefaultStep = "0011_guard_default"
)

// guardParameters are those of the function guard. They are part of the steps' checksums.
const guardParameters = "target regclass, scope text DEFAULT NULL, scope_column name DEFAULT NULL, " +
	"fence_column name DEFAULT NULL, require_fence boolean DEFAULT NULL"

// required is the version that the log needs. The later steps are recorded in the table compatible_migration, which
// earlier releases do not read, so that their nodes still start during a rolling upgrade and after a rollback.
const required = 3

// oldChecksum begins the checksum of the first migration of release 0.1.
const oldChecksum = "5e88ef550f79442b"

// step returns the SQL of a migration.
func step(name string) string {
	switch name {
	case guardStep:
		return file(name) + sqlguard.Source
	case guardColumnsStep:
		return sqlguard.Columns
	case requireFenceStep:
		return sqlguard.RequireFence(guardParameters) + file(name)
	case guardDefaultStep:
		return sqlguard.GuardDefault(guardParameters)
	}
	return file(name)
}

func file(name string) string {
	b, err := files.ReadFile("migrations/" + name + ".sql")
	if err != nil {
		panic(err) // not in this program
	}
	return string(b)
}

func checksum(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(step(name)))) }

var schemaName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,39}$`)

func checkSchema(name string) error {
	if !schemaName.MatchString(name) || strings.HasPrefix(name, "pg_") {
		return store.Unfitf("invalid Schema %q: want at most 40 of a-z, 0-9 and _, not starting with a digit or pg_", name)
	}
	return nil
}

// fill puts the schema's name in: as an identifier, and as a part of other names.
func fill(sql, schema string) string {
	return strings.NewReplacer("@schema@", `"`+schema+`"`, "@name@", schema, "@settings@", schema).Replace(sql)
}

// IF NOT EXISTS would ask for the right to create one even if it exists.
const schemaMade = `DO $do$ BEGIN
  IF to_regnamespace('@schema@') IS NULL THEN CREATE SCHEMA @schema@; END IF;
END $do$;
CREATE TABLE @schema@.migration (
  version     integer PRIMARY KEY,
  name        text NOT NULL,
  checksum    bytea NOT NULL,
  applied_at  timestamptz NOT NULL DEFAULT now()
);
`

// RoleSQL returns the statements that create the roles of a schema. An administrator runs them once in the log's
// database, before [SchemaSQL] or the first [Open].
func RoleSQL(schema string) (string, error) {
	if err := checkSchema(schema); err != nil {
		return "", err
	}
	return fill(file("roles"), schema), nil
}

// SchemaSQL returns the statements that migrate a schema from the given version, where 0 means that it does not exist
// yet. If leaderd may not migrate, the owner of the schema runs them as one transaction.
func SchemaSQL(schema string, version int) (string, error) {
	if err := checkSchema(schema); err != nil {
		return "", err
	}
	if version < 0 || version > len(migrations) {
		return "", fmt.Errorf("version is %d: want 0 to %d", version, len(migrations))
	}
	var b strings.Builder
	b.WriteString("SET LOCAL search_path = @schema@, pg_temp;\n")
	if version == 0 {
		b.WriteString(schemaMade)
	}
	for i, name := range migrations[version:] {
		b.WriteString(step(name) + record(version+i+1))
	}
	b.WriteString(file("grants"))
	b.WriteString(file("grants_compatible"))
	return fill(b.String(), schema), nil
}

// record returns the statement that records the step to a version.
func record(version int) string {
	table, name := "migration", migrations[version-1]
	if version > required {
		table = "compatible_migration"
	}
	return fmt.Sprintf("INSERT INTO %s (version, name, checksum) VALUES (%d, '%s', '\\x%s');\n", table, version, name, checksum(name))
}

// migrate checks server and schema, and brings the schema up to date. One at a time does: the others wait
// for the lock of the transaction, and find it done. Settings that can change are checked by every call.
func (s *server) migrate(ctx context.Context, conn *pgx.Conn) error {
	return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		release, owner, err := lockForMigration(ctx, tx, s.options.Schema)
		if err != nil {
			return err
		}
		version, err := applied(ctx, tx, s.options.Schema)
		if err != nil || version == len(migrations) {
			return err
		}
		var role string
		if owner { // all belongs to the role of owners, whoever migrates
			role = "SET LOCAL ROLE " + s.options.Schema + "_owner;\n"
		}
		if version == 0 {
			version, err = refill(ctx, tx, s.options.Schema, role)
		}
		if err != nil {
			return err
		}
		return s.upgrade(ctx, tx, role, version, release)
	})
}

// maySetRole is the privilege that SET ROLE needs. From PostgreSQL 16, a member may lack it.
const maySetRole = `CASE WHEN current_setting('server_version_num')::int < 160000 THEN 'MEMBER' ELSE 'SET' END`

// lockForMigration returns the server's version, and whether the user is a member of the role that owns the schema.
func lockForMigration(ctx context.Context, tx pgx.Tx, schema string) (release int, owner bool, _ error) {
	// Without timeouts, each attempt would leave a backend behind while another migration waits for a standby, and a
	// paused process would keep the whole database from being vacuumed.
	if _, err := tx.Exec(ctx, limits+`, set_config('idle_in_transaction_session_timeout', $1, true)`, timeouts(ctx)...); err != nil {
		return 0, false, err
	}
	var encoding string
	var standby bool
	err := tx.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, current_setting('server_encoding'), pg_is_in_recovery(),
		EXISTS (SELECT FROM pg_roles WHERE rolname = $1 AND pg_has_role(oid, `+maySetRole+`)) FROM pg_advisory_xact_lock(hashtextextended($2, 0))`,
		schema+"_owner", "leadership schema "+schema).Scan(&release, &encoding, &standby, &owner)
	switch {
	case err != nil:
	case release < minServer:
		err = store.Unfitf("the server is PostgreSQL %d.%d: want 14 or newer", release/10000, release%10000)
	case encoding != "UTF8":
		err = store.Unfitf("the database is encoded in %s: create one with ENCODING UTF8", encoding)
	case standby:
		err = errors.New("the server is a standby, not the primary: put the primary, or all servers, in the URL")
	}
	return release, owner, err
}

// upgrade runs the steps after a version. role is empty, or a statement that changes the role.
func (s *server) upgrade(ctx context.Context, tx pgx.Tx, role string, version, release int) error {
	schema, logger := s.options.Schema, s.options.Logger
	if err := s.checkNeighbours(ctx, tx, version, release); store.IsUnfit(err) && version >= required {
		logger.Warn("the schema is outdated and was not upgraded", "schema", schema, "error", err)
		return nil
	} else if err != nil {
		return err
	}
	sql, err := SchemaSQL(schema, version)
	if err != nil {
		return err
	}
	notes := tx.Conn().PgConn().CustomData()
	delete(notes, warningKey)
	_, err = tx.Conn().PgConn().Exec(ctx, "SAVEPOINT migration;\n"+role+sql).ReadAll() // several statements need the simple protocol
	switch e := refusal(err); {
	case err == nil && version == 0:
		err = s.noteTenant(ctx, tx)
	case err == nil && notes[warningKey] != nil:
		logger.Warn("the schema was migrated with a warning; call guard again on each guarded partitioned table", "schema", schema, "error", notes[warningKey])
	case e.Code == codeForbidden && version >= required:
		logger.Warn(fmt.Sprintf("the schema is outdated and this role may not upgrade it; "+
			"run the output of `leaderd postgres schema --schema %s --from %d` as a member of %[1]s_owner", schema, version), "schema", schema)
		_, err = tx.Exec(ctx, "ROLLBACK TO SAVEPOINT migration")
	case e.Code == codeForbidden:
		return mayNotMigrate{store.Unfitf("schema %s is at version %d of %d, and this process may not migrate (%s): run the output of `leaderd postgres roles` as an administrator; "+
			"then start leaderd once as a member of %[1]s_owner, or run the output of `leaderd postgres schema` as that role", schema, version, len(migrations), e.Message), e.Message}
	case strings.HasPrefix(e.Code, "42"):
		return store.Unfitf("cannot migrate schema %s from version %d: %s: it holds something else; use a separate schema", schema, version, e.Message)
	}
	return err
}

// mayNotMigrate is the refusal of a migration for lack of a privilege.
type mayNotMigrate struct {
	error
	reason string // the server's
}

func (e mayNotMigrate) Unwrap() error { return e.error }

// querier is a connection or a transaction.
type querier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// applied returns the version of the schema, or 0 if there is none. Its steps must be those of this program.
func applied(ctx context.Context, tx querier, schema string) (int, error) {
	sums, err := recorded(ctx, tx, schema, "migration", 0)
	if err != nil {
		return 0, err
	}
	if len(sums) > 0 && strings.HasPrefix(sums[0], oldChecksum) {
		return 0, oldlayout.Refusal("schema", schema)
	}
	if len(sums) > required {
		return 0, store.Unfitf("schema %s is at version %d, newer than %d: use a newer leaderd", schema, len(sums), required)
	}
	compatible, err := recorded(ctx, tx, schema, "compatible_migration", required)
	if err != nil {
		return 0, err
	}
	sums = append(sums, compatible...)
	version := min(len(sums), len(migrations)) // further compatible steps are those of a later release
	if !slices.EqualFunc(migrations[:version], sums[:version], func(name, sum string) bool { return checksum(name) == sum }) {
		return 0, store.Unfitf("schema %s: version %d was made by another program: its migrations differ; use a separate schema", schema, version)
	}
	return version, nil
}

// recorded returns the checksums in a table of migrations, whose versions must continue from after without a gap. A
// table that does not exist has none.
func recorded(ctx context.Context, tx querier, schema, table string, after int) (sums []string, err error) {
	// to_regclass would answer from a cache that predates the migration for which this transaction has waited.
	const find = "SELECT EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = $1 AND tablename = $2)"
	var exists bool
	if err := tx.QueryRow(ctx, find, schema, table).Scan(&exists); err != nil || !exists {
		return nil, err
	}
	table = fill("@schema@."+table, schema)
	var last int
	err = tx.QueryRow(ctx, "SELECT coalesce(max(version), $1), array_agg(encode(checksum, 'hex') ORDER BY version) FROM "+table, after).Scan(&last, &sums)
	if refusal(err).Code == "42703" { // no such column
		return nil, store.Unfitf("the table %s belongs to another program: use a separate schema", table)
	}
	if err == nil && last != after+len(sums) {
		return nil, store.Unfitf("schema %s is at version %d, but has no record of some earlier migrations: use a newer leaderd, or a separate schema", schema, last)
	}
	return sums, err
}
