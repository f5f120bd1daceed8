//go:build setup

package postgres_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// visit opens and closes a copy's log. It returns the error, followed by what was logged.
func visit(t *testing.T, url string) string {
	t.Helper()
	var log bytes.Buffer
	s, err := postgres.OpenDirect(t.Context(), stores.DirectOptions{URL: url, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		return fmt.Sprint("refused: ", err, log.String())
	}
	ok(t, s.Close())
	return log.String()
}

// wantVisit checks the result of visit. An empty want means a success without a message.
func wantVisit(t *testing.T, url, want string) {
	t.Helper()
	if got := visit(t, url); !regexp.MustCompile(want).MatchString(got) || want == "" && got != "" {
		t.Errorf("%s: got %q, want %q", url, got, want)
	}
}

// released returns the migrations before the one that begins with a text.
func released(t *testing.T, schema, next string) string {
	t.Helper()
	all, err := postgres.SchemaSQL(schema, 0)
	ok(t, err)
	sql, _, found := strings.Cut(all, next)
	if !found {
		t.Fatalf("no migration begins with %q", next)
	}
	return sql
}

const afterVersion3, afterVersion8 = "-- Upgrades the guard of 0003_fence", "-- Replaces admit(), fenced() and guard()"

// The cases share a server, and each has a database of its own.
func TestGuestInADatabase(t *testing.T) {
	t.Parallel()
	server := start(t, "fsync=off")
	for name, test := range map[string]func(*testing.T, *storeserver.Server, string){
		"publications": publications, "shared_schema": sharedSchema, "tenants": tenants, "second_user": secondUser, "dump": schemaOnlyDump,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			query(t, session(t, server.URL()), "CREATE DATABASE "+name+" TEMPLATE template0")
			test(t, server, server.URL()+"&dbname="+name)
		})
	}
}

func publications(t *testing.T, _ *storeserver.Server, url string) {
	admin := session(t, url)
	query(t, admin, released(t, "old", afterVersion3))
	query(t, admin, "CREATE SCHEMA shop; CREATE PUBLICATION of_shop FOR TABLES IN SCHEMA shop")
	wantVisit(t, url+"&leadership_schema=shop", `^refused: the publication "of_shop"`)
	wantVisit(t, url+"&leadership_schema=other", "")

	query(t, admin, "CREATE PUBLICATION everything FOR ALL TABLES")
	const count = "SELECT count(*) FROM pg_publication_tables"
	before := value[int](t, admin, count)
	wantVisit(t, url, `^refused: the publication "everything".*omnirelay store sql --schema leadership`)
	refusedOpen(t, postgres.Options{URL: url, ClusterID: cluster}, "leaderd postgres schema --schema leadership")
	if got := visit(t, url+"&leadership_schema=old"); !strings.Contains(got, "was not upgraded") {
		t.Errorf("an upgrade that adds tables: %s", got)
	}
	if after := value[int](t, admin, count); after != before || value[bool](t, admin, "SELECT to_regnamespace('leadership') IS NOT NULL") {
		t.Errorf("something was created: %d published tables, %d before", after, before)
	}

	query(t, admin, released(t, "leadership", afterVersion8)) // by hand, or by release 0.4
	runJob(t, openCopy(t, url), "key", true)
	if after := value[int](t, admin, count); after != before+9 {
		t.Errorf("the upgrade from 0.4 has added a table: %d, %d before", after, before)
	}
}

func sharedSchema(t *testing.T, _ *storeserver.Server, url string) {
	admin := session(t, url)
	query(t, admin, released(t, "upgraded", afterVersion8))
	query(t, admin, "CREATE SCHEMA shop; CREATE USER web")
	web := session(t, url+"&user=web")
	for _, schema := range []string{"shop", "upgraded"} {
		query(t, admin, fmt.Sprintf(`CREATE FUNCTION %s.publish(int) RETURNS int LANGUAGE sql AS 'SELECT 5'; CREATE TABLE %[1]s.prices ();
			GRANT USAGE ON SCHEMA %[1]s TO PUBLIC; ALTER DEFAULT PRIVILEGES IN SCHEMA %[1]s GRANT ALL ON TABLES TO PUBLIC;
			GRANT SELECT ON %[1]s.prices TO PUBLIC`, schema))
		wantVisit(t, url+"&leadership_schema="+schema, "")
		query(t, web, fmt.Sprintf("SELECT %s.publish(1), (SELECT 1 FROM %[1]s.prices)", schema))
		usable := value[string](t, web, `SELECT string_agg(name, ' ' ORDER BY name) FROM (
			SELECT proname FROM pg_proc WHERE pronamespace = $1::text::regnamespace AND has_function_privilege(oid, 'EXECUTE') UNION ALL
			SELECT relname FROM pg_class WHERE relnamespace = $1::text::regnamespace AND relkind IN ('r', 'v') AND has_table_privilege(oid, 'SELECT')) o (name)`, schema)
		if usable != "prices publish" {
			t.Errorf("in %s, everybody may use: %s", schema, usable)
		}
	}
	query(t, admin, "CREATE SCHEMA open; GRANT CREATE ON SCHEMA open TO PUBLIC; CREATE SCHEMA taken; CREATE TABLE taken.migration (id int)")
	wantVisit(t, url+"&leadership_schema=open", "^refused: .*REVOKE CREATE ON SCHEMA open FROM PUBLIC")
	wantVisit(t, url+"&leadership_schema=taken", "^refused: .*belongs to another program")
}

