package minimize

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/sim"
)

func TestAFileWithoutDefaultsHoldsTheSameRun(t *testing.T) {
	path := filepath.Join(t.TempDir(), "run.yaml")
	for _, scenario := range sim.Scenarios() {
		o := sim.Options{Seed: 3, Log: sim.LogCAS, Scenario: scenario}
		if scenario.On(o.Log) != nil {
			o.Log = sim.LogRaft
		}
		run := sim.SavedRun{Seed: o.Seed, Log: o.Log, Scenario: o.Played()}
		short, err := File(&run)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, short, 0o600); err != nil {
			t.Fatal(err)
		}
		read, err := sim.LoadRun(path)
		if err != nil {
			t.Fatalf("%s: %v", scenario.Name, err)
		}
		want, _ := run.YAML()
		if got, _ := read.YAML(); !bytes.Equal(got, want) {
			t.Errorf("%s is read as\n%s\nwant\n%s", short, got, want)
		}
	}
}

func TestAFileNamesOnlyWhatDiffers(t *testing.T) {
	s, err := sim.ScenarioByName("steady")
	if err != nil {
		t.Fatal(err)
	}
	s.Name, s.About, s.Clocks.Edge, s.Workload.ReadEvery = "small", "", true, 0
	s.Faults = []sim.FaultRate{{Fault: "hand-over", Every: s.TTL}}
	const want = `seed: 1
scenario:
  name: small
  clocks:
    edge: true
  workload:
    readEvery: 0s
  faults:
    - {fault: hand-over, every: 2s}
`
	if got, err := File(&sim.SavedRun{Seed: 1, Scenario: s}); err != nil || string(got) != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}
