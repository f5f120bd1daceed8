package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

// notForServer lists the parameters that pgx would send to the server, which would refuse them. All others are sent, so
// that an unknown parameter, which may separate tenants, is never dropped.
var (
	notForServer = slices.Concat([]string{schemaParameter, storeurl.ClocksParameter}, tenantParameters, strings.Fields(
		// libpq
		`authtype client_encoding fallback_application_name gssdelegation gssencmode gsslib hostaddr load_balance_hosts replication
		requirepeer requiressl ssl_max_protocol_version ssl_min_protocol_version sslcompression sslcrl sslcrldir sslkeylogfile
		tcp_user_timeout tty `+
			// Prisma, node-postgres and Supabase
			`connection_limit max_connection_lifetime max_idle_connection_lifetime pgbouncer single_use_connections socket_timeout
		sslaccept sslidentity statement_cache_size supa uselibpqcompat workaround `+
			// the drivers of SQLAlchemy
			`async_fallback command_timeout plugin prepare_threshold prepared_statement_cache_size timeout unix_sock `+
			// Rails
			`adapter advisory_locks checkout_timeout collation connection_retries ctype database_tasks encoding idle_timeout
		insert_returning max_age max_connections migrations_paths min_connections min_messages prepared_statements query_cache
		reaping_frequency reconnect retry_deadline schema_cache_path schema_dump statement_limit template verify_timeout`))
	notForServerPrefixes = []string{"keepalive", "oauth_", "scram_", "pool", "variables["}
)

func isNotForServer(name, _ string) bool {
	return isSearchPath(name) || slices.Contains(notForServer, name) ||
		slices.ContainsFunc(notForServerPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}

// target is what a URL says.
type target struct {
	hosts   []*pgx.ConnConfig // one for each host, in order
	tenant  tenant
	ignored error // reports a parameter of direct mode that would have no effect
}

// CheckURL reports why [Open] would refuse a URL or a file that it names. It does not connect.
func CheckURL(url string) error {
	_, err := parseURL(url)
	return err
}

// parseURL reads a URL or keyword string, the files that it names, and libpq's environment variables.
func parseURL(text string) (*target, error) {
	parse := func(...string) (*pgx.ConnConfig, error) { return pgx.ParseConfig(storeurl.ForPgx(text)) } // nodes also take what storeurl refuses
	var settings map[string]string
	if u, err := storeurl.Parse(text); err == nil && u.Scheme == "postgres" {
		settings = u.Settings()
		anyTLS := u.AnyTLS || settings["sslmode"] == ""
		chooseMode(settings, u.AnyTLS)
		translate(settings)
		if anyTLS && settings["sslmode"] == "require" && verifiesByDefault(settings) {
			delete(settings, "sslmode")
		}
		parse = func(hostAndPort ...string) (*pgx.ConnConfig, error) {
			s := maps.Clone(settings)
			for i, value := range hostAndPort {
				s[[]string{"host", "port"}[i]] = value
			}
			return pgx.ParseConfig(storeurl.Keywords(s))
		}
	}
	c, err := parse()
	if err == nil && c.RuntimeParams["hostaddr"] != "" && isSocket(c.Host) { // from a service file; pgx has set up no TLS
		c, err = parse(c.RuntimeParams["hostaddr"])
	}
	if err != nil || slices.ContainsFunc(waysOf(c), func(way *pgconn.FallbackConfig) bool { return way.TLSConfig != nil }) {
		err = cmp.Or(checkTLSFiles(settings), err)
	}
	if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		invalid.ConnString = storeurl.Redact(text) // pgx does not hide every way to give a password
	}
	if err != nil {
		return nil, err
	}
	t := &target{hosts: byHost(c), tenant: tenantOf(c.RuntimeParams), ignored: checkService(settings, c.RuntimeParams)}
	for i, host := range t.hosts {
		if i > 0 { // pgx searches the password file only for the first host
			if own, err := parse(host.Host, strconv.Itoa(int(host.Port))); err == nil {
				host.Password = cmp.Or(own.Password, host.Password)
			}
		}
		if err := cmp.Or(secure(host), configure(host, i, len(t.hosts))); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// checkService refuses our parameters in a service file. Obeying them would move the users of earlier releases, which
// ignored them, to an empty registry.
func checkService(inURL, all map[string]string) error {
	if schema := all[schemaParameter]; schema != inURL[schemaParameter] && schema != DefaultSchema {
		return fmt.Errorf("%s has no effect in a service file; set %s to %.40q for a separate registry, or to %q for the one "+
			"that earlier releases used with this file", schemaParameter, storeurl.RegistryVariable, schema, DefaultSchema)
	}
	if all[storeurl.ClocksParameter] != inURL[storeurl.ClocksParameter] {
		return fmt.Errorf("%s has no effect in a service file; move it to the URL", storeurl.ClocksParameter)
	}
	return nil
}

// translate rewrites what libpq and the frameworks spell differently from pgx.
func translate(s map[string]string) {
	delete(s, "description_cache_capacity") // the calls need that cache
	if s["hostaddr"] != "" && s["host"]+s["service"]+os.Getenv("PGHOST")+os.Getenv("PGSERVICE") == "" {
		s["host"] = s["hostaddr"]
	}
	if directory, port, ok := strings.Cut(s["unix_sock"], "/.s.PGSQL."); ok {
		s["host"], s["port"] = directory, port
	}
	if strings.HasPrefix(s["connect_timeout"], "-") {
		delete(s, "connect_timeout")
	}
	if s["sslcert"] == "" || s["sslkey"]+s["service"]+os.Getenv("PGSSLKEY")+os.Getenv("PGSERVICE") != "" {
		return
	}
	home, _ := os.UserHomeDir()
	key := filepath.Join(home, ".postgresql", "postgresql.key")
	if _, err := os.Stat(key); err == nil {
		s["sslkey"] = key
		return
	}
	if s["sslaccept"] != "accept_invalid_certs" { // a certificate without a key is the server's CA, as in Prisma
		s["sslrootcert"] = cmp.Or(s["sslrootcert"], s["sslcert"])
	}
	delete(s, "sslcert")
}

// configure completes the settings of host number i of n. Statements are never prepared by name: behind a pooler the
// next transaction may be on another server connection.
func configure(c *pgx.ConnConfig, i, n int) error {
	parameters := c.RuntimeParams
	c.LookupFunc = lookupHost
	if list := parameters["hostaddr"]; list != "" {
		addresses := strings.Split(list, ",")
		if len(addresses) != n || addresses[i] != "" && isSocket(c.Host) {
			return fmt.Errorf("hostaddr %q must have one address for each host name", list)
		}
		if addresses[i] != "" {
			c.LookupFunc = fixedAddress(addresses[i])
		}
	}
	parameters["application_name"] = cmp.Or(parameters["application_name"], parameters["fallback_application_name"], "leaderd")
	maps.DeleteFunc(parameters, isNotForServer)
	parameters["client_encoding"] = "UTF8"
	c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	c.ConnectTimeout = min(cmp.Or(c.ConnectTimeout, connectTimeout), connectTimeout)
	if n > 1 || c.ValidateConnect != nil { // whatever the application prefers
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	c.OnNotice, c.DialFunc = noteWarning, dialer(c.DialFunc)
	return nil
}

func isSocket(host string) bool {
	network, _ := pgconn.NetworkAddress(host, 0)
	return network == "unix"
}
