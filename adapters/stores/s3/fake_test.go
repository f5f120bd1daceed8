package s3

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
)

// fakeStorage is a bucket in memory with conditional writes. Its ETags are random, as with server-side encryption.
type fakeStorage struct {
	// intercept, if set, may answer a request in place of the storage, and reports whether it did.
	intercept   atomic.Pointer[interceptor]
	indexWrites atomic.Int64 // that were requested

	mu      sync.Mutex
	objects map[string]fakeObject
}

type interceptor func(w http.ResponseWriter, r *http.Request, serve func(http.ResponseWriter)) bool

type fakeObject struct {
	header  http.Header
	content []byte
}

func (f *fakeStorage) set(i interceptor) { f.intercept.Store(&i) }

func writesIndex(r *http.Request) bool {
	return r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/index")
}

func s3Error(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, `<?xml version="1.0" encoding="UTF-8"?><Error><Code>%s</Code></Error>`, code)
	return true
}

// RoundTrip answers without a network, so that the tests can run in virtual time.
func (f *fakeStorage) RoundTrip(r *http.Request) (*http.Response, error) {
	var body bytes.Buffer
	if r.Body != nil {
		defer r.Body.Close()
		if _, err := body.ReadFrom(r.Body); err != nil {
			return nil, err
		}
	}
	w := httptest.NewRecorder()
	f.answer(w, r, body.Bytes())
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	response := w.Result()
	response.Request = r
	return response, nil
}

func (f *fakeStorage) answer(w http.ResponseWriter, r *http.Request, body []byte) {
	if writesIndex(r) {
		f.indexWrites.Add(1)
	}
	serve := func(w http.ResponseWriter) { f.serve(w, r, body) }
	if i := f.intercept.Load(); i == nil || *i == nil || !(*i)(w, r, serve) {
		serve(w)
	}
}

func (f *fakeStorage) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	o, exists := f.objects[r.URL.Path]
	matches := func(condition string) bool {
		value := strings.Trim(r.Header.Get(condition), `"`)
		return exists && (value == "*" || `"`+value+`"` == o.header.Get("ETag"))
	}
	switch r.Method {
	case http.MethodDelete:
		delete(f.objects, r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	case http.MethodPut:
		if matches("If-None-Match") || r.Header.Get("If-Match") != "" && !matches("If-Match") {
			s3Error(w, http.StatusPreconditionFailed, "PreconditionFailed")
			return
		}
		w.Header().Set("ETag", `"`+rand.Text()+`"`)
		f.objects[r.URL.Path] = fakeObject{content: body, header: http.Header{
			"Etag": {w.Header().Get("ETag")}, writeIDHeader: {r.Header.Get(writeIDHeader)}, "Content-Type": {"application/octet-stream"},
			"Content-Length": {fmt.Sprint(len(body))}, "Last-Modified": {time.Now().UTC().Format(http.TimeFormat)},
		}}
	default:
		switch {
		case r.URL.Query().Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult/>")
		case !exists:
			s3Error(w, http.StatusNotFound, "NoSuchKey")
		case matches("If-None-Match"):
			w.WriteHeader(http.StatusNotModified)
		default:
			maps.Copy(w.Header(), o.header)
			_, _ = w.Write(o.content)
		}
	}
}

// open opens a log on the storage.
func (f *fakeStorage) open(t *testing.T) (*stores.Log, error) {
	t.Helper()
	f.objects = map[string]fakeObject{}
	// With https, the library sends content without chunk signatures.
	b, err := connect(Options{Endpoint: "https://127.0.0.1:1", Region: "here", Bucket: "bucket", Prefix: "/log/", AccessKey: "key", SecretKey: "secret"}, 1)
	if err != nil {
		t.Fatal(err)
	}
	b.transport.current().RegisterProtocol("https", f)
	log, err := stores.Open(t.Context(), b, "c", b.probe)
	if err == nil {
		t.Cleanup(func() { _ = log.Close() })
	}
	return log, err
}

// virtual runs a subtest in virtual time.
func virtual(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// openFake returns a storage, a log on it, and a call that writes the index once.
func openFake(t *testing.T, i interceptor) (*fakeStorage, *stores.Log, *store.Call) {
	t.Helper()
	f := &fakeStorage{}
	f.set(i)
	log, err := f.open(t)
	if err != nil {
		t.Fatal(err)
	}
	identity := wantStatus(t, log, &store.Call{Confirm: &store.Confirm{}}, store.OK, "").Identity
	f.indexWrites.Store(0)
	return f, log, &store.Call{Attest: &store.Attest{Identity: identity, Node: 1}}
}

func wantStatus(t *testing.T, log *stores.Log, c *store.Call, status store.Status, text string) *store.Reply {
	t.Helper()
	r := log.Do(t.Context(), c)
	if r.Status != status || !strings.Contains(r.Text, text) {
		t.Fatalf("status %d (%s), want %d (%s)", r.Status, r.Text, status, text)
	}
	return r
}
