package nodeconfig

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"os"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/transport"
)

// maxPassword bounds the first line of a passwordFile, in bytes.
const maxPassword = 1024

// Secrets are the credentials for an external store.
type Secrets struct {
	Password string
	TLS      *tls.Config
}

// StoreSecrets reads the files that the settings of the chosen store name. An error begins with the setting.
func StoreSecrets(r *config.Registry) (by Secrets, err error) {
	key, file, files := r.Secrets()
	if by.Password, err = readPassword(file); err != nil {
		return by, fmt.Errorf("%s.%s: %w; put the secret on the file's first line", r.Store, key, err)
	}
	if by.TLS, err = storeTLS(files); err != nil {
		return by, fmt.Errorf("%s.tls: %w", r.Store, err)
	}
	return by, nil
}

// readPassword returns the first line of a file; none is named: the empty text. The
// error never holds what the file does.
func readPassword(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	lines := bufio.NewScanner(io.LimitReader(file, 2*maxPassword))
	lines.Scan()
	if err := lines.Err(); err != nil {
		return "", err
	}
	if n := len(lines.Text()); n == 0 || n > maxPassword {
		return "", fmt.Errorf("%s: its first line has %d bytes; the password must have 1 to %d", path, n, maxPassword)
	}
	return lines.Text(), nil
}

// storeTLS is how a server is trusted and we are known to it; nil when nothing is
// written. A replaced certificate of ours counts from the next connection on.
func storeTLS(t config.TLS) (*tls.Config, error) {
	if t == (config.TLS{}) {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		roots, err := transport.ReadRoots(t.CA)
		if err != nil {
			return nil, fmt.Errorf("%w; use a PEM file with the server's CA certificates", err)
		}
		c.RootCAs = roots
	}
	if t.Cert != "" {
		if _, err := tls.LoadX509KeyPair(t.Cert, t.Key); err != nil {
			return nil, err
		}
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(t.Cert, t.Key)
			return &pair, err
		}
	}
	return c, nil
}
