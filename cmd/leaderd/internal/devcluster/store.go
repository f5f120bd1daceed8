//go:build unix

package devcluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// startDevStore starts the server in a folder of its own. Its data stays there, as the nodes' does.
func startDevStore(ctx context.Context, o *Options) (devStore, error) {
	options := storeserver.Options{Kind: storeserver.Kind(o.Store), Dir: filepath.Join(o.Dir, o.Store), Port: o.BasePort}
	switch {
	case o.Store == config.StoreEtcd:
		// Every beat is a revision: kept for ever they fill etcd's quota in weeks.
		options.Args = []string{"--auto-compaction-mode=periodic", "--auto-compaction-retention=5m"}
	case o.Store == config.StorePostgres && os.Geteuid() == 0:
		// PostgreSQL runs as another user then, and must get through. What lies in the folder stays closed to it.
		if err := os.Chmod(o.Dir, 0o711); err != nil {
			return devStore{}, err
		}
	}
	s, err := storeserver.Start(ctx, options)
	if err != nil {
		return devStore{}, err
	}
	settings := fmt.Sprintf("registry:\n  store: %s\n  %s\n", o.Store, s.Settings(s.Address()))
	if s.Kind() == storeserver.S3 {
		settings += "heartbeatInterval: 200ms\n" // a local MinIO server does not need the slow defaults of S3
	}
	return devStore{
		server:   &client.ClusterStore{Kind: o.Store, Address: s.Address(), PID: s.PID()},
		settings: settings,
		log:      s.Log(),
		stop:     s.Stop,
	}, nil
}
