//go:build setup

package etcd

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// mirror copies the test's keys from one etcd to another, as they are now.
func mirror(t *testing.T, from, to *storeserver.Server) {
	t.Helper()
	got, err := rawClient(t, from).Get(t.Context(), testPrefix, clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	target := rawClient(t, to)
	for _, kv := range got.Kvs {
		if _, err := target.Put(t.Context(), string(kv.Key), string(kv.Value)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestAnotherCluster puts another etcd, which holds the same log, in the place of the
// one that a store is connected to. Nothing is appended there until the voters
// attested it.
func TestAnotherCluster(t *testing.T) {
	eachEtcd(t, func(t *testing.T, first *storeserver.Server) {
		second := startEtcd(t, storeserver.Options{Binary: binaries["3.7"]})
		proxy, err := storeserver.NewProxy(first.Address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(proxy.Close)
		s := open(t, options(proxy.Address()))
		fill(t, s)
		mirror(t, first, second)
		a := nextAppend(t, s, 1, []byte("x"))
		proxy.SetTarget(second.Address())
		proxy.Cut()
		var r *store.Reply
		for r == nil || r.Status == store.Failed { // the cut connection
			r = s.Do(t.Context(), &store.Call{Timeout: patience, Append: a})
		}
		if r.Status != store.Refused || r.Identity == a.Lead.Identity || r.Lead.Last != a.Guard.Last {
			t.Fatalf("an append on another cluster: %+v", r)
		}
		attestThere(t, s, r.Identity, a)
	})
}

func attestThere(t *testing.T, s *stores.Log, identity string, a *store.Append) {
	t.Helper()
	do(t, s, store.Refused, &store.Call{Attest: &store.Attest{Identity: a.Lead.Identity, Node: 1}})
	adopt := *a
	adopt.Lead = appendAt(identity, a.Guard, 2, []byte("x")).Lead
	adopt.Adopt, adopt.Voters = true, []core.NodeID{1, 2}
	do(t, s, store.Refused, &store.Call{Append: &adopt})
	for _, n := range adopt.Voters {
		do(t, s, store.Refused, &store.Call{Append: &adopt})
		do(t, s, store.OK, &store.Call{Attest: &store.Attest{Identity: identity, Node: n}})
	}
	do(t, s, store.OK, &store.Call{Append: &adopt})
	r := do(t, s, store.OK, &store.Call{Fetch: &store.Fetch{MaxBytes: 1 << 20}})
	if r.Lead.Identity != identity || len(r.Attested) != 2 || r.Lead.Last != a.Guard.Last+1 {
		t.Errorf("after the adoption: %+v", r)
	}
}

// TestOlderCopy puts an older copy of its data under a server. Its identity stays, so
// the store passes on what the server says, which is less than a replica's mark;
// and it warns.
func TestOlderCopy(t *testing.T) {
	eachEtcd(t, func(t *testing.T, server *storeserver.Server) {
		var logged bytes.Buffer
		o := options(server.Address())
		o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
		s := open(t, o)
		fill(t, s)
		server.Stop()
		copied := t.TempDir() + "/copy"
		if err := server.Copy(copied); err != nil {
			t.Fatal(err)
		}
		restart(t, server, s)
		do(t, s, store.OK, &store.Call{Append: nextAppend(t, s, 1, []byte("lost"))})
		server.Stop()
		if err := server.RestoreFrom(copied); err != nil {
			t.Fatal(err)
		}
		restart(t, server, s)
		r := do(t, s, store.OK, &store.Call{Fetch: &store.Fetch{After: 10}})
		if r.Lead.Last != 9 || len(r.Entries) != 0 {
			t.Errorf("reply %+v", r)
		}
		if !strings.Contains(logged.String(), "older state") {
			t.Errorf("logged: %s", logged.String())
		}
		fetchSees(t, s, func() {
			do(t, s, store.OK, &store.Call{Append: nextAppend(t, s, 2, []byte("goes on"))})
		})
	})
}

// restart returns when the store is connected again.
func restart(t *testing.T, server *storeserver.Server, s *stores.Log) {
	t.Helper()
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.UntilNil(t, "a confirmation", func() error {
		if r := s.Do(t.Context(), &store.Call{Confirm: &store.Confirm{}}); r.Status != store.OK {
			return errors.New(r.Text)
		}
		return nil
	})
}
