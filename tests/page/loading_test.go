//go:build setup

package page_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestGlobalControlIsListedFirst(t *testing.T) {
	dev := harness.StartDev(t, "--nodes", "1")
	if out, err := harness.Omnirelay("mesh", "scopes", "declare", "billing", "--cluster", dev.Manifest).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	open(t, dev).await("global-control above billing",
		`[...document.querySelectorAll('#table [data-scope]')].slice(0, 2).map(row => row.dataset.scope).join() === 'global-control,billing'`)
}

func TestTheTimelineWaitsForTheAuditTrail(t *testing.T) {
	page, err := url.Parse(value[string](open(t, harness.StartDev(t, "--nodes", "1")), "location.origin"))
	if err != nil {
		t.Fatal(err)
	}
	proxy, arrived := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(page); r.Out.Header.Del("Origin") }}, make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/control/audit" {
			proxy.ServeHTTP(w, r)
			return
		}
		select {
		case <-arrived:
			_, _ = w.Write([]byte(`{"records": []}`))
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(slow.Close)
	b := visit(t, slow.URL)
	b.await("a loading timeline", text("#all")+` === '65' && `+text("#timeline .freshness")+` !== '' && `+text("#moves")+` === ''`)
	close(arrived)
	b.await("an empty timeline", text("#moves")+` === 'No leadership has ended.'`)
}
