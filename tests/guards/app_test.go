//go:build setup

package guards_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// serveGo is the Go application. With hidden, middleware keeps the connection's deadlines from the guard.
func serveGo(hidden bool) error {
	marks, err := fence.OpenFile("marks")
	if err != nil {
		return err
	}
	guard, err := fence.New(context.Background(), fence.Options{Marks: marks, Patience: 200 * time.Millisecond})
	if err != nil {
		return err
	}
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	guarded := guard.Handler(http.HandlerFunc(handle), func(r *http.Request) (string, error) { return jobOf(r).scope, nil })
	return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, expire := context.WithCancel(r.Context())
		defer expire()
		switch j := jobOf(r); {
		case j.action == "timeout":
			go func() {
				defer expire()
				_ = poll.For(poll.Limit, func() error { return j.find("begun") })
			}()
			http.TimeoutHandler(guarded, time.Hour, "").ServeHTTP(w, r.WithContext(ctx))
		case hidden:
			guarded.ServeHTTP(hidingWriter{w, w.(http.Flusher)}, r)
		case j.action == "expired":
			ctx = context.WithValue(ctx, expireKey{}, expire)
			fallthrough
		default:
			guarded.ServeHTTP(w, r.WithContext(ctx))
		}
	}))
}

type expireKey struct{}

type hidingWriter struct {
	http.ResponseWriter
	http.Flusher
}

type job struct{ action, scope, fence string }

func jobOf(r *http.Request) job {
	parts := strings.Split(r.URL.Path, "/")
	return job{action: parts[2], scope: parts[3], fence: r.Header.Get(fence.FenceHeader)}
}

func (j job) record(event string) {
	file, err := os.OpenFile(j.scope+".log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	fmt.Fprintln(file, event, j.fence)
}

func (j job) find(event string) error { return find(j.scope+".log", event+" "+j.fence) }

func handle(w http.ResponseWriter, r *http.Request) {
	defer r.Body.Close()
	j := jobOf(r)
	if expire, ok := r.Context().Value(expireKey{}).(context.CancelFunc); ok {
		expire()
	}
	j.record("entered")
	if _, err := io.ReadAll(r.Body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	send := func(size int) bool {
		_, err := w.Write(make([]byte, size))
		w.(http.Flusher).Flush()
		return err == nil
	}
	switch j.action {
	case "fail":
		panic(http.ErrAbortHandler)
	case "large":
		send(16 << 20)
	case "flood", "stream":
		for send(map[string]int{"flood": 1 << 20, "stream": 1}[j.action]) {
			time.Sleep(20 * time.Millisecond)
		}
	case "idle":
		send(1)
		<-r.Context().Done()
	case "late":
		send(1)
		fallthrough
	default:
		j.record("begun")
		for exists(j.scope + ".hold" + j.fence) {
			time.Sleep(20 * time.Millisecond)
		}
		j.record("wrote")
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
