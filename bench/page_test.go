package main

import (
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
	const want = "<!-- bench:jobs -->\n\nMeasurement | Samples | OmniRelay | peer\n---|---|---|---\na, ms | 1 | 2 | 150\nb, ms | 1 | - | 0.50\n\n" +
		"Commit `abc`, flags `-quick -rows jobs`; 2 CPUs.\nNode settings: `limits: {burst: 9}`.\n\n" + kept
	for _, page := range []string{"<!-- bench:jobs -->\nold\n" + kept, want} {
		if got, err := r.fill(page); got != want || err != nil {
			t.Errorf("got %v and\n%s", err, got)
		}
	}
}

func TestARunOfAllRowsLeavesNoEarlierTable(t *testing.T) {
	r := &report{
		AllRows: true, Order: []string{"ours"}, Finished: []string{"jobs"}, Commit: "abc", Machine: "2 CPUs", row: "jobs",
		Systems: map[string]string{"ours": "0.6", "peer": "1.0"}, Remarks: []string{"cron: FAILED: why", allRows + ": busy"},
	}
	r.add("ours", figure{What: "a", Unit: "ms"}, 2)
	r.finish()
	const page = "<!-- bench:method -->\nold\n<!-- /bench -->\n<!-- bench:jobs -->\nold\n<!-- /bench -->\n<!-- bench:cron -->\nold\n<!-- /bench -->\n"
	const want = "<!-- bench:method -->\n\nCommit `abc`; 2 CPUs.\npeer: 1.0.\nNote: busy.\n\n<!-- /bench -->\n" +
		"<!-- bench:jobs -->\n\nMeasurement | Samples | OmniRelay\n---|---|---\na, ms | 1 | 2\n\n<!-- /bench -->\n" +
		"<!-- bench:cron -->\n\nThis run has no result.\nNote: FAILED: why.\n\n<!-- /bench -->\n"
	if got, err := r.fill(page); got != want || err != nil {
		t.Errorf("got %v and\n%s", err, got)
	}
}

func TestMarkersAreChecked(t *testing.T) {
	if _, err := new(report).fillFile("../docs/reference/performance.md"); err != nil {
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
