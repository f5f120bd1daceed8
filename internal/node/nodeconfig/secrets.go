package nodeconfig

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/watched"
	"github.com/omnirelay/leadership/internal/base/inputfile"
)

// Secrets are the credentials for an external store.
type Secrets struct {
	Password  string
	AccessKey string
	TLS       *tls.Config
}

// StoreSecrets reads the files that the settings of the chosen store name. An error begins with the setting.
func StoreSecrets(r *config.Registry) (by Secrets, err error) {
	key, file, files := r.Secrets()
	if by.Password, err = readSecret(file, ""); err != nil {
		return by, fmt.Errorf("%s.%s: %w; put the secret on the file's first line", r.Store, key, err)
	}
	if by.AccessKey, err = readSecret(r.S3.AccessKeyFile, r.S3.AccessKey); err != nil {
		return by, fmt.Errorf("s3.accessKeyFile: %w; put the access key id on the file's first line", err)
	}
	if by.TLS, err = storeTLS(files); err != nil {
		return by, fmt.Errorf("%s.tls: %w", r.Store, err)
	}
	return by, nil
}

// WatchStoreSecrets is like [StoreSecrets], but reads the files again whenever one of them changes.
func WatchStoreSecrets(r *config.Registry, logger *slog.Logger) (*watched.Files[Secrets], error) {
	_, password, t := r.Secrets()
	paths := slices.DeleteFunc([]string{password, r.S3.AccessKeyFile, t.CA, t.Cert, t.Key}, func(path string) bool { return path == "" })
	return watched.Open("the store's credentials", logger, func() (Secrets, error) { return StoreSecrets(r) }, paths...)
}

// readSecret returns the first line of a file, or fallback if path is empty.
func readSecret(path, fallback string) (string, error) {
	if path == "" {
		return fallback, nil
	}
	return inputfile.Secret(path)
}

// storeTLS returns the CAs that verify the server and the client certificate, or nil if neither is configured.
func storeTLS(t config.TLS) (*tls.Config, error) {
	if t == (config.TLS{}) {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CA != "" {
		roots, err := inputfile.Roots(t.CA)
		if err != nil {
			return nil, fmt.Errorf("%w; use a PEM file with the server's CA certificates", err)
		}
		c.RootCAs = roots
	}
	if t.Cert != "" {
		pair, err := inputfile.KeyPair(t.Cert, t.Key)
		if err != nil {
			return nil, err
		}
		// Unlike Certificates, this presents the certificate even if the server does not list its CA.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return c, nil
}
