//go:build setup

// Package figures measures the four logs side by side, in one run.
package figures

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/adapters/logtest"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/adapters/stores/s3"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// BenchmarkLogs is run by bench/figures stores. The figures of one run may be compared with
// each other, not with those of another machine.
func BenchmarkLogs(b *testing.B) {
	binary, err := filepath.Abs("../../.tools/bin/etcd")
	if err != nil {
		b.Fatal(err)
	}
	b.Run("raft", func(b *testing.B) { logtest.Figures(b, nil) })
	b.Run("etcd", func(b *testing.B) {
		if _, err := os.Stat(binary); err != nil {
			b.Fatalf("%v; build it with ci/tools etcd", err)
		}
		logtest.Figures(b, &logtest.Factory{
			Server: storeserver.Options{Kind: storeserver.Etcd, Binary: binary},
			Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
				return etcd.Open(ctx, etcd.Options{Endpoints: []string{"http://" + at.Address}, Prefix: "/" + at.Place + "/", ClusterID: at.ClusterID, Logger: slog.New(slog.DiscardHandler)})
			},
		})
	})
	b.Run("postgres", func(b *testing.B) {
		logtest.Figures(b, &logtest.Factory{
			Server: storeserver.Options{Kind: storeserver.Postgres},
			Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
				return postgres.Open(ctx, postgres.Options{URL: storeserver.PostgresURL(at.Address), Schema: at.Place, ClusterID: at.ClusterID, Logger: slog.New(slog.DiscardHandler)})
			},
		})
	})
	b.Run("s3", func(b *testing.B) {
		logtest.Figures(b, &logtest.Factory{
			Server: storeserver.Options{Kind: storeserver.S3},
			Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
				return s3.Open(ctx, s3.Options{
					Endpoint: "http://" + at.Address, Bucket: storeserver.Bucket, Prefix: "/" + at.Place + "/", ClusterID: at.ClusterID,
					AccessKey: storeserver.AccessKey, SecretKey: storeserver.SecretKey,
				})
			},
		})
	})
	b.Run("redis", func(b *testing.B) {
		logtest.Figures(b, &logtest.Factory{
			Server: storeserver.Options{Kind: storeserver.Redis},
			Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
				return redis.Open(ctx, redis.Options{Address: at.Address, Prefix: "/" + at.Place + "/", ClusterID: at.ClusterID})
			},
		})
	})
}
