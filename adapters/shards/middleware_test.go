package shards_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

type middleware func(process string, w http.ResponseWriter, r *http.Request, next http.Handler)

// startBehind starts the processes "owner" and "other". The result calls one of them through an ingress.
func startBehind(t *testing.T, around middleware, handler http.HandlerFunc) (get func(url string) (http.Header, string)) {
	cluster := leadershiptest.Start(t, leadershiptest.Options{})
	for _, name := range []string{"owner", "other"} {
		c := cluster.Member(client.Options{MemberID: name, Address: name + ":80"})
		set, err := shards.Open(t.Context(), c, "orders", 1)
		if err != nil {
			t.Fatal(err)
		}
		sharded, listener := set.Handler((*http.Request).UserAgent, cluster.Transport(name), handler), cluster.Listen(name+":80")
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { around(name, w, r, sharded) })}
		t.Cleanup(func() { _ = server.Close() })
		go func() { _ = server.Serve(listener) }()
		if name == "owner" {
			go func() { _ = set.Run(t.Context(), shards.Callbacks{}) }()
			cluster.AwaitLeader(set.Scope(0), c)
		}
	}
	return func(url string) (http.Header, string) {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		r.Header.Set("X-Forwarded-For", "192.0.2.1")
		answer, err := cluster.Transport("ingress").RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		answer.Header.Del("Date")
		return answer.Header, string(body)
	}
}

func setHeaders(process string, w http.ResponseWriter, r *http.Request, next http.Handler) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Header().Set("Cache-Control", "no-store")
	w.Header()["X-Request-ID"] = []string{process}
	w.Header().Add("Vary", "Origin")
	w.Header().Add("Set-Cookie", "session="+process)
	next.ServeHTTP(w, r)
}

func answerWithHeaders(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("hints") {
		w.WriteHeader(http.StatusEarlyHints)
	}
	if r.URL.Query().Has("abort") {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "max-age=60")
	w.Header().Add("Vary", "Accept")
	w.Header().Add("Set-Cookie", "cart=1")
	for _, name := range r.URL.Query()["remove"] {
		w.Header().Del(name)
	}
	fmt.Fprint(w, "hello")
}

type compressingWriter struct {
	http.ResponseWriter
	body io.Writer
}

func (w compressingWriter) Write(p []byte) (int, error) { return w.body.Write(p) }

func compress(_ string, w http.ResponseWriter, r *http.Request, next http.Handler) {
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		body := gzip.NewWriter(w)
		defer func() { _ = body.Close() }()
		w = compressingWriter{w, body}
	}
	next.ServeHTTP(w, r)
}

func TestMiddlewareGivesTheSameAnswerThroughEveryWorker(t *testing.T) {
	for name, around := range map[string]middleware{"headers": setHeaders, "compression": compress} {
		virtual.Run(t, name, func(t *testing.T) {
			get := startBehind(t, around, answerWithHeaders)
			for _, path := range []string{"/", "/?hints", "/?remove=Cache-Control", "/?hints&remove=Set-Cookie&remove=Vary"} {
				want, _ := get("http://owner" + path)
				if got, body := get("http://other" + path); !reflect.DeepEqual(got, want) || body != "hello" {
					t.Errorf("%s: got %q with\n%v, want\n%v", path, body, got, want)
				}
			}
		})
	}
}

func TestMiddlewareOfOnlyTheGatewayKeepsItsHeaders(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		get := startBehind(t, func(process string, w http.ResponseWriter, r *http.Request, next http.Handler) {
			if process == "owner" {
				next.ServeHTTP(w, r)
			} else {
				setHeaders(process, w, r, next)
			}
		}, answerWithHeaders)
		const served, failed = "[*] [Origin Accept] [session=other cart=1]", "[*] [Origin] [session=other]"
		for path, want := range map[string]string{"/": served, "/?hints": served, "/?abort": failed, "/?hints&abort": failed} {
			h, _ := get("http://other" + path)
			if got := fmt.Sprint(h["Access-Control-Allow-Origin"], h["Vary"], h["Set-Cookie"]); got != want {
				t.Errorf("%s: got %s, want %s", path, got, want)
			}
		}
	})
}

func TestMiddlewareMayRewriteTheCallersAddress(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		get := startBehind(t, func(_ string, w http.ResponseWriter, r *http.Request, next http.Handler) {
			r.RemoteAddr = r.URL.RawQuery
			next.ServeHTTP(w, r)
		}, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Forwarded-For")) })
		for address, want := range map[string]string{
			"192.0.2.7": "192.0.2.7", "2001:db8::7": "2001:db8::7", "[2001:db8::7]": "2001:db8::7", "[2001:db8::7]:80": "2001:db8::7",
			"@": "unknown", "": "unknown",
		} {
			if _, got := get("http://other/?" + address); got != "192.0.2.1, "+want {
				t.Errorf("from %q, X-Forwarded-For is %q", address, got)
			}
		}
	})
}

func TestMiddlewareMayCloseTheCallersConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var kept string
		get := startBehind(t, func(process string, w http.ResponseWriter, r *http.Request, next http.Handler) {
			w.Header().Set("Connection", "close")
			if next.ServeHTTP(w, r); process == "other" {
				kept = w.Header().Get("Connection")
			}
		}, func(http.ResponseWriter, *http.Request) {})
		if get("http://other/"); kept != "close" {
			t.Errorf("the header is %q", kept)
		}
	})
}
