//go:build setup

package swarm

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

var (
	monitoringDir = flag.String("monitoring", "../../docs/observability", "the `directory` with the rules and the dashboard that drills judge")
	seriesFile    = flag.String("series", "", "save a drill's input for promtool, with all scraped series, in this `file`")
)

// monitoring is what a drill knows about the shipped rules and dashboard.
type monitoring struct {
	ruleFiles, groups []string
	route             alertRoute
	endsAfter         map[string]time.Duration // by alert, without its prefix, and by code
	tiles             []tile
	reads             map[string]bool // the names of metrics
}

// A tile is a panel that shows one figure.
type tile struct {
	Type, Title string
	Targets     []struct{ Expr string }
	Options     struct{ TextMode string }
	FieldConfig struct {
		Defaults struct {
			NoValue    string
			Thresholds struct {
				Steps []struct {
					Color string
					Value float64
				}
			}
		}
	}
}

// shows returns the text and the colour of the tile. Without a figure, Grafana uses the colour of the first step.
func (t tile) shows(s *sight) (text, colour string) {
	d := t.FieldConfig.Defaults
	figure, known := s.tiles[t.Title]
	for i, step := range d.Thresholds.Steps {
		if i == 0 || known && figure >= step.Value {
			colour = step.Color
		}
	}
	if t.Options.TextMode == "name" { // Grafana ignores noValue then
		return s.leaderTile, colour
	}
	if !known {
		return d.NoValue, colour
	}
	return fmt.Sprint(figure), colour
}

func readMonitoring(t *testing.T) monitoring {
	m := monitoring{endsAfter: map[string]time.Duration{}, reads: map[string]bool{}}
	var board struct{ Panels []tile }
	if err := json.Unmarshal(must(os.ReadFile(filepath.Join(*monitoringDir, "dashboards/leadership.json"))), &board); err != nil {
		t.Fatal(err)
	}
	m.tiles = slices.DeleteFunc(board.Panels, func(p tile) bool { return p.Type != "stat" })
	for _, p := range m.tiles {
		m.addReads(p.Targets[0].Expr)
	}
	m.addRules(t, filepath.Join(*monitoringDir, "prometheus/rules.yml"))
	for _, code := range health.Codes() {
		m.endsAfter[string(code)] = code.Lingers()
	}
	m.route = readRoute(t)
	return m
}

func (m *monitoring) addRules(t *testing.T, file string) {
	var rules struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr string
				Annotations struct {
					EndsAfter time.Duration `yaml:"ends_after"`
				}
			}
		}
	}
	if err := yaml.Unmarshal(must(os.ReadFile(file)), &rules); err != nil {
		t.Fatal(err)
	}
	m.ruleFiles = append(m.ruleFiles, must(filepath.Abs(file)))
	for _, g := range rules.Groups {
		m.groups = append(m.groups, g.Name)
		for _, r := range g.Rules {
			m.addReads(r.Expr)
			m.endsAfter[strings.TrimPrefix(r.Alert, alertPrefix)] = r.Annotations.EndsAfter
		}
	}
}

var metricName = regexp.MustCompile(`mesh_\w+`) // the metrics of the process would describe the test

func (m *monitoring) addReads(expr string) {
	for _, name := range metricName.FindAllString(expr, -1) {
		m.reads[name] = true
	}
}

// query asks for the firing alerts and all tiles. Its answer is never empty.
func (m *monitoring) query() string {
	parts := []string{`vector(0)`, `ALERTS{alertstate="firing"}`}
	for _, p := range m.tiles {
		parts = append(parts, fmt.Sprintf(`label_replace(%s, "tile", %q, "", "")`, p.Targets[0].Expr, p.Title))
	}
	return strings.NewReplacer("$job", "leadership", "$__range", "1h").Replace(strings.Join(parts, " or "))
}

type object = map[string]any

