package terminal

import (
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// columnGap is between columns, in spaces.
const columnGap = 2

// Cell is one field of a table.
type Cell struct {
	Text  string // cleaned when it is shown
	Style Style
}

// Text makes plain cells.
func Text(texts ...string) []Cell {
	cells := make([]Cell, len(texts))
	for i, text := range texts {
		cells[i].Text = text
	}
	return cells
}

// Table is text in aligned columns, whose widths are counted in runes.
type Table struct {
	heads  []Cell
	rows   [][]Cell
	widths []int
	limit  int  // the width of a line; 0 means no limit
	stream bool // rows come one by one, so a column that is empty now may be needed later
	begun  bool // the headings are written
}

// NewTable returns a table with these headings.
func NewTable(heads ...string) *Table {
	t := &Table{heads: Text(heads...), widths: make([]int, len(heads))}
	for i := range heads {
		t.heads[i].Style = Bold
	}
	return t
}

// AtLeast sets the least widths of columns, for a table whose rows come one by one.
func (t *Table) AtLeast(widths ...int) *Table {
	copy(t.widths, widths)
	t.stream = true
	return t
}

// Add adds a row. Cells that have no heading are left out.
func (t *Table) Add(cells ...Cell) {
	row := slices.Clone(cells[:min(len(cells), len(t.heads))])
	for i := range row {
		row[i].Text = Clean(row[i].Text)
	}
	t.rows = append(t.rows, row)
}

// Keep forgets all but the last n rows.
func (t *Table) Keep(n int) { t.rows = t.rows[max(0, len(t.rows)-n):] }

// Lines are the headings and the rows, without ends of lines.
func (t *Table) Lines(colours bool) (lines []string) {
	all := append([][]Cell{t.heads}, t.rows...)
	for i, kept := range t.measure(all) {
		lines = append(lines, align(all[i][:kept], t.widths, colours))
		if i > 0 {
			lines = append(lines, t.fold(all[i], kept, colours)...)
		}
	}
	return lines
}

// Write writes the headings, once, and the rows that were added since it was called last. They are
// aligned with those before.
func (t *Table) Write(out io.Writer, colours bool) error {
	lines := t.Lines(colours)
	if t.begun {
		lines = lines[1:]
	}
	t.begun, t.rows = true, nil
	for i := range lines {
		lines[i] += "\n"
	}
	_, err := io.WriteString(out, strings.Join(lines, ""))
	return err
}

// align is one line of cells, each as wide as said.
func align(cells []Cell, widths []int, colours bool) string {
	var b strings.Builder
	padding := 0 // of the cells so far; written only before another one
	for i, cell := range cells {
		if cell.Text != "" {
			b.WriteString(strings.Repeat(" ", padding))
			padding = 0
			b.WriteString(paint(cell.Style, cell.Text, colours))
		}
		padding += widths[i] - utf8.RuneCountInString(cell.Text) + columnGap
	}
	return b.String()
}
