package telemetry

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/omnirelay/leadership/core/store"
)

// What a call on an external store can be, and what can become of it.
var (
	storeCalls    = []string{"append", "confirm", "fetch", "publish", "checkpoint", "attest", "close", "replace", "trail"}
	storeStatuses = map[store.Status]string{store.OK: "ok", store.Refused: "refused", store.Failed: "failed", store.Unfit: "unfit"}
)

// storeMetrics tell of the external store that holds the registry.
type storeMetrics struct {
	calls   *prometheus.CounterVec
	seconds *prometheus.HistogramVec
	up      prometheus.Gauge

	mu        sync.Mutex
	lastGood  time.Time // zero: it never answered
	downSince time.Time // zero: it is not known to be down
}

func (m *Metrics) newStoreMetrics() *storeMetrics {
	auto, call := promauto.With(m.registry), label{"call", storeCalls}
	s := &storeMetrics{
		calls: m.counters("store_calls_total", "Calls to the external store, by result. The status unfit means that the store is not safe to use.", call, label{"status", slices.Collect(maps.Values(storeStatuses))}),
		seconds: auto.NewHistogramVec(prometheus.HistogramOpts{Namespace: namespace, Name: "store_call_seconds",
			Help: "Latency of calls to the external store, in seconds. A fetch includes the wait for new entries.", Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16)}, []string{call.name}),
		up: auto.NewGauge(prometheus.GaugeOpts(opts("store_up", "1 while the external store answers this node."))),
	}
	fill(s.seconds.MetricVec, []label{call})
	return s
}

// StoreCall counts an answered call on the external store. The first call that is
// not answered is logged, and the first that is answered after it; those between are
// not. Options.Store must have been set.
func (m *Metrics) StoreCall(c *store.Call, r *store.Reply, took time.Duration) {
	s, call := m.store, storeCallName(c)
	s.calls.WithLabelValues(call, storeStatuses[r.Status]).Inc()
	s.seconds.WithLabelValues(call).Observe(took.Seconds())
	answered := r.Status == store.OK || r.Status == store.Refused
	s.mu.Lock()
	now, lastGood, downSince := time.Now(), s.lastGood, s.downSince
	// A failed call says nothing when another one was answered meanwhile.
	lost := !answered && downSince.IsZero() && !lastGood.After(now.Add(-took))
	if answered {
		s.lastGood, s.downSince = now, time.Time{}
	} else if lost {
		s.downSince = now.Add(-took)
	}
	s.up.Set(float64(truth(s.downSince.IsZero())))
	s.mu.Unlock()
	switch {
	case lost:
		m.o.Logger.Warn("the store does not answer", "call", call, "reason", r.Text)
	case answered && !downSince.IsZero():
		m.o.Logger.Info("the store answers again", "after", now.Sub(downSince))
	case answered && lastGood.IsZero():
		m.o.Logger.Info("the store answers")
	}
}

func storeCallName(c *store.Call) string {
	is := []bool{c.Append != nil, c.Confirm != nil, c.Fetch != nil, c.Publish != nil, c.Checkpoint != nil, c.Attest != nil, c.Close != nil, c.Replace != nil, true}
	return storeCalls[slices.Index(is, true)]
}
