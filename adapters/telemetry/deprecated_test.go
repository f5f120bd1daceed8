package telemetry

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/gossip"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

func TestMetricsOfTheFirstRelease(t *testing.T) {
	m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: func(f func(*registry.Registry, replica.Status)) {
		f(registry.New(0), replica.Status{TermsLed: 3})
	}})
	m.WatchGossip(func() gossip.Stats { return gossip.Stats{Refused: gossip.Refusals{Key: 2}} })
	text := scrape(t, m)
	for _, want := range []string{"mesh_leadership_offices_total 3", `mesh_gossip_refused_total{reason="key"} 2`, `mesh_gossip_words_total{kind="told"} 0`} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("%q is missing", want)
		}
	}
}
