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
		return strings.TrimRight(markdownTable(name, results, systems)+"\n"+r.notes(name), "\n") + "\n"
	case measured:
		return markdownTable(name, results, systems) + "\n" + r.notes(name) + r.method(r.Flags+" -rows "+name, systems) + r.settings(name)
	case !r.AllRows:
		return ""
	case name == methodMarker:
		return r.method(r.Flags, slices.Sorted(maps.Keys(r.Systems))) + r.settings(r.Finished...)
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

// method says how the run was made.
func (r *report) method(flags string, systems []string) string {
	text := fmt.Sprintf("Commit `%s`", r.Commit)
	if flags != "" {
		text += fmt.Sprintf(", flags `%s`", strings.TrimSpace(flags))
	}
	text += "; " + r.Machine + ".\n"
	var versions string
	for _, system := range systems {
		if version, known := r.Systems[system]; known && system != r.Order[0] {
			version, _, _ = strings.Cut(version, ", sha256")
			versions += fmt.Sprintf("- %s: %s\n", system, version)
		}
	}
	if text += r.notes(allRows); versions != "" {
		text += "\n" + versions
	}
	return text
}

// settings returns a table with each kind of cluster that the rows have started.
func (r *report) settings(rows ...string) string {
	var kinds []string
	users := map[string][]string{}
	for _, row := range rows {
		for _, kind := range r.Changed[row] {
			if users[kind] == nil {
				kinds = append(kinds, kind)
			}
			users[kind] = append(users[kind], row)
		}
	}
	if len(kinds) == 0 {
		return ""
	}
	text := "\nRows | Node settings\n---|---\n"
	for _, kind := range kinds {
		text += fmt.Sprintf("%s | `%s`\n", strings.Join(users[kind], ", "), kind)
	}
	return text
}

// notes returns the remarks on a row.
func (r *report) notes(row string) (text string) {
	for _, remark := range r.Remarks {
		if about, note, _ := strings.Cut(remark, ": "); about == row {
			text += "Note: " + note + ".\n"
		}
	}
	return text
}
