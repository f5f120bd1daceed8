package s3

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
)

func TestALifecycleRuleIsReportedWhileItLasts(t *testing.T) {
	const rule = `expiry-date="Sun, 30 Jan 2000 00:00:00 GMT", rule-id="tidy%20up"`
	want := stores.Expiry{Rule: "tidy up", At: time.Date(2000, 1, 30, 0, 0, 0, 0, time.UTC)}
	for name, c := range map[string]struct {
		covers, header string
		want           stores.Expiry
	}{
		"the whole bucket":   {"/", rule, want},
		"only the index":     {"/index", rule, want},
		"only the batches":   {"/cells/", rule, want},
		"only the probes":    {"/probe-", rule, stores.Expiry{}},
		"a directory bucket": {"/", "NotImplemented", stores.Expiry{}},
	} {
		virtual(t, name, func(t *testing.T) {
			var removed, down atomic.Bool
			var heads atomic.Int64
			_, log, _ := openFake(t, func(w http.ResponseWriter, r *http.Request, _ func(http.ResponseWriter)) bool {
				if r.Method == http.MethodHead {
					heads.Add(1)
				}
				if strings.Contains(r.URL.Path, c.covers) && !removed.Load() {
					w.Header().Set("X-Amz-Expiration", c.header)
				}
				return down.Load() && s3Error(w, http.StatusServiceUnavailable, "SlowDown")
			})
			fill(t, log, 1)
			reports := func(when string, want stores.Expiry) {
				t.Helper()
				if got := log.Expiry(t.Context()); got.Rule != want.Rule || !got.At.Equal(want.At) {
					t.Fatalf("%s: %+v, want %+v", when, got, want)
				}
			}
			for range 60 {
				reports("with the rule", c.want)
				time.Sleep(time.Second)
			}
			if n := heads.Load(); n > 6 || n > 0 && c.want.Rule == "" {
				t.Errorf("%d more requests in a minute", n)
			}
			down.Store(true)
			reports("while the storage is down", c.want)
			down.Store(false)
			removed.Store(true)
			reports("after its removal", stores.Expiry{})
		})
	}
}

// The answer to HEAD has no body, so it looks like a proxy's.
func TestALifecycleRuleEndsAfterItsObjectIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, log, _ := openFake(t, func(w http.ResponseWriter, r *http.Request, _ func(http.ResponseWriter)) bool {
			if strings.Contains(r.URL.Path, "/cells/") {
				w.Header().Set("X-Amz-Expiration", `expiry-date="Sun, 30 Jan 2000 00:00:00 GMT", rule-id="tidy"`)
			}
			return false
		})
		if fill(t, log, 1); log.Expiry(t.Context()).Rule != "tidy" {
			t.Fatal("the rule is not reported")
		}
		f.set(func(w http.ResponseWriter, _ *http.Request, _ func(http.ResponseWriter)) bool {
			w.WriteHeader(http.StatusNotFound)
			return true
		})
		if time.Sleep(recheckAfter); log.Expiry(t.Context()).Rule != "" {
			t.Error("the rule is still reported")
		}
	})
}
