package api

import (
	"net/http"
	"testing"

	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/server/page"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestTheVerdictNeedsACredentialButNoRegistrar(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.SetReady("no registrar")
		if _, text := st.get(page.VerdictPath); read[health.Verdict](t, text).State != health.Unavailable {
			t.Errorf("the verdict of a node that is not ready is %s", text)
		}
		if got, text := st.do(st.client(http2), http.MethodGet, page.VerdictPath, nil, nil); got.StatusCode != http.StatusUnauthorized {
			t.Errorf("without a credential the answer is %d %s", got.StatusCode, text)
		}
	})
}
