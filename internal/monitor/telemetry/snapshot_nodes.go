package telemetry

import (
	"bytes"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// judgedWhenReady are the troubles about which the ready node of a snapshot overrules the others, whose copies may be stale.
var judgedWhenReady = []health.Code{health.NoRegistrar, health.ShardsNotServed, health.ScopeNotServed}

// WithTroublesOf adds the troubles in other nodes' metrics to a snapshot that [ParseSnapshot] has returned. Only one node may know
// that its disk is full, or that the store refuses its writes. Text that cannot be parsed adds nothing.
func (s Snapshot) WithTroublesOf(others ...[]byte) Snapshot {
	const name = namespace + "_trouble"
	at := slices.IndexFunc(s.families, func(f *dto.MetricFamily) bool { return f.GetName() == name })
	if at < 0 { // the node's text may lack any metric
		return s
	}
	own := s.families[at]
	merged := &dto.MetricFamily{Name: own.Name, Help: own.Help, Type: own.Type, Metric: slices.Clone(own.Metric)}
	known := map[health.Series]bool{}
	for _, m := range own.Metric {
		known[troubleOf(m)] = true
	}
	for _, text := range others {
		parser := expfmt.NewTextParser(model.UTF8Validation)
		all, err := parser.TextToMetricFamilies(bytes.NewReader(text))
		if err != nil || all[name].GetType() != own.GetType() {
			continue
		}
		for _, m := range all[name].GetMetric() {
			if t := troubleOf(m); !known[t] && !slices.Contains(judgedWhenReady, t.Code) {
				known[t], merged.Metric = true, append(merged.Metric, m)
			}
		}
	}
	return Snapshot{slices.Replace(slices.Clone(s.families), at, at+1, merged)}
}

// troubleOf returns the labels of a trouble's series.
func troubleOf(m *dto.Metric) health.Series {
	labels := map[string]string{}
	for _, l := range m.GetLabel() {
		labels[l.GetName()] = l.GetValue()
	}
	return health.Series{Code: health.Code(labels["code"]), Severity: health.Severity(labels["severity"]), Subject: labels["subject"]}
}
