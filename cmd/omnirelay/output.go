package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/wire"
)

// printer is where a command says what it found: out, and what is for people only beside it.
type printer struct {
	out, notes io.Writer
	colours    bool
	progress   *terminal.Progress
	format     commandline.Choice // table, wide, json or yaml
}

func (p *printer) printTo(cmd *cobra.Command) *printer {
	p.out, p.notes = cmd.OutOrStdout(), cmd.ErrOrStderr()
	p.colours = terminal.Colours(cmd.Flag("color").Value.String(), p.out)
	p.progress = terminal.NewProgress(p.notes)
	return p
}

func (p *printer) wide() bool { return p.format.String() == "wide" }

// forPrograms reports whether programs read the output.
func (p *printer) forPrograms() bool {
	return slices.Contains([]string{"json", "yaml"}, p.format.String())
}

// print prints what a node answered, as its HTTP API would.
func (p *printer) print(answer proto.Message) error { return p.printJSON(wire.JSON(answer)) }

// printJSON prints JSON on a line, or the same as a document of YAML.
func (p *printer) printJSON(text []byte) (err error) {
	if p.format.String() == "yaml" {
		if text, err = yamlOf(text); err != nil {
			return err
		}
	}
	_, err = p.out.Write(append(text, '\n'))
	return err
}

// result says what came of a command: text to people, the answer to programs.
func (p *printer) result(answer proto.Message, format string, args ...any) error {
	p.progress.Done()
	if p.forPrograms() {
		return p.print(answer)
	}
	_, err := fmt.Fprintln(p.out, terminal.Clean(fmt.Sprintf(format, args...)))
	return err
}

// newTable returns a table with the words of heads as headings; those after a | are for -o wide. Only that format may be
// wider than the terminal. In a pipe or a file, each row is one line.
func (p *printer) newTable(heads string) *terminal.Table {
	always, wide, _ := strings.Cut(heads, "|")
	if p.wide() {
		return terminal.NewTable(strings.Fields(always + wide)...)
	}
	t := terminal.NewTable(strings.Fields(always)...)
	if terminal.Is(p.out) {
		t.Fit(terminal.Width(p.out))
	}
	return t
}

func (p *printer) table(t *terminal.Table) error { return t.Write(p.out, p.colours) }

// note writes a line for people, beside the output.
func (p *printer) note(format string, args ...any) {
	fmt.Fprintln(p.notes, terminal.Clean(fmt.Sprintf(format, args...)))
}

// styles make the states and events stand out that an operator looks for.
var styles = map[string]terminal.Style{
	"healthy": terminal.Green, "alive": terminal.Green, "voter": terminal.Green, "yes": terminal.Green, "sends": terminal.Green,
	"met":   terminal.Green,
	"stale": terminal.Yellow, "suspect": terminal.Yellow, "learner": terminal.Yellow, "leaving": terminal.Yellow,
	"no answer": terminal.Red, "dead": terminal.Red, "no": terminal.Red, "nobody": terminal.Red, "unwritable": terminal.Red, "empty": terminal.Red,
	"left": terminal.Faint, "unknown": terminal.Faint,
	"ELECTED": terminal.Green, "EXPIRED": terminal.Yellow, "LOST": terminal.Yellow, "STEPPED_DOWN": terminal.Yellow, "SPLIT_BRAIN": terminal.Red,
}

// Texts that have a colour in a table.
type (
	state   string // that of styles
	warning string // yellow
)

// row makes the cells of values. What is empty or false is a dash, and so is a number of 64 bits that
// is 0: terms, fences and revisions begin at 1.
func row(values ...any) []terminal.Cell {
	cells := make([]terminal.Cell, len(values))
	for i, value := range values {
		c := &cells[i]
		switch v := value.(type) {
		case state:
			c.Text, c.Style = string(v), styles[string(v)]
		case warning:
			c.Text, c.Style = string(v), terminal.Yellow
		case bool:
			if v {
				c.Text = "yes"
			}
		case *timestamppb.Timestamp:
			if v != nil {
				c.Text = clock(v.AsTime())
			}
		default:
			if v != nil && v != int64(0) && v != uint64(0) {
				c.Text = fmt.Sprint(v)
			}
		}
		c.Text = cmp.Or(c.Text, "-")
	}
	return cells
}

// labelsText writes labels as a=b,c=d, by name. It quotes a value that could be mistaken for several labels.
func labelsText(labels map[string]string) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		value := labels[name]
		if strings.ContainsAny(value, `,"`) {
			value = strconv.Quote(value)
		}
		all = append(all, name+"="+value)
	}
	return strings.Join(all, ",")
}

// clock is a time in UTC, to the millisecond.
func clock(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}

// clockSkew is how far a node's clock may be ahead before its times count as future.
const clockSkew = time.Minute

// Layouts for [printer.when].
const (
	toTheSecond      = "15:04:05Z"
	toTheMillisecond = "15:04:05.000Z"
)

// when is a time for a table, in UTC: the time of day within the last 24 hours, and otherwise the date. -o wide has both.
func (p *printer) when(t time.Time, layout string) string {
	if t.IsZero() || p.wide() {
		return clock(t)
	}
	if age := time.Since(t); age < -clockSkew || age >= 24*time.Hour-clockSkew {
		layout = time.DateOnly
	}
	return t.UTC().Format(layout)
}

// stamp is [printer.when] for a time that may be absent.
func (p *printer) stamp(t *timestamppb.Timestamp) string {
	if t == nil {
		return "-"
	}
	return p.when(t.AsTime(), toTheSecond)
}

// stamp is a time for a sentence, in UTC.
func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// some lists the first of many names.
func some(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// plural is "1 scope", "2 scopes".
func plural[N ~int | ~uint32](n N, what string) string {
	if n == 1 {
		return "1 " + what
	}
	if strings.HasSuffix(what, "s") {
		what += "e"
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// resultOr is result, unless there is an error.
func (p *printer) resultOr(err error, answer proto.Message, format string, args ...any) error {
	if err != nil {
		return err
	}
	return p.result(answer, format, args...)
}
