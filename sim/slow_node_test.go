package sim

import (
	"testing"

	"github.com/omnirelay/leadership/sim/internal/lists"
)

// deposedBeside throttles one node and then cuts one off, and returns how many leaders that deposed. The registrar is node 0.
func deposedBeside(t *testing.T, d *Deployment, seed uint64, slow, silent int) int {
	t.Helper()
	r := newSLARun(d, seed, nil)
	defer r.w.stop()
	if r.cold = true; !r.settle() {
		t.Fatal("the cluster did not start")
	}
	first := int(r.w.nemesis.registrar().at)
	throttled := r.w.replicas[(first+slow)%d.Nodes]
	throttled.throttle(150*ms, 30*ms)
	r.w.RunTo(r.w.Now + int64(4*sec) + r.rng.Int64N(int64(sec)))
	if _, ended := r.inject(&slaCause{inject: func(r *slaRun) func() { return r.cutOff(endpoint((first + silent) % d.Nodes)) }}); !ended {
		t.Errorf("the cluster did not recover: %v", r.w.report(0).Violations)
	}
	return r.deposed
}

func TestOneSlowAndOneSilentNodeCostNoLease(t *testing.T) {
	for _, log := range []Log{LogRaft, LogCAS} {
		for _, nodes := range []int{3, 5} {
			d := smallDeployment()
			d.Log, d.Nodes, d.Members, d.TCP = log, nodes, 6, true
			for i := range nodes * nodes {
				if n := deposedBeside(t, &d, uint64(1+i), i/nodes, i%nodes); n > 0 {
					t.Errorf("%s, %d nodes: node %d is slow and node %d silent, which deposed %d leaders", log, nodes, i/nodes, i%nodes, n)
				}
			}
		}
	}
}

func TestOnlyTheSlowNodesLag(t *testing.T) {
	for want, cpu := range []CPU{{}, {SlowRegistrar: true, SlowMillicores: 10}, {SlowFollowers: 2, SlowMillicores: 10}} {
		s := busyNodes("unequal", "", 3, 500, 1000)
		cpu.Millicores, cpu.CalmWithin = s.CPU.Millicores, s.CPU.CalmWithin
		s.CPU, s.Duration = cpu, Duration(20*sec)
		if err := s.Validate(); err != nil {
			t.Fatal(err)
		}
		w := newWorld(Options{Seed: 1, Scenario: s})
		w.play()
		if got := lists.Count(w.replicas, func(r *replica) bool { return r.speed.laggedAt > 0 }); got != want {
			t.Errorf("%+v: %d nodes have lagged", cpu, got)
		}
		if s.CPU.SlowMillicores = 2000; s.Validate() == nil {
			t.Errorf("%+v is accepted", s.CPU)
		}
	}
}
