package main

import (
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"text/tabwriter"
)

type tally struct{ caught, survived, unreached int }

func (t tally) with(v verdict) tally {
	switch {
	case v.Failure != "":
		t.caught++
	case v.Runs > 0:
		t.survived++
	default:
		t.unreached++
	}
	return t
}

// report prints the mutants that were not caught, and then the counts.
func (s *study) report(w io.Writer) error {
	var total tally
	for i, m := range s.sample {
		if v := s.verdicts[i]; v.Failure == "" {
			fmt.Fprintf(w, "mutant %d, %s: %v\n--- %s\n%s\n", m.number, m.kind, v, m.place(), m.diff())
		}
		total = total.with(s.verdicts[i])
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	s.printCounts(table, "FILE", func(m *mutant) string { return m.source.name })
	s.printCounts(table, "PACKAGE", func(m *mutant) string { return path.Dir(m.source.name) })
	s.printCounts(table, "KIND", func(m *mutant) string { return m.kind })
	fmt.Fprintf(table, "%d runs caught %d of %d mutants (%d%%); %d survived, and %d were never reached\n",
		len(s.runs), total.caught, len(s.sample), 100*total.caught/len(s.sample), total.survived, total.unreached)
	return table.Flush()
}

func (s *study) printCounts(w io.Writer, heading string, groupOf func(*mutant) string) {
	groups := map[string]tally{}
	for i, m := range s.sample {
		groups[groupOf(m)] = groups[groupOf(m)].with(s.verdicts[i])
	}
	fmt.Fprintf(w, "%s\tCAUGHT\tSURVIVED\tNEVER REACHED\n", heading)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		t := groups[name]
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\n", name, t.caught, t.survived, t.unreached)
	}
	fmt.Fprintln(w)
}