// inputSeries returns the samples in promtool's notation. Like Prometheus, it marks a series as stale when a scrape lacks it.
func (d *drill) inputSeries() (input []object) {
	all := map[string]string{}
	for _, s := range d.sights {
		maps.Copy(all, s.samples)
	}
	for _, series := range slices.Sorted(maps.Keys(all)) {
		values, gap := []string{"_"}, "_"
		for _, s := range d.sights {
			if value, scraped := s.samples[series]; scraped {
				values, gap = append(values, value), "stale"
			} else {
				values, gap = append(values, gap), "_"
			}
		}
		input = append(input, object{"series": series, "values": strings.Join(values, " ")})
	}
	return input
}

var (
	promtoolAnswer = regexp.MustCompile(`(?m)^\s*got: ?(.*)$`)
	promtoolSample = regexp.MustCompile(`\{(.*?)\} ([^,\s]+)`)
	promtoolLabel  = regexp.MustCompile(`(\w+)="(.*?)"`)
)

// evaluate adds the alerts and tiles to each sight. promtool prints only answers that it did not expect, so it expects none.
func (d *drill) evaluate() {
	var questions []object
	query, every := d.monitoring.query(), d.plan.scrapeEvery.String()
	for _, s := range d.sights {
		questions = append(questions, object{"expr": query, "eval_time": s.at.String()})
	}
	file := *seriesFile
	if file == "" {
		file = filepath.Join(d.t.TempDir(), "drill.json")
	}
	input := object{
		"rule_files": d.monitoring.ruleFiles, "group_eval_order": d.monitoring.groups, "evaluation_interval": every,
		"tests": []object{{"interval": every, "input_series": d.inputSeries(), "promql_expr_test": questions}},
	}
	if err := os.WriteFile(file, must(json.MarshalIndent(input, "", " ")), 0o600); err != nil {
		d.t.Fatal(err)
	}
	promtool := exec.Command("promtool", "test", "rules", file)
	promtool.Env = append(os.Environ(), "GOGC=400", "GOMAXPROCS=1")
	// A pipe would fill up in a replay, where no goroutine runs during another's system call.
	output := must(os.Create(filepath.Join(d.t.TempDir(), "answers")))
	defer output.Close()
	promtool.Stdout, promtool.Stderr = output, output
	err := promtool.Run()
	out := must(os.ReadFile(output.Name()))
	answers := promtoolAnswer.FindAllStringSubmatch(strings.ReplaceAll(string(out), strconv.Quote(query), "..."), -1)
	if len(answers) != len(questions) {
		d.t.Fatalf("promtool, which ci/setup installs, answered %d of %d queries: %v\n%.8000s", len(answers), len(questions), err, out)
	}
	for i, s := range d.sights {
		s.addAnswer(answers[i][1])
	}
	d.with(d.noteSights)
}

func (s *sight) addAnswer(text string) {
	for _, sample := range promtoolSample.FindAllStringSubmatch(text, -1) {
		labels := map[string]string{}
		for _, l := range promtoolLabel.FindAllStringSubmatch(sample[1], -1) {
			labels[l[1]] = l[2]
		}
		a := alert{
			name: strings.TrimPrefix(labels["alertname"], alertPrefix), critical: labels["severity"] == "critical",
			code: health.Code(labels["code"]), about: labels["subject"],
		}
		if a.name == "Trouble" {
			a.name = string(a.code)
		}
		for _, label := range []string{"set", "scope"} {
			if labels[label] != "" {
				a.subject = subject{label, labels[label]}
			}
		}
		switch {
		case labels["tile"] != "":
			s.tiles[labels["tile"]] = must(strconv.ParseFloat(sample[2], 64))
			s.leaderTile += labels["process"]
		case a.critical || labels["severity"] == "warning":
			delete(labels, "__name__")
			delete(labels, "alertstate")
			s.alerts, s.sent = slices.Compact(append(s.alerts, a)), append(s.sent, labels)
		}
	}
}

// noteSights adds each change of the alerts and the verdict to the history. mu is held.
func (d *drill) noteSights() {
	var last string
	for _, s := range d.sights {
		if now := fmt.Sprintf("status is %s; alerts: %v", s.verdict.State, s.alerts); now != last {
			d.lines, last = append(d.lines, fmt.Sprintf("%8.3f ! %s", s.at.Seconds(), now)), now
		}
	}
	slices.SortStableFunc(d.lines, func(a, b string) int { return strings.Compare(a[:8], b[:8]) })
}
