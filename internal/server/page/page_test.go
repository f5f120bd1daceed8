package page

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// node is one that answers with its name and what it was sent.
func node(t *testing.T, name string, status int) *httptest.Server {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // what is missing is seen
		w.WriteHeader(status)
		_, _ = io.WriteString(w, strings.Join([]string{name, r.Method, string(body), r.Header.Get("Origin")}, " "))
	}))
	t.Cleanup(s.Close)
	return s
}

func TestTheNextNodeIsAsked(t *testing.T) {
	gone, unsure, good := node(t, "gone", 200), node(t, "unsure", 503), node(t, "good", 200)
	roots := x509.NewCertPool()
	roots.AddCert(good.Certificate())
	address := func(s *httptest.Server) string { return strings.TrimPrefix(s.URL, "https://") }
	handler := Proxy([]string{address(gone), address(unsure), address(good)}, nil, func() *tls.Config { return &tls.Config{RootCAs: roots} })
	gone.Close()
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		r := httptest.NewRequest(method, "http://localhost:7401/control/transfer", strings.NewReader("scope"))
		r.Header.Set("Origin", "http://localhost:7401")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if got, want := w.Body.String(), "good "+method+" scope "; w.Code != 200 || got != want {
			t.Errorf("%s: %d %q, want %q", method, w.Code, got, want)
		}
	}
}

// A page of another site has a browser send requests here, or has its own name resolve to this machine.
func TestOtherSitesAreRefused(t *testing.T) {
	handler := onlyLocal(Proxy([]string{"127.0.0.1:1"}, nil, nil))
	for name, change := range map[string]func(r *http.Request){
		"a request of its page": func(r *http.Request) { r.Header.Set("Origin", "https://evil.example") },
		"its name for us":       func(r *http.Request) { r.Host = "evil.example:7401" },
		"a name like ours":      func(r *http.Request) { r.Host = "localhost.evil.example" },
	} {
		r := httptest.NewRequest(http.MethodPost, "http://127.0.0.1:7401/control/transfer", nil)
		change(r)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusForbidden {
			t.Errorf("%s: %d, want 403", name, w.Code)
		}
	}
}
