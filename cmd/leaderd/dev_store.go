//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/storeserver"
)

// startDevStore starts the server in a folder of its own. Its data stays there, as the nodes' does.
func startDevStore(ctx context.Context, o *devOptions) (devStore, error) {
	options := storeserver.Options{Kind: storeserver.Kind(o.store), Dir: filepath.Join(o.dir, o.store), Port: o.basePort}
	switch {
	case o.store == config.StoreEtcd:
		// Every beat is a revision: kept for ever they fill etcd's quota in weeks.
		options.Args = []string{"--auto-compaction-mode=periodic", "--auto-compaction-retention=5m"}
	case o.store == config.StorePostgres && os.Geteuid() == 0:
		// PostgreSQL runs as another user then, and must get through. What lies in the folder stays closed to it.
		if err := os.Chmod(o.dir, 0o711); err != nil {
			return devStore{}, err
		}
	}
	s, err := storeserver.Start(ctx, options)
	if err != nil {
		return devStore{}, err
	}
	return devStore{
		server:   &client.ClusterStore{Kind: o.store, Address: s.Address(), PID: s.PID()},
		settings: fmt.Sprintf("registry:\n  store: %s\n  %s\n", o.store, s.Settings(s.Address())),
		log:      s.Log(),
		stop:     s.Stop,
	}, nil
}
