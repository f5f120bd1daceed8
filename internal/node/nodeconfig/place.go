package nodeconfig

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/adapters/config"
)

// MigrationFile is the file that leaderd migrate writes into the data directories of a Raft source. Its two lines are
// the [Place] of the source, and how far the migration got.
const MigrationFile = "migration"

// Place describes where a configuration keeps its registry. The text holds no password.
func Place(c *config.Config) string {
	r := &c.Registry
	switch r.Store {
	case config.StoreEtcd:
		return fmt.Sprintf("etcd at %s, prefix %s", strings.Join(slices.Sorted(slices.Values(r.Etcd.Endpoints)), " "), r.Etcd.Prefix)
	case config.StorePostgres:
		u, _ := url.Parse(r.Postgres.URL) // it was checked
		return fmt.Sprintf("postgres at %s, schema %s", u.Host+u.Path, r.Postgres.Schema)
	case config.StoreRedis:
		return fmt.Sprintf("redis at %s, database %d, prefix %s", r.Redis.Address, r.Redis.DB, r.Redis.Prefix)
	case config.StoreS3:
		return fmt.Sprintf("s3 at %s, bucket %s, prefix %s", r.S3.Endpoint, r.S3.Bucket, r.S3.Prefix)
	}
	var ids []string
	for _, p := range c.Peers {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return "raft of " + strings.Join(ids, " ")
}

// Migration returns how far the migration of this configuration's Raft registry got, as in "moved to etcd at ...".
// It returns "" if none has begun.
func Migration(c *config.Config) string {
	text, _ := os.ReadFile(filepath.Join(c.DataDir, MigrationFile)) // there is none before a migration
	if progress, ours := strings.CutPrefix(string(text), Place(c)+"\n"); ours {
		return progress
	}
	return ""
}
