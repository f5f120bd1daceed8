package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// A page has a pair of markers for each row whose table it shows.
const endMarker = "<!-- /bench -->"

var beginMarker = regexp.MustCompile(`<!-- bench:(\S*) -->\n`)

// publish replaces the tables in a Markdown page with the results that a run has saved.
func publish(saved, page string) error {
	data, err := os.ReadFile(saved)
	if err != nil {
		return err
	}
	var r report
	if err := json.Unmarshal(data, &r); err != nil {
		return fmt.Errorf("%s: %w", saved, err)
	}
	text, err := r.fillFile(page)
	if err != nil {
		return err
	}
	for _, row := range r.Finished {
		if marker := "<!-- bench:" + row + " -->"; !strings.Contains(text, marker) {
			fmt.Fprintf(os.Stderr, "bench: to show the row %s, add the lines %s and %s to the page, and use -saved\n", row, marker, endMarker)
		}
	}
	return os.WriteFile(page, []byte(text), 0o644)
}

func (r *report) fillFile(page string) (string, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return "", err
	}
	return r.fill(string(text))
}

// fill replaces what is between the markers of the finished rows, and keeps all other text.
func (r *report) fill(page string) (string, error) {
	var out strings.Builder
	for {
		at := beginMarker.FindStringSubmatchIndex(page)
		if at == nil {
			return out.String() + page, nil
		}
		name := page[at[2]:at[3]]
		if !slices.ContainsFunc(rows, func(r row) bool { return r.name == name }) {
			return "", fmt.Errorf("the page has a marker for the unknown row %q; -h lists the rows", name)
		}
		table, rest, closed := strings.Cut(page[at[1]:], endMarker)
		if !closed || beginMarker.MatchString(table) {
			return "", fmt.Errorf("the page's table of the row %s has no end; add %s", name, endMarker)
		}
		if results := r.of(name); slices.Contains(r.Finished, name) && len(results) > 0 {
			systems := r.systemsIn(results)
			table = "\n" + markdownTable(results, systems) + "\n" + r.caption(name, systems) + "\n"
		}
		out.WriteString(page[:at[1]] + table + endMarker)
		page = rest
	}
}

// of returns the results of a row, with those of each figure side by side.
func (r *report) of(row string) []*result {
	return slices.DeleteFunc(r.inOrder(), func(x *result) bool { return x.Row != row || len(x.Samples) == 0 })
}

func (r *report) systemsIn(results []*result) (systems []string) {
	for _, x := range results {
		systems = append(systems, x.System)
	}
	slices.SortFunc(systems, func(a, b string) int { return cmp.Or(cmp.Compare(r.place(a), r.place(b)), cmp.Compare(a, b)) })
	return slices.Compact(systems)
}

// markdownTable has a line for each figure, and a column of medians for each system.
func markdownTable(results []*result, systems []string) string {
	heads := strings.ReplaceAll(strings.Join(systems, " | "), "ours", "OmniRelay")
	text := "Measurement | Samples | " + heads + "\n---|---" + strings.Repeat("|---", len(systems)) + "\n"
	for len(results) > 0 {
		f, samples, cells := results[0].figure, len(results[0].Samples), slices.Repeat([]string{"-"}, len(systems))
		for ; len(results) > 0 && results[0].figure == f; results = results[1:] {
			x := results[0]
			cells[slices.Index(systems, x.System)], samples = strings.TrimSuffix(short(x.Median), ".00"), min(samples, len(x.Samples))
		}
		text += fmt.Sprintf("%s | %d | %s\n", f.title(), samples, strings.Join(cells, " | "))
	}
	return text
}

// caption says how a row was measured.
func (r *report) caption(row string, systems []string) string {
	text := fmt.Sprintf("Commit `%s`, flags `%s`; %s.\n", r.Commit, strings.TrimSpace(r.Flags+" -rows "+row), r.Machine)
	for _, system := range systems {
		if version, known := r.Systems[system]; known && system != r.Order[0] {
			version, _, _ = strings.Cut(version, ", sha256")
			text += fmt.Sprintf("%s: %s.\n", system, version)
		}
	}
	for _, settings := range r.Changed[row] {
		text += "Node settings: `" + settings + "`.\n"
	}
	for _, remark := range r.Remarks {
		if about, note, _ := strings.Cut(remark, ": "); about == row || about == allRows {
			text += "Note: " + note + ".\n"
		}
	}
	return text
}
