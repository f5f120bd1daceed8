//go:build setup

package observability_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/monitor/health"
)

// writtenFaults has a series for each alert, without its prefix. Each is 1 during the fault, and absent otherwise.
var writtenFaults = map[string]string{
	"SplitBrain": trouble("split-brain", "critical"), "StoreSilent": trouble("store-unavailable", "critical"),
	"ShardsNotServed": trouble("shards-not-served", "critical"), "ScopeNotServed": trouble("scope-not-served", "critical"),
	"LoadingSlow": trouble("shards-not-served", "warning"), "ElectionWindowMissed": trouble("failover-slow", "warning"),
	"JobMissed": trouble("job-overdue", "warning"), "JobFailed": trouble("job-failed", "warning"),
	"VoterLost": trouble("node-lost", "warning"), "NodeNotReady": trouble("node-not-ready", "warning"),
	"CallerCertificatesExpire": trouble("caller-certificate-expires", "warning"), "Trouble": trouble("of-a-later-release", "critical"),
}

// writtenLosses has the series whose loss raises each other alert, with their value during the fault.
var writtenLosses = map[string][2]string{
	"ClusterDown": {"up", "0"}, "NodeDown": {"up", "0"}, "NoRegistrar": {"_ready", "0"}, "NoVerdict": {"_trouble", "stale"},
}

// trouble returns a series of the subject x. "_" stands for "mesh_leadership_".
func trouble(code health.Code, severity string) string {
	return fmt.Sprintf(`_trouble code=%q,severity=%q,subject="x"`, code, severity)
}

// A writtenCase is one test of promtool.
type writtenCase struct {
	Name     string           `json:"name"`
	Interval string           `json:"interval"`
	Input    []map[string]any `json:"input_series"`
	Checks   []map[string]any `json:"promql_expr_test"`
}

func (c *writtenCase) add(series, values string) {
	name, labels, _ := strings.Cut(series, " ")
	if name[0] == '_' {
		name = "mesh_leadership" + name
	}
	c.Input = append(c.Input, map[string]any{"series": name + `{job="leadership",instance="a",` + labels + "}", "values": values})
}

// healthy adds a node that is scraped, ready and judging, except for the series in others.
func (c *writtenCase) healthy(others map[string]string) {
	all := map[string]string{"up": "1x99", "_ready": "1x99", "_registrar": "0x99", "_trouble": "0x99"}
	maps.Copy(all, others)
	for series, values := range all {
		c.add(series, values)
	}
}

func (c *writtenCase) expect(alert string, at time.Duration, firing int) {
	c.expectValue(fmt.Sprintf(`count(ALERTS{alertname=%q, alertstate="firing"}) or vector(0)`, alert), at, firing)
}

func (c *writtenCase) expectValue(expr string, at time.Duration, value int) {
	c.Checks = append(c.Checks, map[string]any{"expr": expr, "eval_time": at.String(), "exp_samples": []map[string]any{{"labels": "{}", "value": value}}})
}

// runWritten runs cases that all have the same interval.
func runWritten(t *testing.T, cases ...writtenCase) {
	rules, err := filepath.Abs(rulesFile)
	must(t, err)
	text, err := json.Marshal(map[string]any{
		"rule_files": []string{rules}, "evaluation_interval": cases[0].Interval, "tests": cases,
	})
	must(t, err)
	file := filepath.Join(t.TempDir(), "cases.json")
	must(t, os.WriteFile(file, text, 0o600))
	promtool(t, "test", "rules", file)
}

// A shippedAlert is an alerting rule of rules.yml.
type shippedAlert struct {
	Alert       string
	For         time.Duration
	Labels      map[string]string
	Annotations struct {
		EndsAfter time.Duration `yaml:"ends_after"`
	}
}

func shippedAlerts(t *testing.T) map[string]shippedAlert {
	var file struct {
		Groups []struct{ Rules []shippedAlert }
	}
	must(t, yaml.Unmarshal(contents(t, rulesFile), &file))
	all := map[string]shippedAlert{}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			all[strings.TrimPrefix(r.Alert, "Leadership")] = r
		}
	}
	delete(all, "") // recording rules
	return all
}

