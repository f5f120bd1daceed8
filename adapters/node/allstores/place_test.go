//go:build setup

package allstores

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// bootstrap opens the store as a node of a cluster does, and writes the first entry of its log.
func bootstrap(t *testing.T, cluster string, r config.Registry) error {
	t.Helper()
	const timeout = time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	s, err := Open(ctx, &config.Config{ClusterID: cluster, Registry: r}, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	reply := s.Do(ctx, &corestore.Call{Timeout: timeout, Confirm: &corestore.Confirm{}})
	if reply.Status == corestore.OK {
		reply = s.Do(ctx, &corestore.Call{Timeout: timeout, Append: &corestore.Append{
			Lead:    &corestore.Lead{ClusterId: cluster, Schema: corestore.Schema, Term: 1, Last: 1, Identity: reply.Identity, AppendId: []byte(cluster)},
			Entries: []*corestore.Entry{{Index: 1, Term: 1}},
		}})
	}
	if reply.Status != corestore.OK {
		t.Errorf("cluster %s: %+v", cluster, reply)
	}
	return s.Close()
}

// Two clusters may share a server if a prefix, schema or database separates them. Otherwise clusterId keeps the second
// one away from the log of the first.
func TestClustersOnOneServerKeepSeparateLogs(t *testing.T) {
	secret := writeFiles(t).password
	for kind, separate := range map[string]map[string]func(*config.Registry){
		config.StoreEtcd:     {"prefix": func(r *config.Registry) { r.Etcd.Prefix = "/second/" }},
		config.StorePostgres: {"schema": func(r *config.Registry) { r.Postgres.Schema = "second" }},
		config.StoreS3:       {"prefix": func(r *config.Registry) { r.S3.Prefix = "/second/" }},
		config.StoreRedis: {
			"prefix": func(r *config.Registry) { r.Redis.Prefix = "/second/" },
			"db":     func(r *config.Registry) { r.Redis.DB = 1 },
		},
	} {
		t.Run(kind, func(t *testing.T) {
			server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Kind(kind), Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(server.Stop)
			address := server.Address()
			first := config.Registry{
				Store:    kind,
				Etcd:     config.Etcd{Endpoints: []string{"http://" + address}, Prefix: "/first/"},
				Postgres: config.Postgres{URL: storeserver.PostgresURL(address), Schema: "first"},
				Redis:    config.Redis{Address: address, Prefix: "/first/"},
				S3: config.S3{
					Endpoint: "http://" + address, Bucket: storeserver.Bucket, Prefix: "/first/", AccessKey: storeserver.AccessKey, SecretKeyFile: secret,
				},
			}
			if err := bootstrap(t, "first", first); err != nil {
				t.Fatal(err)
			}
			if err := bootstrap(t, "second", first); !corestore.IsUnfit(err) || !strings.Contains(err.Error(), `the log of cluster "first"`) {
				t.Errorf("a second cluster with the same settings got %v", err)
			}
			for setting, edit := range separate {
				second := first
				edit(&second)
				if err := bootstrap(t, "second", second); err != nil {
					t.Errorf("a second cluster with its own %s got %v", setting, err)
				}
			}
		})
	}
}
