package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/ci/protocols/switches"
)

// firstPolicy is the first protocol for which the recorder searches for logs that notice each condition of placement.
const firstPolicy = 9

// maxReachStrides limits a log that only reaches another branch, which keeps the replay quick.
const maxReachStrides = 25

// goals is what further logs can add to those of a protocol.
type goals struct {
	unnoticed []int        // required changes
	reached   map[int]bool // the changes that would alter a value in some log; reaching another one is a gain too
}

// take returns how many strides of a log meet new goals, and marks those goals as met.
func (g *goals) take(t *trial) (strides int) {
	noticed := t.notices(g.unnoticed)
	g.unnoticed = slices.DeleteFunc(g.unnoticed, func(n int) bool { return noticed[n] > 0 })
	for _, after := range noticed {
		strides = max(strides, after)
	}
	for n, after := range t.differs {
		if !g.reached[n] && after <= maxReachStrides {
			g.reached[n], strides = true, max(strides, after)
		}
	}
	return strides
}

// keep appends the useful part of a log, if it has one.
func (g *goals) keep(logs []recorded.Log, l recorded.Log) ([]recorded.Log, error) {
	t, err := newTrial(l)
	if err != nil {
		return nil, err
	}
	strides := g.take(t)
	if strides == 0 {
		return logs, nil
	}
	if t.failsAfter() > 0 {
		return nil, fmt.Errorf("%s has other results after a restart from a snapshot, which is a bug in the registry", l.Name)
	}
	return append(logs, t.Prefix(strides)), nil
}

// newScripts returns the logs of the scripts whose names are not recorded yet.
func (g *goals) newScripts(protocol uint32, existing []*trial) ([]recorded.Log, error) {
	logs, err := playScripts(protocol)
	if err != nil {
		return nil, err
	}
	logs = slices.DeleteFunc(logs, func(l recorded.Log) bool {
		return slices.ContainsFunc(existing, func(t *trial) bool { return t.Name == l.Name })
	})
	for _, l := range logs {
		t, err := newTrial(l)
		if err != nil {
			return nil, err
		}
		g.take(t)
	}
	return logs, nil
}

// choose writes the candidates to a file that add something to the recorded logs.
func choose(output string, from sources, changes []switches.Change, listed map[string]bool) error {
	g := goals{reached: map[int]bool{}}
	for n, c := range changes {
		if required(c, from.protocol) && !listed[c.Name] && (c.Kind != switches.Placement || from.protocol >= firstPolicy) {
			g.unnoticed = append(g.unnoticed, n)
		}
	}
	existing, err := readTrials(from.protocol)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, t := range existing {
		g.take(t)
	}
	chosen, err := g.newScripts(from.protocol, existing)
	if err != nil {
		return err
	}
	again := goals{slices.Clone(g.unnoticed), maps.Clone(g.reached)}
	var useful []recorded.Log
	if err := from.each(func(l recorded.Log) (err error) {
		useful, err = g.keep(useful, l)
		return err
	}); err != nil {
		return err
	}
	// The later logs often make earlier ones redundant.
	again.unnoticed = slices.DeleteFunc(again.unnoticed, func(n int) bool { return slices.Contains(g.unnoticed, n) })
	for _, l := range slices.Backward(useful) {
		if chosen, err = again.keep(chosen, l); err != nil {
			return err
		}
	}
	fmt.Printf("Protocol %d has %d logs, and gets %d more.\n", from.protocol, len(existing), len(chosen))
	return recorded.Write(output, chosen)
}
