//go:build setup

package spare_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// A remote is a log on a real server behind a proxy.
type remote struct {
	*stores.Log
	t     *testing.T
	proxy *storeserver.Proxy
	near  *stores.Log // without the proxy
}

func eachServer(t *testing.T, roundTrip time.Duration, test func(remote, storeserver.Kind)) {
	t.Parallel()
	for kind, driver := range map[storeserver.Kind]func(context.Context, stores.DirectOptions) (*stores.Log, error){
		storeserver.Etcd: etcd.OpenDirect, storeserver.Redis: redis.OpenDirect, storeserver.Postgres: postgres.OpenDirect,
	} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: kind, Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(server.Kill)
			proxy, err := storeserver.NewProxy(server.Address())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(proxy.Close)
			proxy.Delay(roundTrip)
			open := func(address string) *stores.Log {
				url := string(kind) + "://" + address
				if kind == storeserver.Postgres {
					url = storeserver.PostgresURL(address)
				}
				log, err := driver(t.Context(), stores.DirectOptions{URL: url})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = log.Close() })
				return log
			}
			near := open(server.Address()) // first, because creating a schema takes many round trips
			test(remote{open(proxy.Address()), t, proxy, near}, kind)
		})
	}
}

func (r remote) read(timeout time.Duration) bool {
	return r.Do(r.t.Context(), &store.Call{Timeout: timeout, Confirm: &store.Confirm{}}).Status == store.OK
}

// notify makes a write that other processes' watches report.
func notify(ctx context.Context, log *stores.Log) bool {
	return log.Do(ctx, &store.Call{Renew: &store.Renew{Exit: "key"}}).Status == store.OK
}

func TestDriversReplaceForgottenConnections(t *testing.T) {
	eachServer(t, 0, func(r remote, _ storeserver.Kind) {
		r.proxy.Forget()
		if !r.read(8*time.Second) || !notify(r.t.Context(), r.Log) || r.proxy.Accepted() != 2 { // etcd's own ping takes 12 s
			r.t.Fatalf("no answer after %d connections, want one over the second", r.proxy.Accepted())
		}
		var changed atomic.Bool
		var watching sync.WaitGroup
		r.t.Cleanup(watching.Wait)
		watching.Go(func() { r.Watch(r.t.Context(), func() { changed.Store(true) }) })
		poll.Until(r.t, "a notification", func() bool { return notify(r.t.Context(), r.near) && changed.Load() })
	})
}

// The counts are those of release 0.9. Redis and PostgreSQL need another connection while one owes an answer.
func TestAFarStoreGetsNoSpareEvenAfterATimeout(t *testing.T) {
	const roundTrip = 400 * time.Millisecond
	eachServer(t, roundTrip, func(r remote, kind storeserver.Kind) {
		for range 2 {
			if r.read(roundTrip * 3 / 4); !r.read(time.Minute) || !notify(r.t.Context(), r.Log) {
				r.t.Fatal("the store does not answer")
			}
		}
		if got, most := r.proxy.Accepted(), map[storeserver.Kind]int{storeserver.Etcd: 1, storeserver.Redis: 2, storeserver.Postgres: 3}[kind]; got > most {
			r.t.Errorf("%d connections, want at most %d", got, most)
		}
	})
}
