package main

import (
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"text/tabwriter"
)

// tally counts verdicts. named counts the mutants that only a named scenario has caught.
type tally struct{ caught, named, survived, unreached int }

func (t tally) with(v verdict) tally {
	switch {
	case v.By.Scenario != "":
		t.named++
	case v.Failure != "":
		t.caught++
	case v.Runs > 0:
		t.survived++
	default:
		t.unreached++
	}
	return t
}

// report prints the mutants that the default sweep has not caught, and then the counts.
func (s *study) report(w io.Writer) error {
	var total tally
	for i, m := range s.sample {
		if v := s.verdicts[i]; v.Failure == "" || v.By.Scenario != "" {
			fmt.Fprintf(w, "mutant %d, %s: %v\n--- %s\n%s\n", m.number, m.kind, v, m.place(), m.diff())
		}
		total = total.with(s.verdicts[i])
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	s.printCounts(table, "FILE", func(m *mutant) string { return m.source.Name })
	s.printCounts(table, "PACKAGE", func(m *mutant) string { return path.Dir(m.source.Name) })
	s.printCounts(table, "KIND", func(m *mutant) string { return m.kind })
	fmt.Fprintf(table, "the default sweep caught %d of %d mutants (%d%%), and the named scenarios %d more; %d survived, and %d were never reached\n",
		total.caught, len(s.sample), 100*total.caught/len(s.sample), total.named, total.survived, total.unreached)
	return table.Flush()
}

func (s *study) printCounts(w io.Writer, heading string, groupOf func(*mutant) string) {
	groups := map[string]tally{}
	for i, m := range s.sample {
		groups[groupOf(m)] = groups[groupOf(m)].with(s.verdicts[i])
	}
	fmt.Fprintf(w, "%s\tCAUGHT\tBY NAMED SCENARIOS\tSURVIVED\tNEVER REACHED\n", heading)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		t := groups[name]
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\n", name, t.caught, t.named, t.survived, t.unreached)
	}
	fmt.Fprintln(w)
}
