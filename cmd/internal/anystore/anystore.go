// Package anystore opens a registry in direct mode in whichever store a URL names. It links the clients of all three
// stores, so only the commands use it.
package anystore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/redis/go-redis/v9/logging"

	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/adapters/stores/etcd"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/adapters/stores/redis"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

// silenceRedis keeps the library from printing what its calls return as errors as well.
var silenceRedis = sync.OnceFunc(logging.Disable)

// Store is a store that has not been contacted yet.
type Store struct {
	kind, name, url string
	driver          direct.Driver
}

// Parse chooses the driver for a URL. [storeurl.RegistryVariable] may name the registry.
func Parse(url string) (*Store, error) { return ParseNamed(url, "") }

// ParseNamed is like [Parse], but a registry that is not empty replaces the variable.
func ParseNamed(url, registry string) (*Store, error) {
	url, err := storeurl.WithRegistry(url, registry)
	if err != nil {
		return nil, err
	}
	return choose(url)
}

func choose(url string) (*Store, error) {
	u, err := storeurl.Parse(url)
	if err != nil {
		return nil, err
	}
	s := &Store{name: u.String(), url: url}
	switch u.Scheme {
	case "postgres":
		s.kind, s.driver = "postgres", postgres.OpenDirect
	case "etcd", "etcds":
		s.kind, s.driver = "etcd", etcd.OpenDirect
	case "redis", "rediss", "unix":
		s.kind, s.driver = "redis", redis.OpenDirect
		silenceRedis()
	default:
		return nil, fmt.Errorf("unsupported store %s://; use postgres://, etcd://, etcds://, redis:// or rediss://", u.Scheme)
	}
	s.driver = direct.KeepUntrimmed(s.driver)
	return s, nil
}

// String names the store without its credentials.
func (s *Store) String() string { return s.name }

// URL returns the URL with its credentials and the name of the registry.
func (s *Store) URL() string { return s.url }

// OpenExisting opens the log, and creates nothing.
func (s *Store) OpenExisting(ctx context.Context) (*stores.Log, error) {
	return s.driver(ctx, stores.DirectOptions{URL: s.url, Existing: true})
}

// Start starts a copy on the store. It sets o.Store and o.Open.
func (s *Store) Start(ctx context.Context, o direct.Options) (*direct.Copy, error) {
	o.Store, o.Open = s.kind, func(ctx context.Context, logger *slog.Logger) (*stores.Log, error) {
		return s.driver(ctx, stores.DirectOptions{URL: s.url, Logger: logger, Existing: o.Existing})
	}
	c, err := direct.Start(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s, err)
	}
	return c, nil
}

// ReportExit leaves a witness's key in the registry at a [Store.URL]. The next copy that reads it ends the key's sessions.
func ReportExit(ctx context.Context, url string, key witness.Key) error {
	log, err := openUnchecked(ctx, url)
	if err != nil {
		return err
	}
	return reportAndClose(ctx, log, "", key)
}

// PrepareReport does the slow part of [ReportExit], which reveals nothing, and returns the rest. It is a [witness.StoreReporter].
func PrepareReport(ctx context.Context, url string) func(context.Context, witness.Key) error {
	var server string
	log, err := openUnchecked(ctx, url)
	if err == nil {
		server = log.Do(ctx, &store.Call{Trail: &store.Trail{}}).Identity
	}
	return func(ctx context.Context, key witness.Key) error {
		if err == nil && reportAndClose(ctx, log, server, key) == nil {
			return nil
		}
		return ReportExit(ctx, url, key) // the store may have restarted meanwhile
	}
}

func openUnchecked(ctx context.Context, url string) (*stores.Log, error) {
	s, err := choose(url)
	if err != nil {
		return nil, err
	}
	return s.driver(ctx, stores.DirectOptions{URL: url, Existing: true, Unchecked: true})
}

// reportAndClose first asks for the identity of the server if that is empty.
func reportAndClose(ctx context.Context, log *stores.Log, server string, key witness.Key) error {
	defer func() { _ = log.Close() }()
	if r := log.Do(ctx, &store.Call{Renew: &store.Renew{Identity: server, Exit: string(key)}}); r.Status != store.OK {
		return errors.New(r.Text)
	}
	return nil
}
