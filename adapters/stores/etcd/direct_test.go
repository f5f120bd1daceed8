//go:build setup

package etcd

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// After a lost connection, one renewal finds its way past a silent member.
func TestRenewalPassesASilentMember(t *testing.T) {
	t.Parallel()
	server := startEtcd(t, storeserver.Options{Binary: binaries["3.4"]})
	var paths [2]*storeserver.Proxy
	for i := range paths {
		path, err := storeserver.NewProxy(server.Address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(path.Close)
		paths[i] = path
	}
	paths[0].Hold(true)
	s, err := OpenDirect(t.Context(), stores.DirectOptions{URL: "etcd://" + paths[0].Address() + "," + paths[1].Address()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	renew := &store.Renew{Identity: do(t, s, store.OK, &store.Call{Confirm: &store.Confirm{}}).Identity, Renewals: []store.Renewal{{Session: 1, Number: 1}}}
	paths[1].Cut()
	if s.Do(t.Context(), &store.Call{Timeout: patience, Renew: renew}).Status != store.OK { // it may have been sent on the lost connection
		do(t, s, store.OK, &store.Call{Renew: renew})
	}
}

func TestRenewalsLeaveNoLeasesBehind(t *testing.T) {
	t.Parallel()
	server := startEtcd(t, storeserver.Options{Binary: binaries["3.4"]})
	s, err := OpenDirect(t.Context(), stores.DirectOptions{URL: "etcd://" + server.Address()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	raw := rawClient(t, server)
	write := func(r *store.Renew, leases int) {
		do(t, s, store.OK, &store.Call{Renew: r})
		poll.Until(t, fmt.Sprint(leases, " leases"), func() bool {
			all, err := raw.Leases(t.Context())
			return err == nil && len(all.Leases) == leases
		})
	}
	write(&store.Renew{Countdowns: map[string]time.Duration{"a": time.Hour, "b": time.Hour}}, 1)
	for range 5 {
		write(&store.Renew{Countdowns: map[string]time.Duration{"a": time.Hour}}, 2) // b keeps the first
	}
	write(&store.Renew{DropHints: []string{"a", "b"}}, 0)
}
