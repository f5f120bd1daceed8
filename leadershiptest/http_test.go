package leadershiptest_test

import (
	"context"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestAnHTTPServiceRefusesAPausedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		book := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}) // your handler
		scopeOf := func(*http.Request) (string, error) { return "billing", nil }
		ledger := &http.Server{Handler: cluster.Guard().Handler(book, scopeOf), ReadHeaderTimeout: time.Second}
		listener := cluster.Listen("ledger:80")
		go func() { _ = ledger.Serve(listener) }()
		t.Cleanup(func() { _ = ledger.Close() })

		start := func(name string) *client.Client {
			c := cluster.Member(client.Options{MemberID: name})
			lead := func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil }
			go func() { _ = c.Run(t.Context(), []client.Scope{{ID: "billing"}}, lead) }()
			return c
		}
		// Pause cuts the member's machine off, so the requests come from another one.
		web := &http.Client{Transport: cluster.Transport("web")}
		post := func(token client.Token, want int) {
			t.Helper()
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://ledger", http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set("Leadership-Scope", token.Scope)
			request.Header.Set("Leadership-Fence", strconv.FormatUint(token.Fence, 10))
			response, err := web.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			_ = response.Body.Close()
			if response.StatusCode != want {
				t.Errorf("fence %d got status %d; want %d", token.Fence, response.StatusCode, want)
			}
		}

		old := cluster.AwaitLeader("billing", start("alice"))
		post(old, http.StatusOK)
		cluster.Pause("alice")
		post(cluster.AwaitLeader("billing", start("bob")), http.StatusOK)
		post(old, http.StatusConflict)
		cluster.Resume("alice")
	})
}
