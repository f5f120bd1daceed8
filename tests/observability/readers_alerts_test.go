//go:build setup && linux

package observability_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

const (
	documentedInterval = 5 * time.Second
	// heldFor is how long the last scrape is repeated in virtual time. The slowest alert waits for two minutes.
	heldFor = 150 * time.Second
)

// scrapeHistory has the series that the rules read, at Prometheus's interval.
type scrapeHistory struct {
	ticks   []map[string]string // the value of each series
	last    time.Time           // the real time of the last tick
	metrics []string
}

// add records a scrape. pages has the answer of each target, and is empty where the target is down.
func (h *scrapeHistory) add(t *testing.T, pages []string) {
	if h.ticks == nil {
		h.ticks, h.last = []map[string]string{nil}, time.Now()
		h.metrics = regexp.MustCompile(`mesh_\w+`).FindAllString(string(contents(t, rulesFile)), -1)
	}
	for ; time.Since(h.last) >= documentedInterval; h.last = h.last.Add(documentedInterval) {
		h.repeat(1)
	}
	samples := map[string]string{}
	for i, text := range pages {
		target := fmt.Sprintf(`{job="leadership",instance="%d",`, i)
		samples["up"+target+"}"] = fmt.Sprint(min(len(text), 1))
		for line := range strings.Lines(text) {
			end := max(0, strings.LastIndexByte(line, ' '))
			if name, labels, _ := strings.Cut(line[:end], "{"); slices.Contains(h.metrics, name) {
				samples[name+target+cmp.Or(labels, "}")] = strings.TrimSpace(line[end:])
			}
		}
	}
	h.ticks[len(h.ticks)-1] = samples
}

func (h *scrapeHistory) repeat(n int) {
	h.ticks = append(h.ticks, slices.Repeat(h.ticks[len(h.ticks)-1:], n)...)
}

// input returns the series in promtool's notation. Like Prometheus, it marks a series as stale when a scrape lacks it.
func (h *scrapeHistory) input() (input []map[string]any) {
	all := map[string]string{}
	for _, samples := range h.ticks {
		maps.Copy(all, samples)
	}
	for series := range all {
		var values []string
		for _, samples := range h.ticks {
			values = append(values, cmp.Or(samples[series], "stale"))
		}
		input = append(input, map[string]any{"series": series, "values": strings.Join(values, " ")})
	}
	return input
}

var (
	firingAlert = regexp.MustCompile(`\{__name__="ALERTS".*?\}`)
	alertLabel  = regexp.MustCompile(`(\w+)="(.*?)"`)
)

// alerts holds the last scrape in virtual time, and returns the alerts that rules.yml then fires. promtool prints only answers
// that it did not expect, so it expects none.
func (h *scrapeHistory) alerts(t *testing.T) reading {
	h.repeat(int(heldFor / documentedInterval))
	end := time.Duration(len(h.ticks)-1) * documentedInterval
	question := map[string]any{"expr": `ALERTS{alertstate="firing"} or vector(0)`, "eval_time": end.String()}
	c := writtenCase{Interval: documentedInterval.String(), Input: h.input(), Checks: []map[string]any{question}}
	rules, err := filepath.Abs(rulesFile)
	must(t, err)
	text, err := json.Marshal(map[string]any{"rule_files": []string{rules}, "evaluation_interval": c.Interval, "tests": []writtenCase{c}})
	must(t, err)
	file := filepath.Join(t.TempDir(), "case.json")
	must(t, os.WriteFile(file, text, 0o600))
	out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput()
	_, answer, answered := strings.Cut(string(out), "got:")
	if !answered {
		t.Fatalf("promtool, which ci/setup installs, gave no answer: %v\n%s", err, out)
	}
	r := reading{reader: "Prometheus", output: answer, watches: true}
	var names []string
	for _, alert := range firingAlert.FindAllString(answer, -1) {
		labels := map[string]string{}
		for _, l := range alertLabel.FindAllStringSubmatch(alert, -1) {
			labels[l[1]] = l[2]
		}
		name := strings.TrimPrefix(labels["alertname"], "Leadership")
		r.add(health.Code(cmp.Or(labels["code"], name)), health.Severity(labels["severity"]))
		if name == "Trouble" {
			name += " (" + labels["code"] + ")"
		}
		names = append(names, name)
	}
	slices.Sort(names)
	r.text = cmp.Or(strings.Join(slices.Compact(names), ", "), "none")
	return r
}
