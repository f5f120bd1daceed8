package client

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/internal/network/renewal"
)

// orAnonymous returns a dialer whose connections go without clients.read if a node refuses it but allows anonymous reads.
func (dial Dialer) orAnonymous(anonymous Dialer, logger *slog.Logger) Dialer {
	var once sync.Once
	warn := func(refusal error) {
		once.Do(func() {
			cmp.Or(logger, slog.Default()).Warn("reading without the credential under clients.read", "reason", refusal)
		})
	}
	return func(endpoint string) (Conn, error) {
		with, err := dial(endpoint)
		if err != nil {
			return nil, err
		}
		without, err := anonymous(endpoint)
		if err != nil {
			return nil, errors.Join(err, with.Close())
		}
		return &readerConn{
			with: with, without: without, closeWith: sync.OnceValue(with.Close), closeWithout: sync.OnceValue(without.Close),
			warn: warn, choosing: semaphore.NewWeighted(1),
		}, nil
	}
}

// readerConn tests its credential before the first call, because a stream learns of a refusal too late to be repeated.
type readerConn struct {
	with, without           Conn // the credential; each connects only when it is used
	closeWith, closeWithout func() error
	warn                    func(refusal error)

	choosing *semaphore.Weighted // guards chosen
	chosen   Conn
}

// choose returns the connection for a call. If neither works, the call reports why the credential does not.
func (c *readerConn) choose(ctx context.Context) Conn {
	if c.choosing.Acquire(ctx, 1) != nil {
		return c.with
	}
	defer c.choosing.Release(1)
	if c.chosen != nil {
		return c.chosen
	}
	switch refusal := renewal.TryRead(ctx, c.with); {
	case admitted(refusal):
		c.chosen, _ = c.with, c.closeWithout() // Close reports the error
	case mayRefuseReader(refusal):
		if err := renewal.TryRead(ctx, c.without); admitted(err) {
			c.warn(refusal)
			c.chosen, _ = c.without, c.closeWith()
		} else if denied(err) {
			c.chosen, _ = c.with, c.closeWithout()
		}
	}
	if c.chosen == nil {
		return c.with
	}
	return c.chosen
}

// admitted reports whether a node has accepted the caller. It checks that before it says that it is not ready.
func admitted(err error) bool { return err == nil || unanswered(err) && isRefusal(err) }

// mayRefuseReader includes broken connections, because a refused certificate can look like one. It excludes slow and busy nodes.
func mayRefuseReader(err error) bool {
	return denied(err) || unanswered(err) && !isThere(err) && !errors.Is(err, renewal.ErrRenewed)
}

// Outdated passes [renewal.Outdated] on.
func (c *readerConn) Outdated() bool { return renewal.Outdated(c.with) }

func (c *readerConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	return c.choose(ctx).Invoke(ctx, method, args, reply, options...)
}

func (c *readerConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.choose(ctx).NewStream(ctx, desc, method, options...)
}

func (c *readerConn) Close() error { return errors.Join(c.closeWith(), c.closeWithout()) }
