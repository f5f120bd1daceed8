//go:build setup

package postgres_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func openDirect(t *testing.T, url string) *stores.Log {
	t.Helper()
	s, err := postgres.OpenDirect(t.Context(), stores.DirectOptions{URL: url})
	ok(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func proxyTo(t *testing.T, server *storeserver.Server) *storeserver.Proxy {
	t.Helper()
	proxy, err := storeserver.NewProxy(server.Address())
	ok(t, err)
	t.Cleanup(proxy.Close)
	return proxy
}

// abandon makes a call that the proxy holds, and gives up on it.
func abandon(t *testing.T, s *stores.Log, proxy *storeserver.Proxy) {
	t.Helper()
	before := proxy.Held()
	proxy.Hold(true)
	ctx, giveUp := context.WithCancel(t.Context())
	var call sync.WaitGroup
	call.Go(func() { s.Do(ctx, &store.Call{Timeout: time.Minute, Confirm: &store.Confirm{}}) })
	poll.Until(t, "a request on its way", func() bool { return proxy.Held() > before })
	giveUp()
	call.Wait()
}

func awaitAnswer(t *testing.T, s *stores.Log) {
	t.Helper()
	poll.Until(t, "an answer", func() bool { return try(s, &store.Call{Confirm: &store.Confirm{}}).Status == store.OK })
}

func TestConnections(t *testing.T) {
	t.Parallel()
	server := start(t)
	for name, openLog := range map[string]func(*testing.T, string, string) *stores.Log{
		"copy": func(t *testing.T, url, schema string) *stores.Log {
			return openDirect(t, url+"&leadership_schema="+schema)
		},
		"node": func(t *testing.T, url, schema string) *stores.Log {
			return opened(t, postgres.Options{URL: url, Schema: schema, ClusterID: cluster})
		},
	} {
		t.Run(name+" whose token has expired", func(t *testing.T) {
			t.Parallel()
			admin, proxy := session(t, server.URL()), proxyTo(t, server)
			query(t, admin, "CREATE USER "+name+" SUPERUSER")
			s := openLog(t, storeserver.PostgresURL(proxy.Address())+"&pool_max_conn_lifetime=1ms&user="+name, name)
			query(t, admin, "ALTER USER "+name+" NOLOGIN")
			var calls sync.WaitGroup
			for range 8 {
				calls.Go(func() {
					if r := try(s, &store.Call{Timeout: time.Minute, Confirm: &store.Confirm{}}); r.Status != store.OK {
						t.Errorf("a call did not wait for the connection that works: %s", r.Text)
					}
				})
			}
			calls.Wait()
			abandon(t, s, proxy)
			proxy.Hold(false)
			awaitAnswer(t, s)
		})
		t.Run(name+" whose connections are forgotten", func(t *testing.T) {
			t.Parallel()
			proxy := proxyTo(t, server)
			s := openLog(t, storeserver.PostgresURL(proxy.Address()), name+"3")
			proxy.Forget()
			do(t, s, store.OK, &store.Call{Confirm: &store.Confirm{}}) // the same call continues on a spare
			if name == "node" {
				write(t, s, 1)
				admin := session(t, server.URL())
				do(t, s, store.OK, &store.Call{Publish: &store.Publish{Term: 1, Records: []*core.Record{elected(1, "a", "m", 1)}}})
				poll.Until(t, "the spare's publication", func() bool { return value[int](t, admin, "SELECT count(*) FROM node3.leaders") == 1 })
			}
		})
		t.Run(name+" whose first host falls silent", func(t *testing.T) {
			t.Parallel()
			admin, a, b := session(t, server.URL()), proxyTo(t, server), proxyTo(t, server)
			b.Refuse(true)
			s := openLog(t, storeserver.PostgresURL(a.Address()+","+b.Address())+"&application_name="+name, name+"2")
			b.Refuse(false)
			abandon(t, s, a)
			awaitAnswer(t, s)
			a.Hold(false)
			poll.Until(t, "the end of a copy's replaced connection", func() bool {
				return name == "node" || value[int](t, admin, "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'copy'") == 1
			})
		})
	}
	t.Run("hosts are tried side by side", func(t *testing.T) {
		t.Parallel()
		var addresses []string
		for range 3 { // one after the other, they would take longer than Open may
			silent, err := net.Listen("tcp", "127.0.0.1:0")
			ok(t, err)
			defer silent.Close()
			addresses = append(addresses, silent.Addr().String())
		}
		openDirect(t, storeserver.PostgresURL(strings.Join(append(addresses, server.Address()), ",")))
	})
}

func TestRenewalsStayInTheirRow(t *testing.T) {
	t.Parallel()
	server := start(t, "autovacuum=off")
	admin := session(t, server.URL())
	renew := func(s *stores.Log, r store.Renew) *store.Reply { return try(s, &store.Call{Renew: &r}) }
	one := func(number uint64) store.Renew {
		return store.Renew{Renewals: []store.Renewal{{Session: 7, Number: number, WallNs: int64(number) + 1e18}}}
	}
	// The cell is as the functions of release 0.4 stored it.
	query(t, admin, released(t, "leadership", afterVersion8)+"INSERT INTO cell VALUES ('r/0000000000000007/0000000000000001', '1')")
	s := openDirect(t, server.URL())
	want := func(renewals string) {
		t.Helper()
		for _, bytes := range []int{1, 1 << 20} {
			if got := fmt.Sprint(do(t, s, store.OK, &store.Call{Fetch: &store.Fetch{Renewals: true, MaxBytes: bytes}}).Renewals); got != renewals {
				t.Errorf("got %s, want %s", got, renewals)
			}
		}
	}
	want("map[7:{7 1 1}]")
	renew(s, store.Renew{Renewals: []store.Renewal{{Session: 7, Number: 2, WallNs: 20}, {Session: 8, Number: 9, WallNs: 90}}})
	want("map[7:{7 2 20} 8:{8 9 90}]")

	const renewals = 200
	before := value[string](t, admin, "SELECT pg_current_wal_insert_lsn()::text")
	for n := range uint64(renewals) {
		renew(s, one(n+3))
	}
	if each := value[int](t, admin, "SELECT (pg_current_wal_insert_lsn() - $1::pg_lsn)::int", before) / renewals; each > 150 {
		t.Errorf("a renewal writes %d bytes of WAL", each)
	}
	renew(s, one(16)) // a late one
	want("map[7:{7 202 1000000000000000202} 8:{8 9 90}]")
	renew(s, store.Renew{DropSessions: []core.SessionID{7}})
	want("map[8:{8 9 90}]")

	// A primary that has lost its synchronous standby renews nothing.
	identity := confirmed(t, s).Identity
	synchronous(t, server, "nobody")
	r := one(300)
	r.Identity = identity
	go s.Do(t.Context(), &store.Call{Timeout: time.Minute, Renew: &r})
	poll.Until(t, "a commit that waits", func() bool {
		return value[int](t, admin, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == 1
	})
}
