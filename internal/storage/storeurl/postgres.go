package storeurl

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	keyword      = regexp.MustCompile(`(?s)^\s*([\w.]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.)*))\s*`)
	escaped      = regexp.MustCompile(`(?s)\\(.)`)
	hostWithPort = regexp.MustCompile(`^(\[[^\]]*\]|[^:/]*):(\d*)$`)

	// The parameter ssl is sslmode in JDBC, node-postgres and asyncpg. JDBC also takes it without a value.
	sslModes = map[string]string{"true": "verify-full", "1": "verify-full", "": "verify-full", "false": "disable", "0": "disable"}
	sslTrue  = regexp.MustCompile(`([?&])ssl(?:=(?i:true|1|))?(&|$)`)

	errTLSOff = errors.New("ssl=false contradicts the sslmode in the store URL, and would turn TLS off; remove one of them")
)

// parseKeywords reads a string such as "host=db dbname=app", as libpq does.
func parseKeywords(text string) (*URL, error) {
	u := &URL{Scheme: "postgres", Query: url.Values{}}
	for text != "" {
		m := keyword.FindStringSubmatch(text)
		if m == nil || strings.HasPrefix(m[3], "'") {
			return nil, errors.New("invalid connection string: use the form host=HOST dbname=DATABASE, and put a value with spaces in single quotes")
		}
		if err := u.set(m[1], escaped.ReplaceAllString(m[2]+m[3], "$1")); err != nil {
			return nil, err
		}
		text = text[len(m[0]):]
	}
	return u, nil
}

// takePostgresQuery reads parameters as libpq does: a plus sign is no space, and the last value counts. SQLAlchemy
// instead repeats host to name several servers.
func (u *URL) takePostgresQuery(query string, sqlalchemy bool) error {
	u.Scheme, u.Query = "postgres", url.Values{}
	var servers []string
	for parameter := range strings.SplitSeq(query, "&") {
		rawName, rawValue, _ := strings.Cut(parameter, "=")
		name, nameErr := url.PathUnescape(strings.TrimSpace(rawName))
		if name == "options" && strings.HasPrefix(rawValue, "-c+") { // encoded as a form
			rawValue = strings.ReplaceAll(rawValue, "+", " ")
		}
		value, err := url.PathUnescape(strings.TrimSpace(rawValue))
		if nameErr != nil || err != nil || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == '=' }) {
			return errSyntax
		}
		if name == "host" {
			servers = append(servers, value)
		}
		if err := u.set(name, value); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(servers, hostWithPort.MatchString) {
		u.Hosts = strings.Join(servers, ",")
		u.Query.Del("host")
	} else if sqlalchemy && len(servers) > 1 {
		u.Query.Set("host", strings.Join(servers, ","))
	}
	_, err := url.PathUnescape(u.Hosts)
	return err
}

func (u *URL) set(name, value string) error {
	switch name {
	case "":
		return nil
	case "database":
		name = "dbname"
	case "username":
		name = "user"
	case "sslmode":
		if value == "" && u.Query.Has(name) {
			return nil
		}
		u.AnyTLS = false
	case "ssl":
		return u.setSSL(strings.ToLower(value))
	}
	u.Query.Set(name, value)
	return nil
}

// setSSL reads the parameter ssl. As in JDBC, ssl=true leaves the checks to an sslmode that already requires TLS.
func (u *URL) setSSL(value string) error {
	mode := cmp.Or(sslModes[value], value)
	onlyOn := mode == "require" || sslModes[value] == "verify-full"
	if before := u.Query.Get("sslmode"); before == "require" || before == "no-verify" || strings.HasPrefix(before, "verify-") {
		if mode == "disable" {
			return errTLSOff
		} else if onlyOn {
			return nil
		}
	}
	u.AnyTLS = onlyOn
	u.Query.Set("sslmode", mode)
	return nil
}

// ForPgx is for a URL that goes to pgx without [Parse]. With ssl=true, pgx would accept any certificate.
func ForPgx(text string) string { return sslTrue.ReplaceAllString(text, "${1}sslmode=verify-full$2") }

// Settings returns all parts of a PostgreSQL URL under libpq's keywords.
func (u *URL) Settings() map[string]string {
	var names, ports []string
	for server := range strings.SplitSeq(u.Hosts, ",") {
		port := ""
		if m := hostWithPort.FindStringSubmatch(server); m != nil {
			server, port = m[1], m[2]
		}
		name, _ := url.PathUnescape(strings.Trim(server, "[] ")) // Parse has checked it
		names, ports = append(names, name), append(ports, port)
	}
	settings := map[string]string{"user": u.User, "password": u.Password, "dbname": u.Path, "host": strings.Join(names, ","), "port": strings.Join(ports, ",")}
	maps.DeleteFunc(settings, func(_, value string) bool { return value == "" })
	for name := range u.Query {
		settings[name] = u.Query.Get(name)
	}
	return settings
}

// Keywords writes settings as a connection string of libpq.
func Keywords(settings map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		value := settings[name]
		if value == "" || strings.ContainsAny(value, " \t\n\r\v\f'\\") {
			value = "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
		}
		pairs = append(pairs, name+"="+value)
	}
	return strings.Join(pairs, " ")
}
