package api

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
)

// closingWriter is a connection that closes after a number of calls.
type closingWriter struct {
	http.ResponseWriter
	calls int
}

func (w *closingWriter) call() error {
	if w.calls--; w.calls < 0 {
		return net.ErrClosed
	}
	return nil
}

func (w *closingWriter) SetWriteDeadline(time.Time) error { return w.call() }
func (w *closingWriter) Write(p []byte) (int, error)      { return len(p), w.call() }
func (w *closingWriter) FlushError() error                { return w.call() }

func TestAReaderCanLeaveAtEachStepOfAWrite(t *testing.T) {
	s := New(service.New(service.Options{Source: apitest.New(t), WriteTimeout: time.Hour}), Options{})
	for calls, want := range []error{streams.ErrLeft, streams.ErrLeft, streams.ErrLeft, streams.ErrLeft, nil} {
		if err := s.writeAndFlush(&closingWriter{calls: calls}, []byte("x")); !errors.Is(err, want) {
			t.Errorf("a connection that closes after %d calls gives %v, want %v", calls, err, want)
		}
	}
	if err := s.writeAndFlush(httptest.NewRecorder(), nil); !errors.Is(err, http.ErrNotSupported) {
		t.Errorf("a writer without deadlines gives %v", err)
	}
}
