package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// WatchDisk adds the age of the pending disk write. It must be called at most once. Each scrape calls pending.
func (m *Metrics) WatchDisk(pending func() time.Duration) {
	desc := prometheus.NewDesc(namespace+"_persist_pending_seconds",
		"Age of the durable write that this node is waiting for, or 0. Unlike the latency histogram, it shows a write that never ends.", nil, nil)
	m.registry.MustRegister(collector{namespace, func(r *reading) {
		r.metrics = append(r.metrics, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, pending().Seconds()))
	}})
}
