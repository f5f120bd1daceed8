package telemetry

import (
	"cmp"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/monitor/load"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The APIs that serve streams and requests.
const (
	APISSE  = "sse"
	APIGRPC = "grpc"
	apiHTTP = "http" // all but streams
)

// Split brains that a node sees in the records itself. They must never happen.
const (
	splitElectedWhileLed = "elected-while-led" // a scope got a leader before the last leadership had ended
	splitFenceNotRaised  = "fence-not-raised"  // a scope was led with a fence not above an earlier one
)

// splitReasons are those, and what the registrar finds by comparing claims and gossip with the log.
var splitReasons = []string{splitElectedWhileLed, splitFenceNotRaised,
	registry.SplitBrainTwoClaimants, registry.SplitBrainUnknownClaimant, registry.SplitBrainLeaderGone, registry.SplitBrainSetBack}

// outcomes of a keepalive.
var outcomes = []string{"sent", "acknowledged"}

// splitBrainRunbook is what to do about each of them: a page of this project.
const splitBrainRunbook = "docs/runbooks/split-brain.md"

// Options settle what metrics tell.
type Options struct {
	// Logger takes one line for each transition and each breach.
	Logger *slog.Logger
	// LeaderSeries is how many leaders, vacancies, jobs, processes and shares have series, each; 0: none.
	LeaderSeries int
	// MaxElectionWindow is how long a scope may be without leader, unless its last leader's TTL needs more; longer is a breach. 0:
	// core.DefaultMaxElectionWindow.
	MaxElectionWindow time.Duration
	// ClockDrift is the margin by which a lease is waited out.
	ClockDrift core.Epsilon
	// Started is when the node started. Earlier records, which it applies to catch up, are logged as replayed and are not
	// counted. If it is zero, every record counts.
	Started time.Time
	// Store adds the metrics of an external store.
	Store bool
	// Direct leaves out the state of the node and its log. Direct mode has no registrar, so that would raise alerts.
	Direct bool
	// View calls f with the registry and the status of now, under a lock; f is quick.
	View func(f func(g *registry.Registry, s replica.Status))
	// CertificateEnds is when this node's certificate expires; nil: that is not told.
	CertificateEnds func() time.Time
}

// Metrics are the metrics of one node. Every counter is there from the start, at
// 0, with every value of its labels. All methods may be called at the same time.
type Metrics struct {
	load   atomic.Pointer[func() load.Report]                            // nil before WatchLoad
	status atomic.Pointer[func(limit int) *controlpb.ReadStatusResponse] // nil before WatchStatus
	health health.Watch

	registry *prometheus.Registry
	o        Options
	history  history
	lines    lines
	store    *storeMetrics // nil: no external store

	records       map[core.EventKind]*recordKind // 0: all others
	election      prometheus.Histogram
	splitBrain    *prometheus.CounterVec
	breaches      prometheus.Counter
	failover      prometheus.Histogram
	lateFailovers prometheus.Counter
	commands      *prometheus.CounterVec
	keepalives    *prometheus.CounterVec
	persist       prometheus.Histogram
	streams       *prometheus.GaugeVec
	opened        *prometheus.CounterVec
	resyncs       *prometheus.CounterVec
	cut           *prometheus.CounterVec
	refused       *prometheus.CounterVec
	requests      *prometheus.CounterVec
	turnedAway    *prometheus.CounterVec
	badConfig     prometheus.Gauge
}

// NewMetrics returns the metrics of one node.
func NewMetrics(o Options) *Metrics {
	o.MaxElectionWindow = cmp.Or(o.MaxElectionWindow, core.DefaultMaxElectionWindow)
	m := &Metrics{registry: prometheus.NewRegistry(), o: o, history: history{scopes: map[string]*past{}}}
	if !o.Started.IsZero() {
		m.history.replay.beforeNs = o.Started.UnixNano()
	}
	auto := promauto.With(m.registry)
	m.countRecords()
	m.splitBrain = m.counters("split_brain_total", "Signs that two members may have acted as leader of one scope. See "+splitBrainRunbook+".", label{"reason", splitReasons})
	m.commands = m.counters("commands_total", "Write requests answered.", label{"code", codes})
	m.keepalives = m.counters("keepalives_total", "Keepalives of this node's own member.", label{"outcome", outcomes})
	api, protocol := label{"api", []string{APISSE, APIGRPC}}, label{"protocol", []string{"HTTP/1.1", "HTTP/2.0", "HTTP/3.0"}}
	m.streams = auto.NewGaugeVec(prometheus.GaugeOpts(opts("streams", "Open event streams.")), []string{api.name, protocol.name})
	fill(m.streams.MetricVec, []label{api, protocol})
	m.opened = m.counters("streams_opened_total", "Event streams opened.", api, protocol)
	m.resyncs = m.counters("stream_resyncs_total", "Event streams that fell behind and got a new snapshot.", api)
	m.cut = m.counters("streams_cut_total", "Event streams closed because the client stopped reading.", api)
	m.refused = m.counters("streams_refused_total", "Event streams refused at a limit.", api)
	m.requests = m.counters("http_requests_total", "HTTP requests answered.", label{name: "route"}, label{name: "status"})
	m.turnedAway = m.counters("requests_refused_total", "Requests refused.",
		label{"api", []string{apiHTTP, APIGRPC}}, label{"reason", []string{"unauthenticated", "forbidden", "rate", "busy"}})
	m.badConfig = auto.NewGauge(prometheus.GaugeOpts(opts("config_reload_failing",
		"1 if the last reload was refused.")))
	m.lines = newLines(o.Logger)
	auto.NewCounterFunc(opts("log_lines_dropped_total", "Lines dropped because the log output blocked or failed."),
		func() float64 { return float64(m.lines.queue.Dropped()) })
	m.timeElections(auto)
	m.persist = auto.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Name: "persist_duration_seconds",
		Help: "Latency of durable writes.", Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16)})
	if o.Store {
		m.store = m.newStoreMetrics()
	}
	m.registry.MustRegister(collector{namespace, m.readView}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

func (m *Metrics) timeElections(auto promauto.Factory) {
	buckets := []float64{0, 1, 5, 10, 50, 100, 250, 500, 1000, 2000, 3000, 5000, 10_000, 30_000}
	m.breaches = auto.NewCounter(opts("sla_breaches_total", "Vacancies longer than the election window: maxElectionWindow, or more after a leader with a long TTL."))
	m.lateFailovers = auto.NewCounter(opts("failover_breaches_total", "Vacancies longer than the election window after a leader's failure."))
	m.election = auto.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Name: "election_duration_ms", Buckets: buckets,
		Help: "Time from a scope's declaration, or its leader's resignation or last sign of life, to the election."})
	m.failover = auto.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Name: "failover_duration_ms", Buckets: buckets,
		Help: "Time from a failed leader's last sign of life to an election within the hour."})
}

