package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// A page has a pair of markers for each row whose table it shows.
const endMarker = "<!-- /bench -->"

// methodMarker names the text that says once how a run of all rows was made.
const methodMarker = "method"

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

// fill replaces what is between the markers of the rows that have run, and keeps all other text.
func (r *report) fill(page string) (string, error) {
	var out strings.Builder
	for {
		at := beginMarker.FindStringSubmatchIndex(page)
		if at == nil {
			return out.String() + page, nil
		}
		name := page[at[2]:at[3]]
		if name != methodMarker && !slices.ContainsFunc(rows, func(r row) bool { return r.name == name }) {
			return "", fmt.Errorf("the page has a marker for the unknown row %q; -h lists the rows", name)
		}
		table, rest, closed := strings.Cut(page[at[1]:], endMarker)
		if !closed || beginMarker.MatchString(table) {
			return "", fmt.Errorf("the page's table of the row %s has no end; add %s", name, endMarker)
		}
		if text := r.section(name); text != "" {
			table = "\n" + text + "\n"
		}
		out.WriteString(page[:at[1]] + table + endMarker)
		page = rest
	}
}

// section returns the text for a marker, or nothing if the page keeps its own. After a run of all rows, no earlier table remains.
func (r *report) section(name string) string {
	results := r.of(name)
	systems := r.systemsIn(results)
	switch measured := slices.Contains(r.Finished, name) && len(results) > 0; {
	case measured && r.AllRows:
		return strings.TrimRight(markdownTable(results, systems)+"\n"+r.notes(name), "\n") + "\n"
	case measured:
		return markdownTable(results, systems) + "\n" + r.method(r.Flags+" -rows "+name, systems) + r.notes(name)
	case !r.AllRows:
		return ""
	case name == methodMarker:
		return r.method(r.Flags, slices.Sorted(maps.Keys(r.Systems)))
	}
	return "This run has no result.\n" + r.notes(name)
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

// method says how the run was made.
func (r *report) method(flags string, systems []string) string {
	text := fmt.Sprintf("Commit `%s`", r.Commit)
	if flags != "" {
		text += fmt.Sprintf(", flags `%s`", strings.TrimSpace(flags))
	}
	text += "; " + r.Machine + ".\n"
	for _, system := range systems {
		if version, known := r.Systems[system]; known && system != r.Order[0] {
			version, _, _ = strings.Cut(version, ", sha256")
			text += fmt.Sprintf("%s: %s.\n", system, version)
		}
	}
	return text + r.notes(allRows)
}

// notes returns the settings that a row has changed, and the remarks on it.
func (r *report) notes(row string) (text string) {
	for _, settings := range r.Changed[row] {
		text += "Node settings: `" + settings + "`.\n"
	}
	for _, remark := range r.Remarks {
		if about, note, _ := strings.Cut(remark, ": "); about == row {
			text += "Note: " + note + ".\n"
		}
	}
	return text
}
