package leadershiptest_test

import (
	"context"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestReportStopsWithItsLease(t *testing.T) {
	registry := leadershiptest.NewMemory(t)
	member, started, result := registry.Member(client.Options{TTL: time.Minute}), make(chan struct{}), make(chan error, 1)
	report := func(ctx context.Context, _ client.Token) error { // your function
		close(started)
		<-ctx.Done()
		return context.Cause(ctx)
	}
	go func() {
		_, err := member.OncePer(t.Context(), client.Scope{ID: "reports/daily"}, 24*time.Hour, report)
		result <- err
	}()
	<-started
	registry.EndLease("reports/daily")
	if <-result == nil {
		t.Error("the interrupted report counts as done")
	}
}
