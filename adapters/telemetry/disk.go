package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// WatchDisk adds the age of the pending disk write. It must be called at most once. Each scrape calls pending.
func (m *Metrics) WatchDisk(pending func() time.Duration) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace, Name: "persist_pending_seconds",
		Help: "Age of the durable write that this node is waiting for, or 0. Unlike the latency histogram, it shows a write that never ends.",
	}, func() float64 { return pending().Seconds() }))
}