// Every alert is silent at first, fires during its fault, and ends within the window that it states.
func TestEveryAlertFiresAndEnds(t *testing.T) {
	var cases []writtenCase
	for name, a := range shippedAlerts(t) {
		c := writtenCase{Name: name, Interval: "1m"}
		if loss, lost := writtenLosses[name]; lost {
			c.healthy(map[string]string{loss[0]: "1x4 " + strings.Repeat(loss[1]+" ", 5) + "1x60"})
		} else if name == "ExportStale" { // cron skips five updates
			c.healthy(map[string]string{`node_textfile_mtime_seconds file="/textfiles/leadership.prom"`: "0+60x4 240x4 600+60x60"})
		} else if series := writtenFaults[name]; series != "" {
			c.healthy(map[string]string{series: "_x5 1x4 stale"})
		} else {
			t.Fatalf("writtenFaults lacks %s", name)
		}
		c.expect(a.Alert, 4*time.Minute, 0)
		c.expect(a.Alert, 9*time.Minute, 1)
		c.expect(a.Alert, 10*time.Minute+a.Annotations.EndsAfter, 0)
		cases = append(cases, c)
	}
	runWritten(t, cases...)
}

// Within three minutes, a warning with any code raises exactly one alert, which has its code and subject. Information raises none.
func TestEveryCodeIsRelayedOnce(t *testing.T) {
	var cases []writtenCase
	for _, code := range health.Codes() {
		if code == health.NoRegistrar || code == health.ClusterDown { // Prometheus decides these
			continue
		}
		c := writtenCase{Name: string(code), Interval: "1m"}
		c.healthy(map[string]string{trouble(code, "warning"): "1x9"})
		c.expectValue(`count(ALERTS)`, 3*time.Minute, 1)
		c.expectValue(fmt.Sprintf(`count(ALERTS{alertstate="firing", code=%q, subject="x"})`, code), 3*time.Minute, 1)
		cases = append(cases, c)
	}
	c := writtenCase{Name: "info", Interval: "1m"}
	c.healthy(map[string]string{trouble(health.ShardsNotServed, "info"): "1x9", trouble(health.NodeLost, "info"): "1x9", trouble(health.ElectionsWait, "info"): "1x9"})
	c.expectValue(`count(ALERTS) or vector(0)`, 9*time.Minute, 0)
	runWritten(t, append(cases, c)...)
}

// Users' routes and silences match the label that names an alert's subject.
func TestAlertsKeepTheirLabels(t *testing.T) {
	var cases []writtenCase
	for name, label := range map[string]string{
		"SplitBrain": `reason="x"`, "StoreSilent": `instance="a"`, "ShardsNotServed": `set="x"`, "ScopeNotServed": `scope="x"`,
		"LoadingSlow": `set="x",scope=""`, "JobMissed": `scope="x"`, "JobFailed": `scope="x"`, "VoterLost": `peer="x"`,
	} {
		c := writtenCase{Name: name, Interval: "1m"}
		c.healthy(map[string]string{writtenFaults[name]: "1x9"})
		c.expectValue(fmt.Sprintf(`count(ALERTS{alertname="Leadership%s",job="leadership",%s})`, name, label), 5*time.Minute, 1)
		cases = append(cases, c)
	}
	runWritten(t, cases...)
}

// While no node is ready or scraped, an outage or a split brain keeps its alert, and one that has just ended does not return.
func TestAnOutageLastsWhileNoNodeIsReady(t *testing.T) {
	var cases []writtenCase
	for name, away := range map[string][2]string{"not ready": {"0x19", "0x19"}, "gone": {"stale _x19", "stale _x19"}} {
		c := writtenCase{Name: name, Interval: "1m"}
		c.healthy(map[string]string{
			"_ready": "1x3 " + away[0] + " 1x9", "_trouble": "0x3 " + away[1] + " 0x9",
			writtenFaults["ShardsNotServed"]: "1x3 stale", writtenFaults["SplitBrain"]: "1x3 stale", writtenFaults["ScopeNotServed"]: "1x2 stale",
		})
		for minute, firing := range map[int]int{3: 1, 4: 1, 23: 1, 24: 0} {
			c.expect("LeadershipShardsNotServed", time.Duration(minute)*time.Minute, firing)
			c.expect("LeadershipSplitBrain", time.Duration(minute)*time.Minute, firing)
			c.expect("LeadershipScopeNotServed", time.Duration(minute)*time.Minute, 0)
		}
		cases = append(cases, c)
	}
	runWritten(t, cases...)
}

