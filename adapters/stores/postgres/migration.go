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
)

//go:embed migrations/*.sql
var files embed.FS

// minServer is the oldest server version that will do, as server_version_num.
const minServer = 140000

// migrations are the steps of the schema, in order. A step that was released is never changed.
var migrations = []string{"0001_log", "0002_audit", "0003_fence"}

func file(name string) string {
	b, err := files.ReadFile("migrations/" + name + ".sql")
	if err != nil {
		panic(err) // not in this program
	}
	return string(b)
}

func checksum(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(file(name)))) }

var schemaName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,39}$`)

func checkSchema(name string) error {
	if !schemaName.MatchString(name) || strings.HasPrefix(name, "pg_") {
		return store.Unfitf("Schema is %q: want at most 40 of a-z, 0-9 and _, no digit first, and not pg_ first", name)
	}
	return nil
}

// fill puts the schema's name in: as an identifier, and as a part of other names.
func fill(sql, schema string) string {
	return strings.NewReplacer("@schema@", `"`+schema+`"`, "@name@", schema).Replace(sql)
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

// RoleSQL returns the statements that make the roles of a schema: for an
// administrator of the server, to be run once in the database of the log, before
// SchemaSQL or the first Open.
func RoleSQL(schema string) (string, error) {
	if err := checkSchema(schema); err != nil {
		return "", err
	}
	return fill(file("roles"), schema), nil
}

// SchemaSQL returns the statements that bring a schema from version 0 (none) up to
// date: for its owner, to be run as one transaction where leaderd may not migrate.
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
		b.WriteString(file(name))
		fmt.Fprintf(&b, "INSERT INTO migration (version, name, checksum) VALUES (%d, '%s', '\\x%s');\n", version+i+1, name, checksum(name))
	}
	b.WriteString(file("grants"))
	return fill(b.String(), schema), nil
}

// migrate checks server and schema, and brings the schema up to date. One at a time does: the others wait
// for the lock of the transaction, and find it done. Settings that can change are checked by every call.
func migrate(ctx context.Context, tx pgx.Tx, schema string) error {
	var release int
	var encoding string
	var standby, owner bool
	err := tx.QueryRow(ctx, `SELECT current_setting('server_version_num')::int, current_setting('server_encoding'), pg_is_in_recovery(),
		EXISTS (SELECT FROM pg_roles WHERE rolname = $1 AND pg_has_role(oid, 'MEMBER')) FROM pg_advisory_xact_lock(hashtextextended($2, 0))`,
		schema+"_owner", "leadership schema "+schema).Scan(&release, &encoding, &standby, &owner)
	switch {
	case err != nil:
		return err
	case release < minServer:
		return store.Unfitf("the server is PostgreSQL %d.%d: want 14 or newer", release/10000, release%10000)
	case encoding != "UTF8":
		return store.Unfitf("the database is encoded in %s: create one with ENCODING UTF8", encoding)
	case standby:
		return errors.New("the server is a standby, not the primary: name the primary, or all servers, in URL")
	}
	version, err := applied(ctx, tx, schema)
	if err != nil || version == len(migrations) {
		return err
	}
	sql, err := SchemaSQL(schema, version)
	if err != nil {
		return err
	}
	if owner { // all belongs to the role of owners, whoever migrates
		sql = fmt.Sprintf("SET LOCAL ROLE %s_owner;\n%s", schema, sql)
	}
	_, err = tx.Conn().PgConn().Exec(ctx, sql).ReadAll() // several statements need the simple protocol
	switch e := refusal(err); {
	case e.Code == codeForbidden:
		return store.Unfitf("schema %s is at version %d of %d, and this process may not migrate (%s): run what leaderd postgres roles prints as an administrator; "+
			"then start leaderd once as a member of %[1]s_owner, or run there what leaderd postgres schema prints", schema, version, len(migrations), e.Message)
	case strings.HasPrefix(e.Code, "42"):
		return store.Unfitf("cannot migrate schema %s from version %d: %s: it holds something else; use a schema of its own", schema, version, e.Message)
	}
	return err
}

// applied is the version of the schema, 0 when there is none. It must be a part of our own history.
func applied(ctx context.Context, tx pgx.Tx, schema string) (version int, err error) {
	var exists bool
	if err := tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", fill("@schema@.migration", schema)).Scan(&exists); err != nil || !exists {
		return 0, err
	}
	var sums []string
	err = tx.QueryRow(ctx, fill("SELECT coalesce(max(version), 0), array_agg(encode(checksum, 'hex') ORDER BY version) FROM @schema@.migration", schema)).Scan(&version, &sums)
	switch {
	case version > len(migrations):
		return 0, store.Unfitf("schema %s is at version %d, newer than %d: use a newer leaderd", schema, version, len(migrations))
	case version < 0 || !slices.EqualFunc(migrations[:version], sums, func(name, sum string) bool { return checksum(name) == sum }):
		return 0, store.Unfitf("schema %s: its version %d is not the one of this program: it was made by another; use a schema of its own", schema, version)
	}
	return version, err
}
