package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// RegisterWith adds the metrics to a program's own registerer, until unregister is called. It removes the metrics of the
// Go runtime and of the process, which that program usually exports itself.
func (m *Metrics) RegisterWith(r prometheus.Registerer) (unregister func(), err error) {
	m.registry.Unregister(collectors.NewGoCollector())
	m.registry.Unregister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if err := r.Register(m.registry); err != nil {
		return nil, err
	}
	return func() { r.Unregister(m.registry) }, nil
}