// Some signs of a split brain have no audit record, so their only witness forgets them in a restart.
func TestASplitBrainOutlastsTheRestartOfItsOnlyWitness(t *testing.T) {
	c := writtenCase{Name: "restart", Interval: "1m"}
	c.healthy(map[string]string{writtenFaults["SplitBrain"]: "_x2 1 stale", `_split_brain_total reason="x"`: "0 0 1 0x20"})
	for minute, firing := range map[int]int{1: 0, 2: 1, 3: 1, 10: 1, 13: 0} {
		c.expect("LeadershipSplitBrain", time.Duration(minute)*time.Minute, firing)
	}
	c.expectValue(`count(count_over_time(ALERTS{alertname="LeadershipSplitBrain"}[1h]))`, 13*time.Minute, 1)
	runWritten(t, c)
}

func TestALostRegistrarPagesAfter15SecondsUnlessANodeIsReady(t *testing.T) {
	var cases []writtenCase
	for ready, firing := range map[string]int{"1x2 0x9": 1, "1x12": 0, "1x1 0 1 0x8": 1} {
		c := writtenCase{Name: ready, Interval: "15s"}
		c.healthy(map[string]string{"_ready": ready, "_registrar": "1x1 0x9"})
		c.expect("LeadershipNoRegistrar", 30*time.Second, 0)
		c.expect("LeadershipNoRegistrar", 45*time.Second, firing)
		cases = append(cases, c)
	}
	runWritten(t, cases...)
}

func TestNodesThatFailInTurnWarnAfterFiveMinutes(t *testing.T) {
	c := writtenCase{Name: "in turn", Interval: "30s"}
	c.healthy(map[string]string{"_ready": "1 " + strings.Repeat("0 1 ", 9), `_ready pod="b"`: "1 " + strings.Repeat("1 0 ", 9)})
	c.expect("LeadershipNodeNotReady", 5*time.Minute, 0)
	c.expect("LeadershipNodeNotReady", 6*time.Minute, 1)
	runWritten(t, c)
}

// A deleted cluster cannot be repaired.
func TestAClusterWithoutTargetsAlertsForADay(t *testing.T) {
	c := writtenCase{Name: "a day", Interval: "1h"}
	c.add("up", "1 stale")
	c.expect("LeadershipClusterDown", 23*time.Hour, 1)
	c.expect("LeadershipClusterDown", 25*time.Hour, 0)
	runWritten(t, c)
}

// A node that starts under a new address has no earlier sample to compare with.
func TestTheBoardCountsASplitBrainBeforeTheFirstScrape(t *testing.T) {
	c := writtenCase{Name: "first", Interval: "1m"}
	c.add("process_start_time_seconds", "_x5 290x70")
	c.add("_split_brain_total", "_x5 1x70")
	c.add("_ready", "1x70")
	panels := readBoard(t).Panels
	tile := panels[slices.IndexFunc(panels, func(p panel) bool { return p.Title == "Split-brain reports" })].Targets[0].Expr
	tile = strings.NewReplacer("$job", "leadership", "$__range", "10m").Replace(tile)
	c.expectValue(tile, 5*time.Minute, 1)
	c.expectValue(tile, 16*time.Minute, 0)
	runWritten(t, c)
}

func TestThePageOfALostClusterLastsWhileItsNodesReturnUnready(t *testing.T) {
	c := writtenCase{Name: "unready", Interval: "15s"}
	c.add("up", "1x7 0x7 1x23")
	c.add("_ready", "1x7 stale _x7 0x11 1x11")
	c.add("_registrar", "1x7 stale _x7 0x11 1x11")
	for at := 3 * time.Minute; at < 7*time.Minute; at += 15 * time.Second {
		c.expectValue(`count(count(ALERTS{alertstate="firing", code=~"cluster-down|no-registrar"})) or vector(0)`, at, 1)
	}
	c.expect("LeadershipClusterDown", 7*time.Minute-15*time.Second, 0)
	c.expect("LeadershipNoRegistrar", 8*time.Minute, 0)
	runWritten(t, c)
}
