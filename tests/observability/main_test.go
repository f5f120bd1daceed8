//go:build setup

// Package observability_test holds docs/observability against the programs it is for:
// a real Prometheus that scrapes a real cluster, and what Grafana reads.
package observability_test

import (
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(zoneVariable); spec != "" {
		log.Fatal(runZone(spec))
	}
	harness.Main(m)
}

const docs = "../../docs/observability"

var (
	boardFile   = filepath.Join(docs, "dashboards", "leadership.json")
	sourcesFile = filepath.Join(docs, "provisioning", "datasources", "leadership.yaml")
	boardsFile  = filepath.Join(docs, "provisioning", "dashboards", "leadership.yaml")
	scrapeFile  = filepath.Join(docs, "prometheus", "prometheus.yml")
	rulesFile   = filepath.Join(docs, "prometheus", "rules.yml")
)
