package telemetry

import (
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// The reference is made from a scrape, which omits a metric that has no series yet.
func TestTheReferenceListsEveryRegisteredMetric(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	descs := make(chan *prometheus.Desc, 1000)
	NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), Store: true}).registry.Describe(descs)
	close(descs)
	ours, found := regexp.MustCompile(`fqName: "(mesh_\w+)"`), 0
	for d := range descs {
		if name := ours.FindStringSubmatch(d.String()); name != nil {
			if found++; !strings.Contains(string(page), "| `"+name[1]+"` |") {
				t.Errorf("docs/reference/metrics.md lacks %s; give it a series in internal/reference, and run make generate", name[1])
			}
		}
	}
	if found == 0 {
		t.Error("no metric was checked")
	}
}
