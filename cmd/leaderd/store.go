package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/adapters/stores/s3"
	"github.com/omnirelay/leadership/adapters/transport"
	corestore "github.com/omnirelay/leadership/core/store"
)

// store is an external store that was opened and found fit.
type store interface {
	host.Store
	Close() error
}

// maxPassword bounds the first line of a passwordFile, in bytes.
const maxPassword = 1024

// openStore opens the configured store, once. Of an error, corestore.IsUnfit tells whether
// another attempt may help.
func openStore(ctx context.Context, c *config.Config, logger *slog.Logger) (*stores.Log, error) {
	r := &c.Registry
	by, err := storeSecrets(r)
	if err != nil {
		return nil, corestore.Unfitf("registry.%v", err)
	}
	switch r.Store {
	case config.StoreEtcd:
		return etcd.Open(ctx, etcd.Options{
			Endpoints: r.Etcd.Endpoints, Prefix: r.Etcd.Prefix, Username: r.Etcd.Username, Password: by.password, TLS: by.tls, ClusterID: c.ClusterID, Logger: logger,
		})
	case config.StorePostgres:
		return postgres.Open(ctx, postgres.Options{
			URL: r.Postgres.URL, Password: by.password, Schema: r.Postgres.Schema, ClusterID: c.ClusterID, Logger: logger,
		})
	case config.StoreRedis:
		return redis.Open(ctx, redis.Options{
			Address: r.Redis.Address, Username: r.Redis.Username, Password: by.password, DB: r.Redis.DB, Prefix: r.Redis.Prefix, TLS: by.tls, ClusterID: c.ClusterID,
		})
	}
	return s3.Open(ctx, s3.Options{
		Endpoint: r.S3.Endpoint, Region: r.S3.Region, Bucket: r.S3.Bucket, Prefix: r.S3.Prefix, AccessKey: r.S3.AccessKey, SecretKey: by.password, TLS: by.tls, ClusterID: c.ClusterID,
	})
}

// secrets are what a store is shown.
type secrets struct {
	password string
	tls      *tls.Config
}

// storeSecrets reads the files that the settings of the chosen store name. An error begins with the setting.
func storeSecrets(r *config.Registry) (by secrets, err error) {
	key, file, files := r.Secrets()
	if by.password, err = readPassword(file); err != nil {
		return by, fmt.Errorf("%s.%s: %w; put the secret on the file's first line", r.Store, key, err)
	}
	if by.tls, err = storeTLS(files); err != nil {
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
