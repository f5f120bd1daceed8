package shards

import (
	"maps"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
)

func TestBalanceRisksFewCallsOnANewWorker(t *testing.T) {
	for _, c := range []struct {
		worker client.Process
		want   map[int]string
	}{
		{client.Process{Name: "b", Unproven: true}, map[int]string{1: "b", 2: "b"}},
		{client.Process{Name: "b", Unproven: true, HeldBack: "failing"}, nil},
		{client.Process{Name: "b"}, map[int]string{0: "b"}},
	} {
		l := Loads{Workers: []string{"a", "b"}, Processes: []Process{{Process: c.worker}}}
		for _, load := range []float64{100, 1, 49, 50} {
			l.Shards = append(l.Shards, Shard{Worker: "a", Assigned: true, Load: load})
		}
		if plan := Balance(l); !maps.Equal(plan, c.want) {
			t.Errorf("%+v: got %v, want %v", c.worker, plan, c.want)
		}
	}
}
