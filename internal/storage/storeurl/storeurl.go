// Package storeurl takes the URL of a store apart. No error and no printable form contains the URL's password.
package storeurl

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/internal/network/publicroots"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

const maxBytes = 16 << 10 // of a URL, and of the password in a file

// URL is a URL that may name several hosts, which package net/url does not support.
type URL struct {
	Scheme         string // postgres, redis, rediss or unix for the other spellings of those
	User, Password string
	Hosts          string // as written, separated by commas
	Path           string // without its first slash
	Query          url.Values

	// AnyTLS means that sslmode only stands for ssl=true or ssl=require, so other settings may say what to verify.
	AnyTLS bool
}

var (
	syntax   = regexp.MustCompile(`^((?:jdbc:)?[a-z][a-z0-9_+-]*)://(?:([^:/?]*?)(?::([^/@]*|[^/?]*))?@)?([^/?#@]*)(?:/([^?]*))?(?:\?(.*))?$`)
	hosts    = regexp.MustCompile(`^(?:(?:\[[^\]]*\]|[^:,]*)(?::\d*)?(?:,|$))*$`)
	postgres = regexp.MustCompile(`^(?:jdbc:)?(?:postgres|postgresql|postgis)(?:\+\w+)?$`)
	// userAtHost matches the end of a password that was not encoded, with the host that follows it.
	userAtHost = regexp.MustCompile(`@[^&]*/`)

	schemes = map[string]string{
		"valkey": "redis", "valkeys": "rediss", "redis+tls": "rediss", "redis+ssl": "rediss",
		"redis+unix": "unix", "redis+socket": "unix", "redis-socket": "unix", "valkey+unix": "unix",
	}

	errSyntax = errors.New("invalid store URL: use the form postgres://USER@HOST:PORT/DATABASE, and percent-encode " +
		"characters such as @, /, ?, #, & and % in a password or parameter")
)

// Parse also accepts PostgreSQL's keyword strings. It refuses a URL in which a part of the password could be taken for a
// host, a database or a parameter, because errors quote those. It ignores white space around the URL.
func Parse(text string) (*URL, error) {
	if len(text) > maxBytes {
		return nil, fmt.Errorf("the store URL has %d bytes; at most %d are allowed", len(text), maxBytes)
	}
	text = trim(text)
	if err := checkEnds("the store URL", text); err != nil {
		return nil, err
	}
	u, err := split(text)
	if err == nil {
		err = u.checkParts()
	}
	if err != nil {
		return nil, err
	}
	return u, nil
}

func split(text string) (*URL, error) {
	if keyword.MatchString(text) {
		return parseKeywords(text)
	}
	m := syntax.FindStringSubmatch(text)
	if m == nil || !hosts.MatchString(m[4]) {
		return nil, errSyntax
	}
	u, path, query := &URL{Scheme: cmp.Or(schemes[m[1]], m[1]), Hosts: m[4]}, m[5], m[6]
	var errs [4]error
	u.User, errs[0] = url.PathUnescape(m[2])
	u.Password, errs[1] = url.PathUnescape(m[3])
	u.Path, errs[2] = url.PathUnescape(path)
	ambiguous := strings.ContainsAny(path+query, "@#")
	if postgres.MatchString(u.Scheme) {
		mayHavePassword := m[3] != "" || strings.Contains(text, ":@") || strings.Contains(u.Hosts, ":")
		ambiguous = mayHavePassword && (strings.Contains(path, "@") || userAtHost.MatchString(query))
		errs[3] = u.takePostgresQuery(query, strings.Contains(u.Scheme, "+"))
	} else {
		u.Query, errs[3] = url.ParseQuery(query)
	}
	if errors.Is(errs[3], errTLSOff) {
		return nil, errTLSOff
	} else if ambiguous || errors.Join(errs[:]...) != nil {
		return nil, errSyntax
	}
	return u, checkQuery(path, query)
}

// String names the store, without the user, the password and the other parameters.
func (u *URL) String() string {
	where, database := cmp.Or(u.Hosts, strings.ReplaceAll(u.Query.Get("host"), "/", "%2F")), cmp.Or(u.Path, u.Query.Get("dbname"))
	return strings.TrimSuffix(u.Scheme+"://"+where+"/"+database, "/")
}

