//go:build setup

package redisfence_test

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/fence/redisfence"
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// lossy loses the reply to the next script, after the server has run it.
type lossy struct {
	net.Conn
	armed  *atomic.Bool
	losing atomic.Bool
}

func (c *lossy) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "evalsha") && c.armed.Swap(false) {
		c.losing.Store(true)
	}
	return c.Conn.Write(p)
}

func (c *lossy) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.losing.Load() {
		_ = c.Close()
		return 0, io.EOF
	}
	return n, err
}

func slots(addresses ...string) func(context.Context) ([]redis.ClusterSlot, error) {
	return func(context.Context) (all []redis.ClusterSlot, _ error) {
		size := 16384 / len(addresses)
		for i, address := range addresses {
			all = append(all, redis.ClusterSlot{Start: i * size, End: (i+1)*size - 1, Nodes: []redis.ClusterNode{{Addr: address}}})
		}
		return all, nil
	}
}

// A client for Sentinel is a *redis.Client or a *redis.ClusterClient too.
func TestNoClientRepeatsAnEffect(t *testing.T) {
	server := start(t)
	direct, _ := connect(t, server)
	address, charge := server.Address(), redisfence.NewEffect(`return redis.call('INCRBY', keys[1], args[1])`)
	for kind, open := range map[string]func(dialer) redis.UniversalClient{
		"client": func(d dialer) redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: address, Dialer: d}) },
		"ring": func(d dialer) redis.UniversalClient {
			return redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": address}, Dialer: d})
		},
		"cluster": func(d dialer) redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: slots(address), Dialer: d, MaxRetries: 3})
		},
	} {
		t.Run(kind, func(t *testing.T) {
			var armed atomic.Bool
			client := open(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return &lossy{Conn: conn, armed: &armed}, nil
			})
			defer func() { ok(t, client.Close()) }()
			g, err := redisfence.New(client, kind)
			ok(t, err)
			ok(t, direct.ScriptFlush(t.Context()).Err())
			ok(t, g.Admit(t.Context(), "s", 7))
			key := g.Key("s", "charged")
			_, err = charge.Run(t.Context(), g, "s", 7, []string{key}, 1)
			ok(t, err)

			armed.Store(true)
			_, err = charge.Run(t.Context(), g, "s", 7, []string{key}, 100)
			if got := direct.Get(t.Context(), key).Val(); got != "101" || err == nil {
				t.Errorf("%s was charged, want 101; the error is %v, want the lost reply", got, err)
			}
			armed.Store(true)
			ok(t, g.Admit(t.Context(), "s", 8)) // it has no effect, so it is retried
			_, err = charge.Run(t.Context(), g, "s", 7, []string{key}, 1)
			stale(t, err, 7, 8)
		})
	}
}

func TestFitChecksEveryNode(t *testing.T) {
	good, bad := start(t).Address(), start(t, "--no-appendfsync-on-rewrite", "yes").Address()
	for _, client := range []redis.UniversalClient{
		redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": good, "b": bad}}),
		redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: slots(good, bad)}),
	} {
		g, err := redisfence.New(client, "app:")
		ok(t, err)
		if err := g.Fit(t.Context()); err == nil || !strings.Contains(err.Error(), bad+": redisfence: no-appendfsync-on-rewrite is yes") {
			t.Errorf("%T: %v", client, err)
		}
		ok(t, client.Close())
	}
}
