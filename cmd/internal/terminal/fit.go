package terminal

import (
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"
)

// standardWidth is the width of output that does not go to a terminal, in columns.
const standardWidth = 80

// foldIndent begins each line that continues a row.
const foldIndent = "  "

// Width returns the number of columns of the terminal that out writes to, or 80 if out is not a terminal.
func Width(out io.Writer) int {
	if !Is(out) {
		return standardWidth
	}
	width, _ := size(out.(*os.File))
	return width
}

// Fit limits the table's lines to a width. Cells that do not fit continue below their row, indented and labelled with
// their headings; a cell that holds only a dash is then left out. Lines break only at spaces, so a name is never cut,
// and one that is longer than the width exceeds it.
func (t *Table) Fit(width int) *Table {
	t.limit = width
	return t
}

// measure widens the columns for the rows, and returns how many cells of each row stay on its first line. The first row
// holds the headings.
func (t *Table) measure(rows [][]Cell) (kept []int) {
	for _, row := range rows {
		kept = append(kept, len(row))
	}
	start := 0
	for column := range t.widths {
		for i, row := range rows {
			if column >= kept[i] {
				continue
			}
			switch width := utf8.RuneCountInString(row[column].Text); {
			case t.limit > 0 && column > 0 && (start+width > t.limit || column >= kept[0]):
				kept[i] = column
			case t.limit > 0 && i > 0 && width > t.limit*3/5: // one long name must not push the other rows' cells out
				kept[i] = column + 1
			default:
				t.widths[column] = max(t.widths[column], width)
			}
		}
		start += t.widths[column] + columnGap
	}
	if t.limit > 0 && !t.stream && len(rows) > 1 { // a heading must have a value below it
		kept[0] = slices.Max(kept[1:])
	}
	return kept
}

// fold returns the lines for the cells of a row from the column first on.
func (t *Table) fold(row []Cell, first int, colours bool) []string {
	w := wrapper{limit: t.limit, colours: colours}
	for column := first; column < len(row); column++ {
		cell := row[column]
		if cell.Text == "" || cell.Text == "-" {
			continue
		}
		label := strings.ToLower(t.heads[column].Text) + ":"
		w.breakUnlessFits(columnGap + utf8.RuneCountInString(label+" "+cell.Text))
		w.add(columnGap, Faint, label)
		for word := range strings.SplitSeq(cell.Text, " ") {
			w.add(1, cell.Style, word)
		}
	}
	return w.lines
}

// wrapper fills indented lines with words.
type wrapper struct {
	limit   int
	colours bool
	lines   []string
	used    int // columns of the last line; 0 if the next word begins a new line
}

func (w *wrapper) breakUnlessFits(width int) {
	if w.used+width > w.limit {
		w.used = 0
	}
}

// add appends a word after gap spaces, or on a new line.
func (w *wrapper) add(gap int, style Style, word string) {
	width := utf8.RuneCountInString(word)
	w.breakUnlessFits(gap + width)
	if w.used == 0 {
		w.lines, w.used, gap = append(w.lines, foldIndent), len(foldIndent), 0
	}
	w.lines[len(w.lines)-1] += strings.Repeat(" ", gap) + paint(style, word, w.colours)
	w.used += gap + width
}
