package telemetry

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// collector reads its figures when it is scraped: nothing in it can be stale or forgotten.
type collector struct {
	namespace string
	read      func(*reading)
}

// Describe names nothing, which lets Collect give any metric.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends after it has read: a scrape that stalls must hold no lock.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	r := &reading{namespace: c.namespace}
	c.read(r)
	for _, m := range r.metrics {
		ch <- m
	}
}

// reading is the figures of one scrape. One whose name ends in _total is a counter, others are gauges.
type reading struct {
	namespace string
	metrics   []prometheus.Metric
	names     []string // of all metrics that were defined, with or without series
}

func (r *reading) describe(name, help string, labels ...string) *prometheus.Desc {
	name = r.namespace + "_" + name
	r.names = append(r.names, name)
	return prometheus.NewDesc(name, help, labels, nil)
}

// family returns a function that adds a series of that name.
func (r *reading) family(name, help string, labels ...string) func(n uint64, values ...string) {
	desc, kind := r.describe(name, help, labels...), prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return func(n uint64, values ...string) {
		r.metrics = append(r.metrics, prometheus.MustNewConstMetric(desc, kind, float64(n), values...))
	}
}

// seconds returns a function that adds a gauge of that name for a scope.
func (r *reading) seconds(name, help string) func(d time.Duration, scope ...string) {
	return r.durations(name, help, "scope")
}

// durations is like family, for a gauge in seconds.
func (r *reading) durations(name, help string, labels ...string) func(d time.Duration, values ...string) {
	desc := r.describe(name, help, labels...)
	return func(d time.Duration, values ...string) {
		r.metrics = append(r.metrics, prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, d.Seconds(), values...))
	}
}

func (r *reading) one(name, help string, n uint64) { r.family(name, help)(n) }

func (r *reading) duration(name, help string, d time.Duration) {
	r.durations(name, help)(d)
}

// series has a number for each value of a label.
type series map[string]uint64

func (r *reading) by(label, name, help string, all series) {
	add := r.family(name, help, label)
	for value, n := range all {
		add(n, value)
	}
}
