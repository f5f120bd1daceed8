package fence

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// countingStream is the stream of the leader of "a" under fence 1.
type countingStream struct {
	grpc.ServerStream
	transfers chan struct{}
}

func (s countingStream) Context() context.Context {
	return metadata.NewIncomingContext(context.Background(), metadata.Pairs(ScopeHeader, "a", FenceHeader, "1"))
}

func (s countingStream) RecvMsg(m any) error { return s.SendMsg(m) }

func (s countingStream) SendMsg(any) error {
	s.transfers <- struct{}{}
	return nil
}

// What fails on a stream that is cut is not done behind the handler's back.
func TestAStreamThatIsCutTransfersNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, stream := newGuard(t, Options{}), countingStream{transfers: make(chan struct{}, 2)}
		_ = g.StreamServerInterceptor(Rules{})(nil, stream, &grpc.StreamServerInfo{}, func(_ any, s grpc.ServerStream) error {
			ok(t, g.Observe("a", 2))
			stale(t, s.SendMsg(nil), 1, 2)
			stale(t, s.RecvMsg(nil), 1, 2)
			return nil
		})
		if synctest.Wait(); len(stream.transfers) > 0 {
			t.Errorf("%d messages were transferred", len(stream.transfers))
		}
	})
}

// A handler may have said how long its answer is, before that was replaced by the refusal.
func TestARefusalHasItsOwnLength(t *testing.T) {
	g := newGuard(t, Options{})
	h := g.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "2")
		_ = g.Observe("a", 2)
		_, _ = w.Write([]byte("ok"))
	}), nil)
	s := httptest.NewServer(h)
	defer s.Close()
	answer, err := post(With(t.Context(), Authority{Scope: "a", Fence: 1}), &http.Client{Transport: Transport(s.Client().Transport)}, s.URL, nil)
	ok(t, err)
	defer answer.Body.Close()
	if _, found := StaleResponse(answer); !found {
		t.Errorf("%s, and no refusal can be read", answer.Status)
	}
}

// silentStream is a stream whose client stays connected but sends nothing. An outer interceptor has replaced its context.
type silentStream struct {
	grpc.ServerStream
	ctx    context.Context
	closed chan struct{}
}

func (s silentStream) Context() context.Context { return s.ctx }

func (s silentStream) RecvMsg(any) error {
	<-s.closed
	return io.EOF
}

func TestAStreamIsCutAfterItsContextHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(t, Options{})
		ctx, timeOut := context.WithCancel(countingStream{}.Context())
		stream := silentStream{ctx: ctx, closed: make(chan struct{})}
		defer close(stream.closed)
		go func() {
			_ = g.StreamServerInterceptor(Rules{})(nil, stream, &grpc.StreamServerInfo{}, func(_ any, s grpc.ServerStream) error {
				return s.RecvMsg(nil)
			})
		}()
		synctest.Wait()
		timeOut()
		synctest.Wait()
		ok(t, g.Admit(t.Context(), "a", 2))
	})
}

func TestACallStaysAdmittedAfterItsClientHasGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, written := newGuard(t, Options{}), make(chan struct{})
		ctx, leave := context.WithCancel(countingStream{}.Context())
		go func() {
			_, _ = g.UnaryServerInterceptor(Rules{})(ctx, nil, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) {
				leave()
				return <-written, nil
			})
		}()
		synctest.Wait()
		if err := g.Admit(t.Context(), "a", 2); !errors.As(err, new(*NotReadyError)) {
			t.Errorf("the successor got %v while the handler was running", err)
		}
		close(written)
		ok(t, g.Admit(t.Context(), "a", 2))
	})
}

type panickingWriter struct{ http.ResponseWriter }

func (panickingWriter) Write([]byte) (int, error) { panic(http.ErrAbortHandler) }

// The guard writes to a writer without deadlines from another goroutine, where a panic would end the process.
func TestAPanicOfTheWriterReachesTheServer(t *testing.T) {
	g, r := newGuard(t, Options{}), httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set(ScopeHeader, "a")
	r.Header.Set(FenceHeader, "1")
	defer func() {
		if recover() == nil {
			t.Error("the panic was lost")
		}
		ok(t, g.Admit(t.Context(), "a", 2))
	}()
	g.Handler(http.NotFoundHandler(), nil).ServeHTTP(panickingWriter{httptest.NewRecorder()}, r)
}
