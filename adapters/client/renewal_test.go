package client

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/base/virtual"
)

// expiredConn refuses calls as a node does after the certificate has expired. Its streams wait for their context.
type expiredConn struct{ closed bool }

func (*expiredConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Unauthenticated, "expired")
}

func (*expiredConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return idleStream{ctx: ctx}, nil
}

func (c *expiredConn) Close() error { c.closed = true; return nil }

type idleStream struct {
	grpc.ClientStream
	ctx context.Context
}

func (s idleStream) RecvMsg(any) error { <-s.ctx.Done(); return s.ctx.Err() }

func TestConnectionsAreReplacedBeforeTheirCertificateExpires(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		from, until := time.Now(), time.Now().Add(90*day)
		var dialled []*expiredConn
		pool := newConnections(newRenewal(func() (_, _ time.Time) { return from, until }, slog.New(slog.DiscardHandler)).dialer(func(string) (Conn, error) {
			dialled = append(dialled, &expiredConn{})
			return dialled[len(dialled)-1], nil
		}))
		use := func(dials int) Conn {
			t.Helper()
			conn, err := pool.use("node:1")
			if err != nil || len(dialled) != dials {
				t.Fatalf("%d connections were made, want %d: %v", len(dialled), dials, err)
			}
			conn.release()
			return conn
		}
		events, _ := use(1).NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "")
		if err := use(1).Invoke(t.Context(), "", nil, nil); status.Code(err) != codes.Unauthenticated {
			t.Errorf("without a new certificate, a refusal became %v", err)
		}

		time.Sleep(60 * day)
		from, until = time.Now(), time.Now().Add(90*day)
		use(1) // the old certificate is proven, and has a month left
		time.Sleep(23 * day)
		conn := use(2)
		if err := events.RecvMsg(nil); status.Code(err) != codes.Unavailable || !dialled[0].closed {
			t.Errorf("the old stream ended with %v, and its connection is closed: %v", err, dialled[0].closed)
		}

		until = until.Add(-day)
		if err := conn.Invoke(t.Context(), "", nil, nil); status.Code(err) != codes.Unavailable {
			t.Errorf("the refusal of a replaced certificate is final: %v", err)
		}
		use(3)
	})
}
