package main

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestOnlyFinishedRowsReplaceTheirTables(t *testing.T) {
	r := &report{Order: []string{"ours"}, Finished: []string{"jobs", "run"}, Commit: "abc", Flags: "-quick", Machine: "2 CPUs", Changed: map[string][]string{}}
	for _, r.row = range []string{"jobs", "cron"} {
		r.add("peer", figure{What: "a", Unit: "ms"}, 150)
		r.add("peer", figure{What: "b", Unit: "ms"}, 0.5)
		r.add("ours", figure{What: "a", Unit: "ms"}, 1, 2, 9)
		r.noteSettings("access: {}\nlimits: {burst: 9}\n")
	}
	r.finish()
	const kept = "<!-- /bench -->\ntext\n<!-- bench:cron -->\nfailed\n<!-- /bench -->\n<!-- bench:run -->\nskipped\n<!-- /bench -->\n"
	const want = "<!-- bench:jobs -->\n\nRow `jobs` | Samples | OmniRelay | peer\n---|---|---|---\na, ms | 1 | 2 | 150\nb, ms | 1 | - | 0.50\n\n" +
		"Commit `abc`, flags `-quick -rows jobs`; 2 CPUs.\n\nRows | Node settings\n---|---\njobs | `limits: {burst: 9}`\n\n" + kept
	for _, page := range []string{"<!-- bench:jobs -->\nold\n" + kept, want} {
		if got, err := r.fill(page); got != want || err != nil {
			t.Errorf("got %v and\n%s", err, got)
		}
	}
}

func TestARunOfAllRowsLeavesNoEarlierTable(t *testing.T) {
	r := &report{
		AllRows: true, Order: []string{"ours"}, Finished: []string{"jobs", "run"}, Commit: "abc", Machine: "2 CPUs", row: "jobs",
		Changed: map[string][]string{"jobs": {"a: 1"}, "run": {"b: 2", "a: 1"}},
		Systems: map[string]string{"ours": "0.6", "peer": "1.0"}, Remarks: []string{"cron: FAILED: why", allRows + ": busy"},
	}
	r.add("ours", figure{What: "a", Unit: "ms"}, 2)
	r.finish()
	const page = "<!-- bench:method -->\nold\n<!-- /bench -->\n<!-- bench:jobs -->\nold\n<!-- /bench -->\n<!-- bench:cron -->\nold\n<!-- /bench -->\n"
	const want = "<!-- bench:method -->\n\nCommit `abc`; 2 CPUs.\nNote: busy.\n\n- peer: 1.0\n\n" +
		"Rows | Node settings\n---|---\njobs, run | `a: 1`\nrun | `b: 2`\n\n<!-- /bench -->\n" +
		"<!-- bench:jobs -->\n\nRow `jobs` | Samples | OmniRelay\n---|---|---\na, ms | 1 | 2\n\n<!-- /bench -->\n" +
		"<!-- bench:cron -->\n\nThis run has no result.\nNote: FAILED: why.\n\n<!-- /bench -->\n"
	if got, err := r.fill(page); got != want || err != nil {
		t.Errorf("got %v and\n%s", err, got)
	}
}

func TestATableNamesASharedSubjectOnce(t *testing.T) {
	r := &report{Order: []string{"ours"}, row: "mass"}
	r.add("ours", figure{What: "1,000 (a: b) killed, until replaced", Unit: "ms", By: "members", At: 5}, 1)
	r.add("ours", figure{What: "1,000 (a: b) killed: deposed", Unit: "%", By: "members", At: 5}, 0, 0, 20)
	r.add("ours", figure{What: "1,000 (a: b) killed, until replaced", Unit: "ms", By: "members", At: 50}, 3)
	r.finish()
	const want = "Row `mass` | Samples | OmniRelay\n---|---|---\n**1,000 (a: b) killed, 5 members** | | |\n" +
		"↳ until replaced, ms | 1 | 1\n↳ deposed, % | 3 | 0 (worst 20.0)\n1,000 (a: b) killed, until replaced, 50 members, ms | 1 | 3\n"
	if got := markdownTable("mass", r.of("mass"), r.Order); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestMarkersAreChecked(t *testing.T) {
	if _, err := new(report).fillFile("RESULTS.md"); err != nil {
		t.Error(err)
	}
	for page, want := range map[string]string{
		"<!-- bench:job -->\n<!-- /bench -->":                       "unknown row",
		"<!-- bench:jobs -->\n":                                     "no end",
		"<!-- bench:jobs -->\n<!-- bench:cron -->\n<!-- /bench -->": "no end",
	} {
		if _, err := new(report).fill(page); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", page, err, want)
		}
	}
}

func TestThePerformancePageQuotesTheResults(t *testing.T) {
	results := string(value(os.ReadFile("RESULTS.md")))
	page := string(value(os.ReadFile("../docs/reference/performance.md")))
	quotes := regexp.MustCompile(`(?m)^\| [^|]+ \| (.+) \| (\d+) \(\x60(\S+)\x60\) \|`).FindAllStringSubmatch(page, -1)
	if len(quotes) == 0 {
		t.Fatal("the page quotes no result")
	}
	for _, q := range quotes {
		_, table, _ := strings.Cut(results, "<!-- bench:"+q[3]+" -->")
		table, _, _ = strings.Cut(table, endMarker)
		isQuoted := func(line string) bool {
			cells := strings.Split(line, " | ")
			isMissing := func(figure string) bool { return figure != "-" && !slices.Contains(cells[2:], figure) }
			return len(cells) > 2 && cells[1] == q[2] && !slices.ContainsFunc(strings.Split(q[1], " | "), isMissing)
		}
		if value(strconv.Atoi(q[2])) < 5 || !slices.ContainsFunc(strings.Split(table, "\n"), isQuoted) {
			t.Errorf("RESULTS.md has no such line with at least five samples: %s", q[0])
		}
	}
}
