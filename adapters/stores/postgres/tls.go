package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/internal/network/publicroots"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

var tlsVersions = map[string]uint16{"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// securityVariables are the variables of libpq that pgx ignores, by their parameter.
var securityVariables = map[string]string{
	"sslcrl": "PGSSLCRL", "sslcrldir": "PGSSLCRLDIR", "gssencmode": "PGGSSENCMODE", "requirepeer": "PGREQUIREPEER",
	"ssl_min_protocol_version": "PGSSLMINPROTOCOLVERSION", "ssl_max_protocol_version": "PGSSLMAXPROTOCOLVERSION",
}

// chooseMode sets sslmode from the other ways to ask for TLS. If onlyOn is set, the mode stands for the parameter ssl.
func chooseMode(s map[string]string, onlyOn bool) {
	mode := s["sslmode"]
	unset := mode+s["service"]+os.Getenv("PGSSLMODE")+os.Getenv("PGSERVICE") == ""
	switch {
	case s["sslaccept"] == "strict" && mode != "disable":
		s["sslmode"] = "verify-full"
	case mode == "no-verify", onlyOn && s["sslaccept"] == "accept_invalid_certs",
		mode == "" && s["requiressl"] == "1", unset && os.Getenv("PGREQUIRESSL") == "1":
		s["sslmode"] = "require"
	case unset && s["sslrootcert"] != "": // the default, prefer, would not use the CA
		s["sslmode"] = "verify-ca"
	case mode == "": // or it would hide PGSSLMODE
		delete(s, "sslmode")
	}
}

// secure applies the security parameters that pgx lacks. It refuses those that it cannot apply, because dropping them
// would weaken the connection.
func secure(c *pgx.ConnConfig) error {
	p := c.RuntimeParams
	for name, variable := range securityVariables {
		if _, set := p[name]; !set {
			p[name] = os.Getenv(variable)
		}
	}
	least, knownLeast := tlsVersions[strings.ToLower(p["ssl_min_protocol_version"])]
	most, knownMost := tlsVersions[strings.ToLower(p["ssl_max_protocol_version"])]
	switch {
	case p["gssencmode"] == "require":
		return errors.New("gssencmode=require (or PGGSSENCMODE) is not supported; encrypt with sslmode=verify-full instead")
	case p["requirepeer"] != "" && (isSocket(c.Host) || isAbstractSocket(c.Host)):
		return errors.New("requirepeer (or PGREQUIREPEER) is not supported; put the socket in a directory that only the server's user can write, and remove the setting")
	case p["sslidentity"] != "":
		return errors.New("sslidentity is not supported; convert the file with `openssl pkcs12`, and use sslcert, sslkey and sslrootcert")
	case p["sslfactory"] != "":
		return errors.New("sslfactory is not supported; remove it, and set sslrootcert=FILE to the server's CA, or sslmode=require to accept any certificate")
	case !knownLeast || !knownMost:
		return errors.New("ssl_min_protocol_version and ssl_max_protocol_version must be TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3")
	}
	lists, err := revocationLists(p["sslcrl"], p["sslcrldir"])
	for _, way := range waysOf(c) {
		if t := way.TLSConfig; t != nil {
			t.MinVersion, t.MaxVersion = least, most
			if t.RootCAs == nil && verifies(t) {
				t.RootCAs = publicroots.Pool()
			}
			t.VerifyConnection = func(s tls.ConnectionState) error { return checkRevoked(s.PeerCertificates, lists) }
		}
	}
	return err
}

// checkTLSFiles refuses a file of which pgx would skip a block, or that it would refuse without its name and the cause.
func checkTLSFiles(settings map[string]string) error {
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey"} {
		path, set := settings[name]
		if !set {
			path = os.Getenv("PG" + strings.ToUpper(name))
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // pgx reports a missing file
			continue
		}
		if err := inputfile.CheckPEM(path); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// verifiesByDefault reports whether PGSSLMODE or a service file has the server's certificate checked.
func verifiesByDefault(settings map[string]string) bool {
	settings = maps.Clone(settings)
	delete(settings, "sslmode")
	c, err := pgx.ParseConfig(storeurl.Keywords(settings))
	return err == nil && c.TLSConfig != nil && verifies(c.TLSConfig)
}

func verifies(t *tls.Config) bool { return !t.InsecureSkipVerify || t.VerifyPeerCertificate != nil }

// certificateRemedy returns what to append to the error of a refused certificate, and "" for other errors.
func certificateRemedy(err error) string {
	const orAny = ", or sslmode=require to accept any certificate"
	if _, is := errors.AsType[x509.HostnameError](err); is {
		return "; connect by a name that the certificate has, or set sslmode=verify-ca and sslrootcert=FILE in the URL to check only its CA" + orAny
	}
	if _, is := errors.AsType[x509.UnknownAuthorityError](err); is {
		return "; set sslrootcert=FILE in the URL to the CA that signed the server's certificate" + orAny
	}
	if _, is := errors.AsType[x509.CertificateInvalidError](err); is {
		return "; renew the server's certificate, and check this machine's clock"
	}
	return ""
}

// revocationLists reads the lists in a file, and in a directory prepared by `openssl rehash`. Like libpq, it skips a
// missing file.
func revocationLists(file, directory string) (lists []*x509.RevocationList, _ error) {
	var paths []string
	if directory != "" {
		paths, _ = filepath.Glob(filepath.Join(directory, "*.r[0-9]*"))
	}
	if file != "" {
		paths = append(paths, file)
	}
	for _, path := range paths {
		blocks, err := inputfile.PEM(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, block := range blocks {
			if block.Type != "X509 CRL" {
				continue
			}
			list, err := x509.ParseRevocationList(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			lists = append(lists, list)
		}
	}
	return lists, nil
}

func checkRevoked(chain []*x509.Certificate, lists []*x509.RevocationList) error {
	for _, list := range lists {
		for _, c := range chain {
			names := func(e x509.RevocationListEntry) bool { return e.SerialNumber.Cmp(c.SerialNumber) == 0 }
			if slices.Equal(list.RawIssuer, c.RawIssuer) && slices.ContainsFunc(list.RevokedCertificateEntries, names) {
				return fmt.Errorf("x509: the certificate of %q is revoked", c.Subject)
			}
		}
	}
	return nil
}