func tenants(t *testing.T, _ *storeserver.Server, url string) {
	wantVisit(t, url+"&schema=a", "")
	for _, same := range []string{"&search_path=a,public", "&search_path=a,extensions", "&schema=b&leadership_schema=leadership"} {
		wantVisit(t, url+same, "")
	}
	for _, other := range []string{"", "&schema=b", "&schema=public", "&search_path=b", "&search_path=b,a", "&options=-c%20search_path%3Db"} {
		wantVisit(t, url+other, `^refused: .*was created for "a".*leadership_schema=NAME`)
	}
	pool, err := pgxpool.New(t.Context(), url+"&search_path=b")
	ok(t, err)
	defer pool.Close()
	if _, err := pgdirect.OpenPool(t.Context(), pool, "", quietCopy); !store.IsUnfit(err) {
		t.Errorf("the application's pool: %v", err)
	}

	tool, err := postgres.OpenDirect(t.Context(), stores.DirectOptions{URL: url, Existing: true})
	ok(t, err)
	ok(t, tool.Close())

	admin := session(t, url)
	query(t, admin, "DROP SCHEMA leadership CASCADE")
	wantVisit(t, url+"&search_path=shared,a", "")
	if got := value[string](t, admin, "SELECT obj_description('leadership.head'::regclass)"); got != "created for the application schema shared,a" {
		t.Errorf("release 0.5 notes the tenant differently from %q", got)
	}
	wantVisit(t, url+"&search_path=shared", "")
	wantVisit(t, url+"&search_path=shared,extensions,a", "")
	wantVisit(t, url+"&search_path=shared,b", "^refused: ")

	query(t, admin, "DROP SCHEMA leadership CASCADE")
	wantVisit(t, url, "")
	wantVisit(t, url+"&schema=public", "")
	wantVisit(t, url+"&search_path=public,extensions", "^time=.*WARN.*shares the registry of public")
	for _, other := range []string{"&search_path=b,public", "&schema=public&search_path=b", "&schema=b", "&search_path=b"} {
		wantVisit(t, url+other, `^refused: .*was created for "public".*leadership_schema=NAME`)
	}

	// A registry that a migration tool has made notes no tenant.
	query(t, admin, "DROP SCHEMA leadership CASCADE;"+released(t, "leadership", afterVersion8))
	wantVisit(t, url+"&search_path=b", "^refused: .*leadership_schema=NAME")
	wantVisit(t, url+"&schema=b", "^refused: .*leadership_schema=NAME")
	wantVisit(t, url+"&schema=public", "")
	runsOnce(t, "key", openCopy(t, url), openCopy(t, url+"&search_path=b&leadership_schema=leadership"))
	runJob(t, openCopy(t, url+"&search_path=b&leadership_schema=of_b"), "key", true)
}

func secondUser(t *testing.T, _ *storeserver.Server, url string) {
	admin := session(t, url)
	query(t, admin, `CREATE USER one; CREATE USER "Two"; GRANT CREATE ON DATABASE second_user TO one, "Two"`)
	first := openCopy(t, url+"&user=one")
	_, advice, _ := strings.Cut(visit(t, url+"&user=Two"), "as the schema's owner: ")
	query(t, session(t, url+"&user=one"), strings.Trim(advice, "`"))
	runsOnce(t, "key", openCopy(t, url+"&user=Two"), first)

	query(t, admin, "REVOKE CONNECT ON DATABASE second_user FROM PUBLIC")
	wantVisit(t, url+"&user=Two", "^refused: .*CONNECT on the database")
}

