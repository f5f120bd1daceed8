package node_test

import (
	"io/fs"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestARefusedReloadSetsAMetricUntilOneSucceeds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		metrics, good := prometheus.NewRegistry(), configs(t, "a")[0]
		n, bad := start(t, good, on(newNetwork(t)), node.WithRegisterer(metrics)), *good
		bad.Limits.Burst = -1
		expect := func(step string, err error, failing float64) {
			t.Helper()
			got := -1.0
			for _, family := range must(metrics.Gather()) {
				if family.GetName() == "mesh_leadership_config_reload_failing" {
					got = family.GetMetric()[0].GetGauge().GetValue()
				}
			}
			if got != failing || (err != nil) != (failing == 1) {
				t.Errorf("%s: the metric is %v, and the error is %v", step, got, err)
			}
		}
		expect("the start", nil, 0)
		expect("an invalid setting", n.Reload(&bad), 1)
		expect("valid settings", n.Reload(good), 0)
		expect("a missing file", n.ReloadFrom(func() (*config.Config, error) { return nil, fs.ErrNotExist }), 1)
	})
}
