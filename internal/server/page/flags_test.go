package page

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

func TestThePagesCommandsReachItsRegistry(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"node":"a","jobProblems":[{"scope":"job","kind":"failed","key":"-1"}]}`)
	}))
	defer node.Close()
	roots := x509.NewCertPool()
	roots.AddCert(node.Certificate())
	proxy := Proxy([]string{node.Listener.Addr().String()}, []string{"--cluster", "/srv/a b"}, func() *tls.Config { return &tls.Config{RootCAs: roots} })
	w := httptest.NewRecorder()
	proxy.ServeHTTP(w, httptest.NewRequest(http.MethodGet, VerdictPath, nil))
	var verdict health.Verdict
	if err := json.Unmarshal(w.Body.Bytes(), &verdict); err != nil {
		t.Fatal(err)
	}
	if want := "`omnirelay jobs done --scope job --cluster '/srv/a b' -- -1`"; verdict.Flags != "--cluster '/srv/a b'" || !strings.Contains(w.Body.String(), want) {
		t.Errorf("got %s, want the flags and %s", w.Body, want)
	}
}
