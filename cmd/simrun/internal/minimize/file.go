package minimize

import (
	"bytes"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/sim"
)

// File returns a run as a YAML file without the fields that have their default values. A script changes the defaults, so
// its file has all fields.
func File(run *sim.SavedRun) ([]byte, error) {
	if len(run.Scenario.Script) > 0 {
		return run.YAML()
	}
	steady, err := sim.ScenarioByName("steady")
	if err != nil {
		return nil, err
	}
	steady.Name, steady.About = "", "" // a file's own are derived from its path
	defaults, err := nodeOf(&sim.SavedRun{Scenario: steady})
	if err != nil {
		return nil, err
	}
	steady.Faults = []sim.FaultRate{{}}
	items, err := nodeOf(&sim.SavedRun{Scenario: steady})
	if err != nil {
		return nil, err
	}
	file, err := nodeOf(run)
	if err != nil {
		return nil, err
	}
	for _, fault := range field(field(file, "scenario"), "faults").Content {
		prune(fault, field(field(items, "scenario"), "faults").Content[0])
	}
	field(defaults, "seed").Value = "" // always name the seed
	prune(file, defaults)

	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(file); err != nil {
		return nil, err
	}
	err = encoder.Close()
	return out.Bytes(), err
}

func nodeOf(run *sim.SavedRun) (*yaml.Node, error) {
	text, err := run.YAML()
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	return document.Content[0], nil
}

// field returns the value of a key in a mapping, or an empty node.
func field(mapping *yaml.Node, key string) *yaml.Node {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[1]
		}
	}
	return &yaml.Node{}
}

// prune removes the fields of a mapping that equal those of defaults.
func prune(mapping, defaults *yaml.Node) {
	var kept []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		value, usual := pair[1], field(defaults, pair[0].Value)
		if equal(value, usual) {
			continue
		}
		if value.Kind == yaml.MappingNode {
			prune(value, usual)
		}
		kept = append(kept, pair...)
	}
	mapping.Content = kept
}

func equal(a, b *yaml.Node) bool {
	return a.Kind == b.Kind && a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, equal)
}
