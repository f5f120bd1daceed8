package postgres

import (
	"context"
	"net"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/internal/network/spare"
)

// NewDriver returns the bare driver of a node or a copy for an existing schema. It passes each new connection to wrap.
func NewDriver(url, schema string, direct bool, wrap func(net.Conn) net.Conn) (spare.Driver, error) {
	t, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	dial := t.hosts[0].DialFunc
	t.hosts[0].DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return wrap(conn), nil
	}
	s := newDirectServer(schema, nil)
	if !direct {
		s.listener = nil
	}
	s.start(1, func(ctx context.Context, _ *server) (*pgx.Conn, error) { return connect(ctx, t.hosts) })
	return s, nil
}
