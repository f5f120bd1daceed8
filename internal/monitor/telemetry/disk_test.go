package telemetry

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

func TestThePendingWriteIsExported(t *testing.T) {
	m := NewMetrics(Options{
		Logger: slog.New(slog.DiscardHandler),
		View:   func(f func(*registry.Registry, replica.Status)) { f(registry.New(0), replica.Status{}) },
	})
	m.WatchDisk(func() time.Duration { return 2500 * time.Millisecond })
	scrape := httptest.NewRecorder()
	m.Handler().ServeHTTP(scrape, &http.Request{})
	if !strings.Contains(scrape.Body.String(), "\nmesh_leadership_persist_pending_seconds 2.5\n") {
		t.Errorf("the scrape is:\n%s", scrape.Body)
	}
}
