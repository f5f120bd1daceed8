package config

import (
	"crypto/tls"
	"fmt"

	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// Credentials authenticate a node to an external store.
type Credentials struct {
	Password  string
	AccessKey string
	TLS       *tls.Config
}

// Credentials reads the files that the settings of the chosen store name. An error begins with the setting.
func (r *Registry) Credentials() (by Credentials, err error) {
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

// readSecret returns the first line of a file, or fallback if path is empty.
func readSecret(path, fallback string) (string, error) {
	if path == "" {
		return fallback, nil
	}
	return inputfile.Secret(path)
}

// storeTLS returns the CAs that verify the server and the client certificate, or nil if neither is configured.
func storeTLS(t TLS) (*tls.Config, error) {
	if t == (TLS{}) {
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
