//go:build setup

package s3

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/logtest"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// between is what may stand before the storage.
type between struct {
	to     string
	delay  atomic.Int64 // of a request, in nanoseconds
	repeat atomic.Bool  // the next write of the index: its first answer is lost
	noTag  bool
	plain  bool // conditions are not implemented
}

func (p *between) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	time.Sleep(time.Duration(p.delay.Load()))
	if p.plain && r.Header.Get("If-None-Match")+r.Header.Get("If-Match") != "" {
		w.WriteHeader(http.StatusNotImplemented)
		_, _ = io.WriteString(w, `<Error><Code>NotImplemented</Code><Message>A header implies what is not implemented</Message></Error>`)
		return
	}
	if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, "/index") && p.repeat.Swap(false) {
		p.pass(httptest.NewRecorder(), r, body)
	}
	p.pass(w, r, body)
}

func (p *between) pass(w http.ResponseWriter, r *http.Request, body []byte) {
	q := r.Clone(r.Context())
	q.RequestURI, q.URL.Scheme, q.URL.Host = "", "http", p.to
	q.Body, q.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	answer, err := http.DefaultTransport.RoundTrip(q)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer answer.Body.Close()
	for name, values := range answer.Header {
		if !p.noTag || name != "Etag" {
			w.Header()[name] = values
		}
	}
	w.WriteHeader(answer.StatusCode)
	_, _ = io.Copy(w, answer.Body)
}

// behind starts a storage behind p.
func behind(t *testing.T, p *between) Options {
	t.Helper()
	s, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.S3, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	p.to = s.Address()
	h := httptest.NewServer(p)
	t.Cleanup(h.Close)
	return siteOptions(logtest.Site{Address: h.Listener.Addr().String(), Place: "x", ClusterID: "c"})
}

func connected(t *testing.T, o Options) *bucket {
	t.Helper()
	b, err := connect(o, 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// Something repeats a write whose answer it lost. The second one is refused, and yet nothing that the
// index names may be removed.
func TestAWriteThatWasRepeatedCounts(t *testing.T) {
	p := &between{}
	b := connected(t, behind(t, p))
	s, err := b.Look(t.Context(), store.Range{})
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"e/1", "e/2", "e/3"} {
		p.repeat.Store(i > 0)
		change := &store.Change{Server: s.Server, Version: s.Version, Head: []byte(name), Write: []store.Cell{{Name: name, Value: make([]byte, indexBytes/2+1)}}}
		if _, err := b.Change(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		b.work.Wait() // what was to be removed is
		if s, err = b.Look(t.Context(), store.Range{From: "e/", To: "e0", Bytes: 1 << 20, Most: 10}); err != nil || len(s.Cells) != i+1 || string(s.Head) != name {
			t.Fatalf("%d cells behind %q: %v", len(s.Cells), s.Head, err)
		}
	}
}

func TestStorageThatCannotGuardIsRefused(t *testing.T) {
	for want, p := range map[string]*between{"ignores conditional writes": {plain: true}, "has no ETag": {noTag: true}} {
		if _, err := Open(t.Context(), behind(t, p)); !errors.As(err, new(*store.UnfitError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want it to say %q", err, want)
		}
	}
}

// writer appends to a log, one entry after another.
type writer struct {
	log  *stores.Log
	lead *store.Lead
}

func (w *writer) append(ctx context.Context, entries int) *store.Reply {
	next := &store.Lead{Schema: store.Schema, ClusterId: "c", Term: 1, Holder: 1, Identity: w.lead.Identity, Last: w.lead.Last + uint64(entries), AppendId: []byte(rand.Text())}
	a := &store.Append{Guard: store.Position{Term: w.lead.Term, Last: w.lead.Last}, Lead: next}
	for i := range uint64(entries) {
		a.Entries = append(a.Entries, &store.Entry{Index: w.lead.Last + 1 + i, Term: 1, Data: make([]byte, 1000)})
	}
	r := w.log.Do(ctx, &store.Call{Append: a})
	if r.Status == store.OK {
		w.lead = next
	}
	return r
}

func writing(t *testing.T, o Options) *writer {
	t.Helper()
	log, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	w := &writer{log: log, lead: &store.Lead{Identity: log.Do(t.Context(), &store.Call{Confirm: &store.Confirm{}}).Identity}}
	if r := w.append(t.Context(), 1); r.Status != store.OK {
		t.Fatal(r.Text)
	}
	return w
}

// A snapshot gets through while entries are appended without a pause.
func TestASnapshotIsWrittenBesideAppends(t *testing.T) {
	p := &between{}
	w := writing(t, behind(t, p))
	p.delay.Store(int64(10 * time.Millisecond))
	at := w.lead.Last
	done := make(chan *store.Reply)
	go func() {
		done <- w.log.Do(t.Context(), &store.Call{Timeout: 30 * time.Second, Checkpoint: &store.Checkpoint{Term: 1, Snapshot: &store.Snapshot{Index: at, Term: 1, Data: make([]byte, 10<<20)}}})
	}()
	for {
		select {
		case r := <-done:
			if r.Status != store.OK {
				t.Errorf("after %d appends: %s", w.lead.Last, r.Text)
			}
			return
		default:
			if r := w.append(t.Context(), 1); r.Status != store.OK {
				t.Fatal(r.Text)
			}
		}
	}
}

// Who has much to read gets as much as there is time for, and goes on from there.
func TestALongLogIsReadInParts(t *testing.T) {
	p := &between{}
	w := writing(t, behind(t, p))
	for w.lead.Last < 8_000 {
		if r := w.append(t.Context(), 500); r.Status != store.OK {
			t.Fatal(r.Text)
		}
	}
	p.delay.Store(int64(100 * time.Millisecond))
	for after, calls := uint64(0), 0; after < w.lead.Last; calls++ {
		r := w.log.Do(t.Context(), &store.Call{Timeout: time.Second, Fetch: &store.Fetch{After: after, MaxBytes: core.MaxFetchBytes}})
		if after += uint64(len(r.Entries)); calls == 30 {
			t.Fatalf("read up to %d of %d: %s", after, w.lead.Last, r.Text)
		}
	}
}
