package telemetry

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/omnirelay/leadership/internal/monitor/load"
)

// WatchLoad adds the metrics of renewals and bulk work. Package api calls it, and a later call replaces report.
//
// The returned handler is like [Metrics.Handler], but also names the busiest callers. Serve it only to authenticated readers.
func (m *Metrics) WatchLoad(report func() load.Report) http.Handler {
	if m.load.Swap(&report) == nil {
		m.registry.MustRegister(collector{namespace, func(r *reading) {
			now := (*m.load.Load())()
			r.renewals(&now.Totals)
			r.bulkWork(&now)
		}})
	}
	callers := prometheus.NewRegistry()
	callers.MustRegister(collector{namespace, func(r *reading) {
		desc := r.describe("bulk_caller_busy_ratio", "Seconds of bulk work per second for the five busiest callers, over the last 30 to 60 s. "+
			"Callers below 0.01 are omitted. Only authenticated scrapes of the node get this metric.", "caller")
		for _, c := range report().Callers {
			r.metrics = append(r.metrics, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, c.Seats, c.Name))
		}
	}})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handlerOf(prometheus.Gatherers{m.registry, callers}).ServeHTTP(w, r)
	})
}

func (r *reading) renewals(t *load.Totals) {
	var count, below uint64
	byOutcome, buckets := series{}, map[float64]uint64{}
	for outcome, n := range t.Outcomes {
		byOutcome[load.Outcome(outcome).String()], count = n, count+n
	}
	for i, bound := range load.Buckets {
		below += t.Waits[i]
		buckets[bound] = below
	}
	r.by("outcome", "renewals_total", "Keepalives that members sent to this node. A late one waited for a quarter of its TTL, and at least 250 ms. "+
		"Repeated numbers, and keepalives of ended sessions or during an eviction, are not counted.", byOutcome)
	desc := r.describe("renewal_wait_seconds", "The time from reading a keepalive until the node has its acknowledgement. An unanswered one counts until its member gives up, or for one TTL.")
	r.metrics = append(r.metrics, prometheus.MustNewConstHistogram(desc, count, t.Seconds, buckets))
}

func (r *reading) bulkWork(now *load.Report) {
	waiting := r.family("bulk_waiting", "Calls and streams in the queue for bulk work: lists, snapshots and fan-out.", "class")
	dropped := r.family("bulk_dropped_total", "Calls that the queue for bulk work refused, or whose callers left it.", "class")
	busy := r.describe("bulk_busy_seconds_total", "The time spent on bulk work, including waits for a CPU.", "class")
	for _, c := range now.Classes {
		waiting(uint64(c.Waiting), c.Class.String())
		dropped(c.Dropped, c.Class.String())
		r.metrics = append(r.metrics, prometheus.MustNewConstMetric(busy, prometheus.CounterValue, c.Busy.Seconds(), c.Class.String()))
	}
}