func isSecret(parameter string) bool {
	parameter = strings.ToLower(parameter)
	return parameter == "pwd" || strings.HasSuffix(parameter, "password") || strings.HasSuffix(parameter, "_secret") || strings.HasPrefix(parameter, "scram_")
}

// Redact returns the text of a URL without its passwords. It is empty if the URL is invalid.
func Redact(text string) string {
	u, err := Parse(text)
	if err != nil {
		return ""
	}
	if untrimmed, _ := Untrimmed(text); untrimmed == "" { // otherwise the white space may choose the registry
		text = trim(text)
	}
	if keyword.MatchString(text) {
		settings := u.Settings()
		maps.DeleteFunc(settings, func(name, _ string) bool { return isSecret(name) })
		return Keywords(settings)
	}
	at := syntax.FindStringSubmatchIndex(text)
	if at[6] >= 0 {
		text = text[:at[6]-1] + text[at[7]:]
	} else if at[4] >= 0 && strings.HasPrefix(u.Scheme, "redis") && os.Getenv("REDISCLI_AUTH") == "" && !u.Query.Has("password_file") {
		text = text[:at[4]] + text[at[5]+1:] // a user without a password is either unused, or the password
	}
	base, query, _ := strings.Cut(text, "?")
	kept := slices.DeleteFunc(strings.Split(query, "&"), func(parameter string) bool {
		name, _, _ := strings.Cut(parameter, "=")
		name, _ = url.QueryUnescape(name)
		return isSecret(strings.TrimSpace(name))
	})
	return strings.TrimSuffix(base+"?"+strings.Join(kept, "&"), "?")
}

// Addresses returns each host as host:port.
func (u *URL) Addresses(defaultPort int) (addresses []string, _ error) {
	for address := range strings.SplitSeq(u.Hosts, ",") {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address += ":" + strconv.Itoa(defaultPort)
		}
		host, port, err := net.SplitHostPort(address)
		if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || host == "" {
			return nil, fmt.Errorf("the store URL needs a host and a valid port, as in %s://HOST:%d", u.Scheme, defaultPort)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// Login is a password and the settings of TLS, each given as a value or as files.
type Login struct {
	Password, PasswordFile string
	Secure, Unverified     bool // Unverified accepts any certificate
	CA, Cert, Key          string
}

// Login completes defaults from the URL, whose scheme must be plain or, for TLS, plain followed by "s". It refuses
// parameters other than its own and "prefix".
func (u *URL) Login(plain string, defaults Login) (Login, error) {
	if u.Scheme != plain && u.Scheme != plain+"s" {
		return Login{}, fmt.Errorf("the store URL must begin with %s:// or, for TLS, %[1]ss://", plain)
	}
	known, secure, q := []string{"prefix", "password_file"}, u.Scheme != plain, u.Query
	if secure {
		known = append(known, "ca", "cert", "key")
	}
	for _, name := range slices.Sorted(maps.Keys(q)) {
		if !slices.Contains(known, name) {
			return Login{}, fmt.Errorf("the store URL has the parameter %.40q; %s:// takes only %s", name, u.Scheme, strings.Join(known, ", "))
		}
	}
	return Login{
		Password: cmp.Or(u.Password, defaults.Password), PasswordFile: q.Get("password_file"), Secure: secure,
		CA: cmp.Or(q.Get("ca"), defaults.CA), Cert: cmp.Or(q.Get("cert"), defaults.Cert), Key: cmp.Or(q.Get("key"), defaults.Key),
	}, nil
}

// Read reads the files. The TLS settings are nil for plain TCP.
func (l Login) Read() (password string, config *tls.Config, err error) {
	password = l.Password
	if l.PasswordFile != "" {
		if password, err = inputfile.LongSecret(l.PasswordFile, maxBytes); err != nil {
			return "", nil, fmt.Errorf("password_file: %w", err)
		}
	}
	if !l.Secure {
		return password, nil, nil
	}
	config = &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: l.Unverified} //nolint:gosec // the URL asks for it
	if l.CA != "" {
		config.RootCAs, err = inputfile.Roots(l.CA)
	} else if !l.Unverified {
		config.RootCAs = publicroots.Pool()
	}
	if err == nil && (l.Cert != "" || l.Key != "") {
		config.Certificates = make([]tls.Certificate, 1)
		config.Certificates[0], err = inputfile.KeyPair(l.Cert, l.Key)
	}
	return password, config, err
}
