package terminal

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestCellsThatDoNotFitContinueBelowTheirRow(t *testing.T) {
	table := NewTable("SCOPE", "LEADER", "STATE", "REASON").Fit(30)
	table.Add(Text("a", "worker-1", "-", "-")...)
	table.Add(Text("b", "nobody", "it has no candidates, and none is expected", "-")...)
	table.Add(Text("a/very/long/scope/name", "worker-2", "-", "x")...)
	want := `SCOPE  LEADER    STATE  REASON
a      worker-1  -      -
b      nobody
  state: it has no candidates,
  and none is expected
a/very/long/scope/name
  leader: worker-2  reason: x`
	if got := strings.Join(table.Lines(false), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestAFittedTableKeepsItsWidthAndEveryName(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		table := NewTable("ONE", "TWO", "THREE", "FOUR", "FIVE").Fit(80)
		var out strings.Builder
		var names []string
		for range 6 {
			row := make([]string, 5)
			for i := range row {
				row[i] = "<" + strings.Repeat(string(rune('a'+len(names)%26)), random.IntN(1+random.IntN(76))) + ">"
				names = append(names, row[i])
			}
			table.Add(Text(row...)...)
			if random.IntN(2) == 0 { // as in a stream
				_ = table.Write(&out, false)
			}
		}
		_ = table.Write(&out, false)
		rest := out.String()
		for _, name := range names {
			var found bool
			if _, rest, found = strings.Cut(rest, name); !found {
				t.Fatalf("%s is missing or out of order:\n%s", name, &out)
			}
		}
		for line := range strings.SplitSeq(out.String(), "\n") {
			if len(line) > 80 {
				t.Fatalf("a line has %d columns:\n%s", len(line), &out)
			}
		}
	}
}

func TestAHeadingIsLeftOutIfNoValueFitsBelowIt(t *testing.T) {
	for want, table := range map[string]*Table{
		"JOB":        NewTable("JOB", "ERROR"),
		"JOB  ERROR": NewTable("JOB", "ERROR").AtLeast(3), // a later row may fit
	} {
		table.Fit(12).Add(Text("a", "disk full")...)
		if got := table.Lines(false)[0]; got != want {
			t.Errorf("the headings are %q, want %q", got, want)
		}
	}
}
