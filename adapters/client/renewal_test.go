package client

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// expiredConn refuses calls as a node does after the certificate has expired. Its streams wait for their context.
type expiredConn struct {
	closed       bool
	refusesTrial bool
}

func (c *expiredConn) Invoke(_ context.Context, method string, _, _ any, _ ...grpc.CallOption) error {
	if method == controlpb.LeadershipMeshService_ListNodes_FullMethodName && !c.refusesTrial {
		return nil
	}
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
		var files certificateFiles
		files.issue(90 * day)
		var mu sync.Mutex // a trial dials in its own goroutine
		var dialled []*expiredConn
		pool := newConnections(files.dialer(slog.DiscardHandler, func(string) (Conn, error) {
			mu.Lock()
			defer mu.Unlock()
			dialled = append(dialled, &expiredConn{})
			return dialled[len(dialled)-1], nil
		}))
		use := func(dials int) Conn {
			t.Helper()
			conn, err := pool.use("node:1")
			mu.Lock()
			defer mu.Unlock()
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
		files.issue(90 * day)
		use(1) // the old certificate is proven, and has a month left
		time.Sleep(23 * day)
		synctest.Wait()
		conn := use(3) // the second was the trial
		if err := events.RecvMsg(nil); status.Code(err) != codes.Unavailable || !dialled[0].closed {
			t.Errorf("the old stream ended with %v, and its connection is closed: %v", err, dialled[0].closed)
		}

		files.issue(66 * day) // it ends a day earlier
		if err := conn.Invoke(t.Context(), "", nil, nil); status.Code(err) != codes.Unavailable {
			t.Errorf("the refusal of a replaced certificate is final: %v", err)
		}
		use(4)
	})
}

type certificateFiles struct{ dates atomic.Pointer[[2]time.Time] }

func (f *certificateFiles) issue(valid time.Duration) {
	f.dates.Store(&[2]time.Time{time.Now(), time.Now().Add(valid)})
}

func (f *certificateFiles) validity() (from, until time.Time) {
	dates := f.dates.Load()
	return dates[0], dates[1]
}

func (f *certificateFiles) dialer(log slog.Handler, dial Dialer) Dialer {
	return dial.renewing(f.validity, slog.New(log))
}

// A client with only clients.read has further layers around its connections.
func TestAReaderThatOnlyPollsLeavesItsOldConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var files certificateFiles
		files.issue(time.Hour)
		dial := func(string) (Conn, error) { return &expiredConn{}, nil }
		pool := newConnections(files.dialer(slog.DiscardHandler, dial).orAnonymous(dial, nil).explaining("only for reading"))
		poll := func() *connection {
			conn, err := pool.use("node:1")
			if err != nil {
				t.Fatal(err)
			}
			conn.release()
			synctest.Wait()
			return conn
		}
		first := poll()
		files.issue(2 * time.Hour)
		time.Sleep(45 * time.Minute)
		poll() // starts the trial
		if poll() == first {
			t.Error("the connection with the old certificate is still used")
		}
	})
}

// Nodes warn of a certificate of one hour after 45 minutes.
func TestAClientThatOnlyWatchesLeavesItsOldConnection(t *testing.T) {
	for renewed, limit := range map[time.Duration]time.Duration{time.Minute: 45 * time.Minute, 50 * time.Minute: 51 * time.Minute} {
		virtual.Test(t, func(t *testing.T) {
			var files certificateFiles
			files.issue(time.Hour)
			time.AfterFunc(renewed, func() { files.issue(time.Hour) })
			conn, _ := files.dialer(slog.DiscardHandler, func(string) (Conn, error) { return &expiredConn{}, nil })("node:1")
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			events, _ := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "")
			if err := events.RecvMsg(nil); status.Code(err) != codes.Unavailable {
				t.Errorf("with a renewal after %v, the stream ended with %v", renewed, err)
			}
		})
	}
}

func TestARefusedRenewalEndsNoStream(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var files certificateFiles
		var trusted atomic.Bool
		var log strings.Builder
		files.issue(time.Hour)
		dial := files.dialer(slog.NewTextHandler(&log, nil), func(string) (Conn, error) {
			return &expiredConn{refusesTrial: !trusted.Load()}, nil
		})
		conn, _ := dial("node:1")
		events, _ := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "")
		files.issue(2 * time.Hour)
		renewed, _ := dial("node:2")
		if err := renewed.Invoke(t.Context(), "", nil, nil); status.Code(err) != codes.Unauthenticated {
			t.Errorf("the refusal of the renewed certificate became %v", err)
		}

		began := time.Now()
		time.AfterFunc(55*time.Minute, func() { trusted.Store(true) })
		err := events.RecvMsg(nil)
		if took := time.Since(began); status.Code(err) != codes.Unavailable || took < 55*time.Minute || took > 57*time.Minute {
			t.Errorf("the stream ended after %v with %v", took, err)
		}
		if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "Unauthenticated") {
			t.Errorf("want one warning with the cause, got %q", text)
		}
	})
}

func TestANodeThatIsDownHidesNoRefusedCertificate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const expired, down = "remote error: tls: expired certificate", "connection refused"
		c := newClient(t, "alice", []*node{newRegistry(t, "a").serve()})
		for _, step := range []struct{ address, err, want string }{{"a:1", down, down}, {"b:1", expired, expired}, {"a:1", down, expired}, {"b:1", down, down}} {
			c.uplink().noteTrouble(step.address, false, status.Error(codes.Unavailable, step.err))
			if w, _ := c.waits.obstacleHere(nil); w.Detail != "no node serves this process: "+step.want {
				t.Errorf("after %+v, the reason is %q", step, w.Detail)
			}
		}
	})
}
