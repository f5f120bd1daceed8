package leadershiptest

import (
	"fmt"
	"slices"
)

// faultVariable names a known fault to switch on. TestSwarm then runs only the seeds that can meet it.
const faultVariable = "LEADERSHIP_SWARM_FAULT"

// A knownFault is a fault of the product that the swarm finds and that is not fixed yet.
type knownFault struct {
	name string
	off  feature     // is taken out of a mix
	with [][]feature // that has all features of one of these lists
}

// knownFaults is the only place that keeps the swarm from a fault. Delete a row with the fix.
var knownFaults = []knownFault{}

func (k *knownFault) in(m mix) bool {
	return m.has(k.off) && slices.ContainsFunc(k.with, func(all []feature) bool { return m.has(all...) })
}

// without returns the mix without the known faults, except one that is wanted.
func (m mix) without(wanted *knownFault) mix {
	for i := range knownFaults {
		if k := &knownFaults[i]; k != wanted && k.in(m) {
			m = m.drop(k.off)
		}
	}
	return m
}

// wantedFault returns the known fault of that name, or nil for an empty name.
func wantedFault(name string) (*knownFault, error) {
	var names []string
	for i, k := range knownFaults {
		if names = append(names, k.name); k.name == name {
			return &knownFaults[i], nil
		}
	}
	if name != "" {
		return nil, fmt.Errorf("%s: unknown fault %q; use one of %v", faultVariable, name, names)
	}
	return nil, nil
}
