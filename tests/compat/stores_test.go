//go:build compat

package compat_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// storeCluster returns the node of [storesFixture] for a release and a server.
func storeCluster(t *testing.T, r release, server *storeserver.Server) *cluster {
	t.Helper()
	kinds := []storeserver.Kind{storeserver.Etcd, storeserver.Postgres, storeserver.Redis, storeserver.S3}
	return fixtureCluster(t, storeSettings(server), fmt.Sprintf("127.75.%d.%d", slices.Index(releases, r)+1, slices.Index(kinds, server.Kind())+1))
}

// loadStore loads a folder of [storesFixture] into a new server. It returns the node, which is not running yet.
func loadStore(t *testing.T, r release, server *storeserver.Server, folder string) (*cluster, contents) {
	t.Helper()
	c := storeCluster(t, r, server)
	r.unpack(t, storesFixture, c.dir, folder)
	restoreStore(t, server, filepath.Join(c.dir, dumpFile))
	return c, storedContents(t, c.dir, contentsFile)
}

// TestExternalStoresOpenWhole starts today's leaderd on the store and the data directory of a node that was killed.
func TestExternalStoresOpenWhole(t *testing.T) {
	eachRelease(t, release.opensByItself, func(t *testing.T, r release) {
		for _, kind := range storeserver.Kinds {
			t.Run(string(kind), func(t *testing.T) {
				t.Parallel()
				server := startServer(t, kind)
				c, stored := loadStore(t, r, server, string(kind))
				if kind == storeserver.S3 { // A backup refuses the others until a node has run, because their server was replaced.
					c.wantBackupToChangeNothing(func() string {
						dumpStore(t, server, filepath.Join(c.dir, dumpFile))
						return string(readFile(t, c.dir, dumpFile))
					})
				}
				c.start(today)
				c.wantWhole(r, stored)
				if kind == storeserver.Postgres {
					wantOrdersGuarded(t, server)
				}
				if r == lastRelease() || !testing.Short() {
					c.wantWorkContinues(r, stored)
				}
			})
		}
	})
}

// guardOrders puts the PostgreSQL store's own SQL guard on a table, and raises its high-water mark.
func guardOrders(t *testing.T, server *storeserver.Server) {
	t.Helper()
	mustExec(t, openDatabase(t, server), `CREATE TABLE public.orders (fence bigint);
		SELECT leadership.guard('public.orders', scope => 'orders', fence_column => 'fence');
		INSERT INTO public.orders VALUES (7)`)
}

// wantOrdersGuarded checks that the table of [guardOrders] still has its guard and its mark.
func wantOrdersGuarded(t *testing.T, server *storeserver.Server) {
	t.Helper()
	db := openDatabase(t, server)
	_, err := db.ExecContext(t.Context(), "INSERT INTO public.orders VALUES (6)")
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "LD003" {
		t.Errorf("a stale write got the error %v, want SQLSTATE LD003", err)
	}
	mustExec(t, db, "INSERT INTO public.orders VALUES (7)")
}
