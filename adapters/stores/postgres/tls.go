package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/internal/base/inputfile"
	"github.com/omnirelay/leadership/internal/base/storeurl"
)

var tlsVersions = map[string]uint16{"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// secure applies the security parameters that pgx lacks. It refuses those that it cannot apply, because dropping them
// would weaken the connection.
func secure(c *pgx.ConnConfig) error {
	p := c.RuntimeParams
	least, knownLeast := tlsVersions[strings.ToLower(p["ssl_min_protocol_version"])]
	most, knownMost := tlsVersions[strings.ToLower(p["ssl_max_protocol_version"])]
	switch {
	case p["gssencmode"] == "require":
		return errors.New("gssencmode=require is not supported; encrypt with sslmode=verify-full instead")
	case p["requirepeer"] != "" && (isSocket(c.Host) || isAbstractSocket(c.Host)):
		return errors.New("requirepeer is not supported; put the socket in a directory that only the server's user can write, and remove the parameter")
	case p["sslidentity"] != "":
		return errors.New("sslidentity is not supported; convert the file with `openssl pkcs12`, and use sslcert, sslkey and sslrootcert")
	case !knownLeast || !knownMost:
		return errors.New("ssl_min_protocol_version and ssl_max_protocol_version must be TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3")
	}
	lists, err := revocationLists(p["sslcrl"], p["sslcrldir"])
	for _, way := range waysOf(c) {
		if t := way.TLSConfig; t != nil {
			t.MinVersion, t.MaxVersion = least, most
			t.VerifyConnection = func(s tls.ConnectionState) error { return checkRevoked(s.PeerCertificates, lists) }
		}
	}
	return err
}

// verifiesByDefault reports whether PGSSLMODE or a service file has the server's certificate checked.
func verifiesByDefault(settings map[string]string) bool {
	settings = maps.Clone(settings)
	delete(settings, "sslmode")
	c, err := pgx.ParseConfig(storeurl.Keywords(settings))
	return err == nil && c.TLSConfig != nil && (!c.TLSConfig.InsecureSkipVerify || c.TLSConfig.VerifyPeerCertificate != nil)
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
