package telemetry

import (
	"errors"
	"io"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Snapshot holds the metrics that describe the registry at one moment: its jobs, scopes and leaders. They are the same on
// every node. It has no counters, which would start anew with each process that takes a snapshot.
type Snapshot struct{ families []*dto.MetricFamily }

var errNotReady = errors.New("its copy of the registry may be stale")

// snapshotter reads only the metrics of a [Snapshot].
func snapshotter(view func(func(*registry.Registry, replica.Status)), leaderSeries int) func(*reading) {
	return (&Metrics{o: Options{Direct: true, View: view, LeaderSeries: leaderSeries}}).readView
}

// TakeSnapshot reads a registry of this process. It fails unless that is ready, or is current but in a store that refuses writes.
// The arguments are those of [Options].
func TakeSnapshot(view func(func(*registry.Registry, replica.Status)), leaderSeries int) (Snapshot, error) {
	own, current := prometheus.NewRegistry(), false
	own.MustRegister(collector{namespace, snapshotter(func(f func(*registry.Registry, replica.Status)) {
		view(func(g *registry.Registry, s replica.Status) {
			current = s.Ready || s.NotReadyCode == log.StoreRefusesWrites
			f(g, s)
		})
	}, leaderSeries)})
	families, err := own.Gather()
	if err != nil {
		return Snapshot{}, err
	} else if !current {
		return Snapshot{}, errNotReady
	}
	return Snapshot{families}, nil
}

// ParseSnapshot selects a snapshot from a node's metrics in the text format, and fails unless the node is ready.
func ParseSnapshot(text io.Reader) (Snapshot, error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	all, err := parser.TextToMetricFamilies(text)
	if err != nil {
		return Snapshot{}, err
	}
	wanted := &reading{namespace: namespace}
	snapshotter(func(f func(*registry.Registry, replica.Status)) { f(registry.New(0), replica.Status{}) }, 0)(wanted)
	wanted.troubles(&controlpb.ReadStatusResponse{})
	var families []*dto.MetricFamily
	for _, name := range slices.Sorted(slices.Values(wanted.names)) {
		if family := all[name]; family != nil {
			families = append(families, family)
		}
	}
	return snapshotOf(families)
}

// WithTroubles adds the verdict on a status to a snapshot that [TakeSnapshot] has returned.
func (s Snapshot) WithTroubles(status *controlpb.ReadStatusResponse) (Snapshot, error) {
	if status.GetStale() != "" && log.DoubtCode(status.GetStaleCode()) != log.StoreRefusesWrites {
		return Snapshot{}, errNotReady
	}
	own := prometheus.NewRegistry()
	own.MustRegister(collector{namespace, func(r *reading) { r.troubles(status) }})
	families, err := own.Gather()
	return Snapshot{slices.Concat(s.families, families)}, err
}

func snapshotOf(families []*dto.MetricFamily) (Snapshot, error) {
	for _, family := range families {
		if family.GetName() == namespace+"_ready" && family.GetMetric()[0].GetGauge().GetValue() == 1 {
			return Snapshot{families}, nil
		}
	}
	return Snapshot{}, errNotReady
}

// Write writes the snapshot in Prometheus's text format.
func (s Snapshot) Write(w io.Writer) error {
	for _, family := range s.families {
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return err
		}
	}
	return nil
}