const namespace = "mesh_leadership"

func opts(name, help string) prometheus.CounterOpts {
	return prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help}
}

// label has all values that it can take.
type label struct {
	name   string
	values []string
}

// counters registers a counter for every combination of the labels' values.
func (m *Metrics) counters(name, help string, labels ...label) *prometheus.CounterVec {
	var names []string
	for _, l := range labels {
		names = append(names, l.name)
	}
	vec := promauto.With(m.registry).NewCounterVec(opts(name, help), names)
	fill(vec.MetricVec, labels)
	return vec
}

// fill makes every series whose first labels have these values.
func fill(vec *prometheus.MetricVec, labels []label, first ...string) {
	if len(first) == len(labels) {
		_, _ = vec.GetMetricWithLabelValues(first...) // their number is right
		return
	}
	for _, value := range labels[len(first)].values {
		fill(vec, labels, append(first, value)...)
	}
}

// Handler serves the metrics as Prometheus text.
func (m *Metrics) Handler() http.Handler { return handlerOf(m.registry) }

func handlerOf(g prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(g, promhttp.HandlerOpts{DisableCompression: true, MaxRequestsInFlight: 4, Timeout: 10 * time.Second})
}

// Command counts an answer to a command. A code that is not core's counts as internal.
func (m *Metrics) Command(code core.Code) { m.commands.WithLabelValues(nameOf(code)).Inc() }

// Keepalive counts a keepalive of this node's own member, or an acknowledgement to it.
func (m *Metrics) Keepalive(acknowledged bool) {
	m.keepalives.WithLabelValues(outcomes[truth(acknowledged)]).Inc()
}

// Persisted records how long one durable write took.
func (m *Metrics) Persisted(d time.Duration) { m.persist.Observe(d.Seconds()) }

// StreamOpened counts a stream until closed is called, once.
func (m *Metrics) StreamOpened(api, protocol string) (closed func()) {
	m.opened.WithLabelValues(api, protocol).Inc()
	open := m.streams.WithLabelValues(api, protocol)
	open.Inc()
	return open.Dec
}

// StreamResynced counts a stream that was told to start over.
func (m *Metrics) StreamResynced(api string) { m.resyncs.WithLabelValues(api).Inc() }

// StreamCut counts a stream whose reader had stopped.
func (m *Metrics) StreamCut(api string) { m.cut.WithLabelValues(api).Inc() }

// StreamRefused counts a stream that was one too many.
func (m *Metrics) StreamRefused(api string) { m.refused.WithLabelValues(api).Inc() }

// Request counts an answer over HTTP. route is one of a fixed set, never what the
// caller wrote.
func (m *Metrics) Request(route string, status int) {
	m.requests.WithLabelValues(route, strconv.Itoa(status)).Inc()
}

// RequestRefused counts a call that was turned away; reason is unauthenticated, forbidden, rate or busy,
// and nothing is counted when it is empty.
func (m *Metrics) RequestRefused(api, reason string) {
	if reason != "" {
		m.turnedAway.WithLabelValues(api, reason).Inc()
	}
}

// codes are what a command can be answered with.
var codes = []string{"ok", "internal", string(core.CodeInvalid), string(core.CodeNotFound), string(core.CodeConflict), string(core.CodeSessionEnded),
	string(core.CodeNotLeader), string(core.CodeRetiring), string(core.CodeLimit), string(core.CodeTooOld), string(core.CodeUnsupported),
	string(core.CodeUnavailable), string(core.CodeOverloaded), string(core.CodeHalted), string(core.CodeAlreadyStarted),
	string(core.CodeStale)}

func nameOf(code core.Code) string {
	if name := cmp.Or(string(code), "ok"); slices.Contains(codes, name) {
		return name
	}
	return "internal"
}

// ConfigReloaded records the result of the latest reload of the node's configuration.
func (m *Metrics) ConfigReloaded(err error) { m.badConfig.Set(float64(truth(err != nil))) }
