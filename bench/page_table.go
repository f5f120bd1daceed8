package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// firstClause matches the name of a figure, and captures its first clause and the others. A parenthesis is never divided.
var firstClause = regexp.MustCompile(`^((?:[^(]|\(.*?\))*?)[,:] (.*)$`)

// tableLine is a figure with its number of samples and its medians.
type tableLine struct {
	figure
	cells string
}

// markdownTable has a line for each figure of a row, and a column of medians for each system. Neighbours that share a subject
// stand below a line that names it.
func markdownTable(row string, results []*result, systems []string) string {
	heads := displayName(strings.Join(systems, " | "))
	text := "Row `" + row + "` | Samples | " + heads + "\n---|---" + strings.Repeat("|---", len(systems)) + "\n"
	for lines := tableLines(results, systems); len(lines) > 0; {
		subject, _ := lines[0].split()
		n := 1
		for n < len(lines) && lines[n].about(subject) {
			n++
		}
		if n == 1 {
			text += lines[0].title() + " | " + lines[0].cells + "\n"
		} else {
			text += "**" + subject + "** | " + strings.Repeat("| ", len(systems)) + "|\n"
			for _, line := range lines[:n] {
				_, detail := line.split()
				text += "↳ " + detail + " | " + line.cells + "\n"
			}
		}
		lines = lines[n:]
	}
	return text
}

func displayName(system string) string { return strings.ReplaceAll(system, "ours", "OmniRelay") }

// tableLines needs the results of each figure side by side. A line has the fewest samples of its systems.
func tableLines(results []*result, systems []string) (lines []tableLine) {
	for len(results) > 0 {
		f, samples, cells := results[0].figure, len(results[0].Samples), slices.Repeat([]string{"-"}, len(systems))
		for ; len(results) > 0 && results[0].figure == f; results = results[1:] {
			x := results[0]
			cells[slices.Index(systems, x.System)], samples = x.cell(), min(samples, len(x.Samples))
		}
		lines = append(lines, tableLine{f, fmt.Sprintf("%d | %s", samples, strings.Join(cells, " | "))})
	}
	return lines
}

// cell returns the median. A percentage and a number of leases count leaders that were lost, so a worse sample must not stay hidden.
func (x *result) cell() string {
	text := strings.TrimSuffix(short(x.Median), ".00")
	if (x.Unit == "%" || x.Unit == "leases") && x.Max > x.Median {
		text += " (worst " + strings.TrimSuffix(short(x.Max), ".00") + ")"
	}
	return text
}

// split divides the title into its subject, which is the first clause with the size, and the rest.
func (f figure) split() (subject, detail string) {
	subject, detail = f.What, f.Unit
	if clauses := firstClause.FindStringSubmatch(f.What); clauses != nil {
		subject, detail = clauses[1], clauses[2]+", "+f.Unit
	}
	if f.By != "" {
		subject += fmt.Sprintf(", %v %s", f.At, f.By)
	}
	return subject, detail
}

func (f figure) about(subject string) bool {
	own, _ := f.split()
	return own == subject
}
