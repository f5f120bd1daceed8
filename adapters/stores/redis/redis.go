// Package redis stores the log on a single Redis primary, which must keep every write that it acknowledges
// (docs/operate/stores.md). Each call is one Lua script, which Redis runs atomically and writes to its append-only file
// as one transaction.
//
// Each script first checks that the server is a primary with an append-only file, and reads the server's identity:
// run_id, which a restart changes, and master_replid, which a promotion changes. The setting appendfsync always is
// checked every second. With it Redis shows only synced data, so a read needs no further proof of durability.
package redis

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/spare"
	"github.com/omnirelay/leadership/internal/storage/oldlayout"
)

const (
	connections = 8 // calls under way at once; more wait for one to end
	deadAfter   = 2 * time.Second
	lateWithin  = 5 * time.Second // how long a connection waits for an answer after its call has ended
)

// Options say where the log lies and how it is reached. adapters/config checks them.
type Options struct {
	Address            string // host:port of the primary, or the absolute path of its socket
	Username, Password string // a password alone is that of the user named default
	DB                 int
	Prefix             string      // of every key; no other program may use it
	TLS                *tls.Config // nil: plain TCP
	ClusterID          string      // of the registry

	// Credentials, if not nil, replaces Password and TLS, so that they can be rotated while the log is open.
	Credentials stores.Credentials

	monotonic bool // see [store.Client.MonotonicOnly]
}

// server is one primary as stores.Cells.
type server struct {
	client *redis.Client
	keys   []string                    // the head (a hash), the names of all cells (a sorted set) and their values (a hash)
	direct bool                        // the registry is in direct mode
	name   string                      // tells its own notifications from those of others
	passed atomic.Pointer[examination] // the latest one

	monotonic bool
	another   func() *server // returns a new client with the same settings
}

// silence keeps the library from printing what its calls return as errors as well.
var silence = sync.OnceFunc(logging.Disable)

// Open is stores.Open for a single primary with AOF always, without Sentinel or Cluster.
func Open(ctx context.Context, o Options) (*stores.Log, error) {
	if o.ClusterID != store.DirectCluster { // an application may have set the library's one logger
		silence()
	}
	if o.Credentials == nil {
		o.Credentials = stores.Secrets{Password: o.Password, TLS: o.TLS}
	}
	s := newServer(o, rand.Text(), overtime.From(ctx))
	if err := resolve.Await(ctx, s.Addresses()...); err != nil { // first, so that the server is not blamed for a late lookup
		return nil, errors.Join(err, s.Close())
	}
	stop := context.AfterFunc(ctx, func() { _ = s.client.Close() }) // the library heeds only deadlines
	log, err := stores.Open(ctx, spare.New(s), o.ClusterID, func(ctx context.Context) error { return s.checkPrefix(ctx, o.Prefix) })
	if !stop() {
		return nil, fmt.Errorf("the server has not answered: %w", ctx.Err())
	}
	return log, err
}

// newServer returns a client that has no connection yet.
func newServer(o Options, name string, contact *overtime.Contact) *server {
	s := &server{name: name, keys: []string{o.Prefix + "head", o.Prefix + "names", o.Prefix + "cells"}, direct: o.ClusterID == store.DirectCluster, monotonic: o.monotonic}
	s.another = func() *server { return newServer(o, name, contact) }
	s.client = redis.NewClient(&redis.Options{
		Addr: o.Address, DB: o.DB, DialTimeout: deadAfter,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer(o.Credentials.Current().TLS, contact)(ctx, network, address)
			if err != nil {
				return newFailedDial(err), nil
			}
			return conn, nil
		},
		CredentialsProvider: func() (string, string) { return o.Username, o.Credentials.Current().Password },
		// Everything is tried once: only the caller can find out what an unanswered call did.
		MaxRetries: -1, DialerRetries: 1,
		// The deadline is that of the call.
		ReadTimeout: -1, WriteTimeout: -1, PoolTimeout: time.Hour, ContextTimeoutEnabled: true,
		PoolSize: connections, MaxActiveConns: connections, PipelinePoolSize: -1,
		// A new login may fail, as with a token that has expired.
		ConnMaxIdleTime: -1,
		// Flat replies, and nothing pushed.
		Protocol: 2, DisableIdentity: true, MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	return s
}

// Spare is part of [spare.Driver]. Every answer names its server, so the new client can rely on the latest examination.
func (s *server) Spare() spare.Driver {
	next := s.another()
	next.passed.Store(s.passed.Load())
	return next
}

// checkPrefix refuses a prefix that has no head, but keys of release 0.1. An import leaves those keys in place.
func (s *server) checkPrefix(ctx context.Context, prefix string) error {
	if sight, err := s.Look(ctx, store.Range{}); err != nil || len(sight.Head) > 0 {
		return err
	}
	for _, name := range []string{"lead", "entries", "snapshot", "audit"} {
		kind, err := s.client.Type(ctx, prefix+name).Result()
		if err != nil {
			return s.explain(err)
		}
		if kind != "none" {
			return oldlayout.Refusal("prefix", prefix)
		}
	}
	return nil
}

// dialer makes connections that notice within about deadAfter that the other
// machine is gone, idle or not. A server that is merely slow is waited for.
func dialer(config *tls.Config, contact *overtime.Contact) func(context.Context, string, string) (net.Conn, error) {
	plain := &net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: deadAfter / 2, Interval: deadAfter / 2, Count: 1},
		Control: func(network, address string, c syscall.RawConn) error {
			if network == "unix" {
				return nil
			}
			return boundSilence(network, address, c)
		},
	}
	dial := contact.Dialer(resolve.Dialer(plain))
	if config == nil {
		return dial
	}
	secure := resolve.WithTLS(dial, 0, config)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := secure(ctx, network, address)
		if _, is := errors.AsType[x509.UnknownAuthorityError](err); is {
			err = fmt.Errorf("%w; name the CA that signed it with ca=FILE in the URL, or registry.redis.tls.ca on a node", err)
		}
		return conn, err
	}
}

// failedDial reports a dial's error when the connection is first used. After a few failed dials the library would try
// only once a second, and so miss the return of the server.
type failedDial struct {
	net.Conn
	err error
}

func newFailedDial(err error) failedDial {
	unused, _ := net.Pipe()
	return failedDial{unused, err}
}

func (f failedDial) Read([]byte) (int, error)  { return 0, f.err }
func (f failedDial) Write([]byte) (int, error) { return 0, f.err }

// Addresses lets [stores.Open] resolve the server's name.
func (s *server) Addresses() []string { return []string{s.client.Options().Addr} }

// Close is part of stores.Cells.
func (s *server) Close() error {
	if err := s.client.Close(); !errors.Is(err, redis.ErrClosed) {
		return err
	}
	return nil
}
