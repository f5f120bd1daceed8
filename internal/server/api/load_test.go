package api

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestOnlyAuthenticatedReadersSeeTheBusiestCallers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) {
			o.Gate, o.web.Open, o.Operations = apitest.NewGate(t, access.Options{AnonymousRead: true}, apitest.Plenty), []string{"metrics"}, nil
		})
		ctx, err := st.server.Admit(access.WithCaller(t.Context(), inprocess.Caller("greedy\"\n\xff", "")), access.Evidence{}, false)
		if err == nil {
			err = bulk.Acquire(ctx, bulk.Lists)
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		bulk.Release(ctx)
		for path, public := range map[string]string{"/metrics": `bulk_busy_seconds_total{class="lists"} 1`, "/control/status": `"lists"`} {
			for reader, named := range map[*http.Client]bool{st.reader(): true, st.client(http2): false} {
				_, text := st.do(reader, http.MethodGet, path, nil, nil)
				if !strings.Contains(text, public) || strings.Contains(text, `greedy\"\n?`) != named {
					t.Errorf("%s, with a credential: %t: %s", path, named, text)
				}
			}
		}
	})
}
