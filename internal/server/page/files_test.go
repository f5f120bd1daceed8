package page

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestThePageLoadsWhileNoNodeAnswers(t *testing.T) {
	gone := node(t, "gone", http.StatusOK)
	gone.Close()
	handler := Proxy([]string{strings.TrimPrefix(gone.URL, "https://")}, nil, func() *tls.Config { return nil })
	for path, want := range map[string]string{"/": "text/html", "/page.css": "text/css", "/key.js": "javascript", "/types.d.ts": ""} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if kind := w.Header().Get("Content-Type"); (w.Code == http.StatusOK) != (want != "") || !strings.Contains(kind, want) {
			t.Errorf("%s: %d %s, want %q", path, w.Code, kind, want)
		}
	}
}