func schemaOnlyDump(t *testing.T, _ *storeserver.Server, url string) {
	admin := session(t, url)
	runJob(t, openCopy(t, url+"&leadership_schema=current"), "key", true)
	query(t, admin, released(t, "v3", afterVersion3))
	query(t, admin, released(t, "v8", afterVersion8))
	query(t, admin, "CREATE TABLE orders (id int); SELECT current.guard('orders', scope => 's', require_fence => true)")
	query(t, admin, "CREATE DATABASE restored TEMPLATE template0")
	restored := url + "&dbname=restored"
	restore := func(section string) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `pg_dump --no-privileges --section="$0" "$1" | psql -Xq -v ON_ERROR_STOP=1 "$2"`, section, url, restored)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	restore("pre-data")
	wantVisit(t, restored+"&leadership_schema=current", "^refused: .*wait until the database has been restored") // the rows may follow
	restore("post-data")
	if _, err := postgres.OpenDirect(t.Context(), stores.DirectOptions{URL: restored + "&leadership_schema=v8", Existing: true}); err == nil {
		t.Error("a tool has created a registry")
	}
	app := session(t, restored)
	for _, schema := range []string{"current", "v3", "v8"} {
		in := restored + "&leadership_schema=" + schema
		runsOnce(t, "key", openCopy(t, in), openCopy(t, in))
		if value[bool](t, app, "SELECT has_function_privilege('public', $1, 'EXECUTE')", schema+".fence_required()") {
			t.Errorf("%s: the privileges were not restricted", schema)
		}
	}
	rejected(t, app, postgres.CodeNoFence, "without a fence", "INSERT INTO orders VALUES (1)")
}

func TestPastedURLs(t *testing.T) {
	t.Parallel()
	sockets, err := os.MkdirTemp("", "pg") // short: it becomes the name of a socket
	ok(t, err)
	t.Cleanup(func() { os.RemoveAll(sockets) })
	ok(t, os.Chmod(sockets, 0o777))
	server := start(t, "unix_socket_directories="+sockets+",@"+sockets)
	fill := strings.NewReplacer("URL", server.URL(), "ADDRESS", server.Address(), "PORT", fmt.Sprint(portOf(t, server)), "DIR", sockets,
		"ENCODED", strings.ReplaceAll(sockets, "/", "%2F")).Replace
	for _, url := range []string{
		"host=127.0.0.1 port=PORT user = 'postgres'",
		"hostaddr=127.0.0.1 port=PORT user=postgres",
		"host=unknown.invalid hostaddr=127.0.0.1 port=PORT user=postgres",
		"host=DIR/missing,DIR port=PORT user=postgres target_session_attrs=prefer-standby",
		"host=@DIR port=PORT user=postgres",
		"postgresql://postgres:a#b?c@ENCODED:PORT",
		"postgresql://?host=DIR&port=PORT&user=postgres&application_name=me@host",
		"URL&keepalives=1&keepalives_idle=30&keepalives_interval=5&keepalives_count=3&tcp_user_timeout=9000&connect_timeout=-1",
		"URL&gssencmode=disable&gsslib=gssapi&krbsrvname=postgres&fallback_application_name=app&client_encoding=auto&replication=false",
		"URL&sslcompression=0&sslcrl=none&sslcrldir=none&sslsni=0&ssl_min_protocol_version=TLSv1.2&requirepeer=postgres&channel_binding=prefer",
	} {
		if out, err := exec.CommandContext(t.Context(), "psql", "-Xc", "", fill(url)).CombinedOutput(); err != nil {
			t.Errorf("psql refuses %s: %s", url, out)
		}
		wantVisit(t, fill(url), "")
	}
	for _, url := range []string{
		"URL&load_balance_hosts=random&gssdelegation=0&oauth_scope=x",
		"URL&schema=public&pgbouncer=true&connection_limit=1&pool_timeout=20&socket_timeout=5&statement_cache_size=0&sslaccept=accept_invalid_certs",
		"URL&pool=5&encoding=unicode&timeout=5000&reaping_frequency=10&prepared_statements=false&variables[statement_timeout]=1",
		"URL&pool_max_conns=9&description_cache_capacity=0",
		"postgresql+asyncpg://postgres@ADDRESS/postgres?ssl=disable&prepared_statement_cache_size=0",
		"postgresql+psycopg://postgres@/postgres?host=127.0.0.1:1&host=ADDRESS",
		"postgresql+pg8000://postgres@/postgres?unix_sock=DIR/.s.PGSQL.PORT",
		"postgis://postgres@ADDRESS/postgres",
	} {
		wantVisit(t, fill(url), "")
	}
	wantVisit(t, fill("URL&tenant=a"), `^refused: unrecognized configuration parameter "tenant"`)
	write(t, opened(t, postgres.Options{URL: fill("URL&keepalives=1&pool=5"), Schema: "nodes", ClusterID: cluster}), 1)
}
