package sim

import (
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/plants"
)

// Trials returns the trials of all planted bugs. Bugs that the simulator does not catch are
// not among them.
func Trials() ([]Trial, error) {
	all, err := plants.All()
	var trials []Trial
	for i := range all {
		for _, t := range all[i].Trials {
			trial := Trial{Plant: all[i].Name, Log: Log(t.Log), Scenario: t.Scenario, Seeds: t.Seeds, Likely: t.Likely}
			for _, p := range t.Properties {
				trial.Properties = append(trial.Properties, check.Property(p))
			}
			trials = append(trials, trial)
		}
	}
	return trials, err
}
