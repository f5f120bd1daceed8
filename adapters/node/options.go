package node

import (
	"context"
	"log/slog"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/host"
)

// Option changes how [Start] runs a node.
type Option func(*options)

type options struct {
	logger    *slog.Logger
	openStore OpenStore
}

// WithLogger sets the logger. The default is [slog.Default].
func WithLogger(logger *slog.Logger) Option { return func(o *options) { o.logger = logger } }

// Store is an open external store.
type Store interface {
	host.Store
	Close() error
}

// OpenStore makes one attempt to open an external store.
type OpenStore func(ctx context.Context, c *config.Config, logger *slog.Logger) (Store, error)

// WithStore sets how the node opens its external store. It is required unless registry.store is raft.
func WithStore(open OpenStore) Option { return func(o *options) { o.openStore = open } }
