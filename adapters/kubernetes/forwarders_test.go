package kubernetes_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/kubernetes"
	"github.com/omnirelay/leadership/internal/base/virtual"
)

// The other tests of this package go through a node's HTTP API, which does not use the exported names.
func TestExportedNamesStillServeLeases(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		served := kubernetes.New(nil, w.node)
		r := httptest.NewRequest(http.MethodGet, "/apis/coordination.k8s.io/v1/leases?watch=true", nil)
		r.Pattern = r.URL.Path
		if kubernetes.Routes[r.Pattern] == nil || !kubernetes.Watches(r) || kubernetes.Writes(r) {
			t.Errorf("%s is not recognised as a watch", r.URL)
		}
		if watch, err := served.Watch(r); err != nil || watch.Encode == nil {
			t.Errorf("got the watch %+v, %v", watch, err)
		}
		list, err := served.Answer(r, nil)
		must(t, err)
		if text, err := json.Marshal(list); err != nil || !strings.Contains(string(text), `"kind":"LeaseList"`) {
			t.Errorf("got the list %s, %v", text, err)
		}
	})
}
