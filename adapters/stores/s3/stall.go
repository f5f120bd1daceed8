package s3

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/network/resolve"
)

// stallTimeout ends a transfer that makes no progress. A file can take any time as a whole, and net/http has no timeout for a body.
const stallTimeout = 30 * time.Second

// endStalls returns a dialer whose connections fail after [stallTimeout] without progress.
func endStalls(dial resolve.DialFunc) resolve.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &stallConn{Conn: conn}, nil
	}
}

type stallConn struct {
	net.Conn
	stalled atomic.Bool // net/http then closes the connection, and may report the error of the other direction
}

func (c *stallConn) Read(p []byte) (int, error)  { return c.transfer(c.Conn.Read, p) }
func (c *stallConn) Write(p []byte) (int, error) { return c.transfer(c.Conn.Write, p) }

// transfer extends both deadlines, because net/http already waits for the response during an upload.
func (c *stallConn) transfer(move func([]byte) (int, error), p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // move reports a closed connection
	n, err := move(p)
	if errors.Is(err, os.ErrDeadlineExceeded) || err != nil && c.stalled.Load() {
		c.stalled.Store(true)
		err = fmt.Errorf("the transfer stalled for %v: %w", stallTimeout, err)
	}
	return n, err
}
