package api

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestOnlyAdministratorsMayDebug(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) {
			o.Gate, o.web.Open = apitest.NewGate(t, access.Options{AnonymousRead: true}, apitest.Plenty), []string{"metrics", "audit", "debug"}
		})
		callers := map[*http.Client]int{
			st.client(http2): http.StatusUnauthorized,
			st.reader():      http.StatusForbidden,
			st.client(http2, st.Pair(st.Authority.IssueClient(transport.RoleOperate))): http.StatusForbidden,
			st.client(http2, st.Pair(st.Authority.IssueMember("worker"))):              http.StatusForbidden,
		}
		page := readFile(t, "docs/operate/support.md")
		for _, rt := range st.server.debugRoutes() {
			for caller, want := range callers {
				if resp, text := st.do(caller, http.MethodGet, rt.path, nil, nil); resp.StatusCode != want {
					t.Errorf("%s: got %d, want %d: %.200s", rt.path, resp.StatusCode, want, text)
				}
			}
			if !strings.Contains(page, "`"+rt.path+"`") {
				t.Errorf("the manual lacks %s", rt.path)
			}
		}
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, profilePath, nil)); pattern != "" {
			t.Errorf("a program that embeds a node gets %s on its default mux, without authentication", pattern)
		}
	})
}

func TestANodeThatIsNotReadyCanBeDebugged(t *testing.T) {
	st := newSite(t, func(o *settings) { o.web.Settings = func() any { return map[string]int{"weight": 7} } })
	st.node.Declare("billing/recent")
	st.node.SetReady("no registrar")
	admin := st.admin()
	for path, want := range map[string]string{
		"/debug/settings":                 `{"weight":7}`,
		"/debug/audit":                    "billing/recent",
		profilePath + "goroutine?debug=1": t.Name(),
		profilePath + "goroutine":         t.Name(),
		profilePath + "heap":              "inuse_space",
		profilePath + "allocs":            "alloc_objects",
		profilePath + "profile?seconds=1": "cpu",
		profilePath + "mutex?seconds=1":   "contentions",
	} {
		resp, text := st.do(admin, http.MethodGet, path, nil, nil)
		if unzipped, err := gzip.NewReader(strings.NewReader(text)); err == nil {
			profile, _ := io.ReadAll(unzipped) // a cut profile lacks its strings, which come last
			text = string(profile)
		}
		if resp.StatusCode != http.StatusOK || !strings.Contains(text, want) {
			t.Errorf("%s: %d, and %q is not in %.200q", path, resp.StatusCode, want, text)
		}
	}
	if fraction := runtime.SetMutexProfileFraction(-1); fraction != 0 {
		t.Errorf("locks are still sampled, at 1 in %d", fraction)
	}
}

func TestProfilesAreBounded(t *testing.T) {
	st := newSite(t)
	admin := st.admin()
	expect := func(want int, query string) error {
		if resp, text := st.do(admin, http.MethodGet, profilePath+query, nil, nil); resp.StatusCode != want {
			return fmt.Errorf("%s: got %d, want %d: %.200q", query, resp.StatusCode, want, text)
		}
		return nil
	}
	check := func(want int, queries ...string) {
		t.Helper()
		for _, query := range queries {
			if err := expect(want, query); err != nil {
				t.Error(err)
			}
		}
	}
	check(http.StatusBadRequest, "profile?seconds=61", "profile?seconds=0", "mutex?seconds=-1", "profile?seconds=1s",
		"goroutine?debug=2", "heap?seconds=1", "heap?gc=1")
	check(http.StatusNotFound, "cmdline", "trace", "")

	if err := pprof.StartCPUProfile(io.Discard); err != nil { // as a program that embeds the node may do
		t.Fatal(err)
	}
	check(http.StatusServiceUnavailable, "profile?seconds=1")
	pprof.StopCPUProfile()

	// record starts the longest recording, and waits until it runs.
	record := func(ctx context.Context) <-chan error {
		done := make(chan error, 1)
		go func() {
			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, st.url+profilePath+"mutex?seconds=60", nil) // the URL is valid
			resp, err := admin.Do(req)
			if err == nil {
				err = resp.Body.Close()
			}
			done <- err
		}()
		poll.Until(t, "the recording runs", func() bool { return runtime.SetMutexProfileFraction(-1) != 0 })
		return done
	}
	ctx, leave := context.WithCancel(t.Context())
	done := record(ctx)
	check(http.StatusServiceUnavailable, "profile?seconds=1", "mutex?seconds=1")
	check(http.StatusOK, "goroutine")
	leave()
	if err := <-done; err == nil {
		t.Error("the recording ended before its caller left")
	}
	poll.Until(t, "a caller that leaves frees the slot", func() bool { return expect(http.StatusOK, "profile?seconds=1") == nil })

	done = record(t.Context())
	st.server.EndStreams()
	poll.Until(t, "a node that stops ends the recording", func() bool { return len(done) > 0 })
	if err := <-done; err != nil {
		t.Error(err)
	}
}
