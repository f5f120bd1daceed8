//go:build setup

package observability_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// A writtenSeries has one value while all is well, and another during a fault. For a counter, they are its rise in a minute.
type writtenSeries struct {
	name      string // "_" stands for "mesh_leadership_"
	good, bad float64
}

const inAYear = 365 * 24 * 3600

// writtenFaults has a fault for each alert, without its prefix.
var writtenFaults = map[string][]writtenSeries{
	"SplitBrain":               {{"_split_brain_total", 0, 1}},
	"ClusterDown":              {{"up", 1, 0}},
	"NoRegistrar":              {{"_registrar", 1, 0}},
	"ShardsNotServed":          {{`_set_unserved_seconds set="a",state="failing"`, 0, 61}},
	"ScopeNotServed":           {{`_scope_unserved_seconds scope="a",state="vacant"`, 0, 61}},
	"MoreNotServed":            {{`_omitted_unserved_seconds state="vacant"`, 0, 61}},
	"LoadingSlow":              {{`_set_unserved_seconds set="a",state="loading"`, 60, 71}},
	"ScopesUnled":              {{`_scopes state="unled"`, 0, 1}},
	"ShardsNotOpen":            {{"_shards_unopened", 0, 1}},
	"ShardsLackRoom":           {{"_shards_without_room", 0, 1}},
	"ElectionWindowMissed":     {{"_failover_breaches_total", 0, 1}, {"_sla_breaches_total", 1, 2}},
	"JobMissed":                {{"_job_last_success_timestamp_seconds", inAYear, 1}, {"_job_period_seconds", 60, 60}},
	"JobFailed":                {{`_job_last_run_result result="failed"`, 0, 1}, {"_job_last_run_timestamp_seconds", 1, 1}},
	"MoreJobProblems":          {{"_omitted_job_problems", 0, 1}},
	"VoterLost":                {{`_node_reachable stage="voter"`, 1, 0}},
	"NodeDown":                 {{"up", 1, 0}},
	"NodeNotReady":             {{"_ready", 1, 0}},
	"RegistrarChanges":         {{"_registrar_terms_total", 0, 6}},
	"Churn":                    {{`_transitions_total transition="expired"`, 0, 90}},
	"ElectionsSlow":            {{`_failover_duration_ms_bucket le="3000"`, 9, 0}, {`_failover_duration_ms_bucket le="5000"`, 9, 9}, {`_failover_duration_ms_bucket le="+Inf"`, 9, 9}},
	"DiskSlow":                 {{`_persist_duration_seconds_bucket le="0.1"`, 9, 0}, {`_persist_duration_seconds_bucket le="1"`, 9, 9}, {`_persist_duration_seconds_bucket le="+Inf"`, 9, 9}},
	"RenewalsSlow":             {{`_renewals_total outcome="late"`, 0, 9}, {`_renewals_total outcome="timely"`, 90, 90}},
	"KeepalivesUnanswered":     {{`_keepalives_total outcome="acknowledged"`, 90, 9}, {`_keepalives_total outcome="sent"`, 90, 90}},
	"NodeBehind":               {{"_applied_index", 20000, 1}, {"_committed_index", 20000, 20000}},
	"MembersSuspected":         {{`mesh_gossip_members status="dead"`, 0, 1}},
	"DrainStuck":               {{`_handovers state="stuck"`, 0, 1}},
	"RequestsRefused":          {{"_requests_refused_total", 0, 900}},
	"StreamsRefused":           {{"_streams_refused_total", 0, 1}},
	"LeadersNotShown":          {{"_leader_series_omitted", 0, 1}},
	"LogLinesDropped":          {{"_log_lines_dropped_total", 0, 1}},
	"OpenFiles":                {{"process_open_fds", 9, 90}, {"process_max_fds", 100, 100}},
	"StoreSilent":              {{"_store_up", 1, 0}},
	"CertificateExpires":       {{"_certificate_expiry_timestamp_seconds", inAYear, 6 * 86400}},
	"CAExpires":                {{"_ca_expiry_timestamp_seconds", inAYear, 29 * 86400}},
	"CAExpiresImminently":      {{"_ca_expiry_timestamp_seconds", 3 * 86400, 86400}},
	"MemberCertificatesExpire": {{"_member_certificates_expiring", 0, 1}},
	"CallerCertificatesExpire": {{"_caller_certificates_expiring", 0, 1}},
	"CertificateReloadFails":   {{"_certificate_reload_failing", 0, 1}},
	"ConfigReloadFails":        {{"_config_reload_failing", 0, 1}},
	"TrustOutdated":            {{"_trust_problems", 0, 1}},
	"AuditRetentionShort":      {{"_audit_limit_bytes", 900, 100}, {"_audit_size_bytes", 90, 90}, {"_audit_first_sequence", 9, 9}, {"_audit_oldest_timestamp_seconds", 1, 1}},
	"AuditDiskFull":            {{"_audit_dropped_for_space_total", 0, 1}},
	"AuditDamaged":             {{"_audit_damage_total", 0, 1}},
	"AuditGap":                 {{"_audit_missing_records", 0, 1}},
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
		"rule_files": []string{rules}, "group_eval_order": []string{"leadership-recorded", "leadership-alerts"},
		"evaluation_interval": cases[0].Interval, "tests": cases,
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

// Every alert is silent at first, fires during its fault, and ends after the window that it states.
func TestEveryAlertFiresAndEnds(t *testing.T) {
	var cases []writtenCase
	for name, a := range shippedAlerts(t) {
		if len(writtenFaults[name]) == 0 {
			t.Fatalf("writtenFaults lacks %s", name)
		}
		cases = append(cases, a.firesAndEnds(writtenFaults[name]))
	}
	runWritten(t, cases...)
}

func (a shippedAlert) firesAndEnds(fault []writtenSeries) writtenCase {
	phase, window := a.For.Truncate(time.Minute)+3*time.Minute, a.Annotations.EndsAfter
	begins, repaired := phase, 2*phase
	c := writtenCase{Name: a.Alert, Interval: "1m"}
	if fault[0].name != "_ready" {
		c.add("_ready", "1x200")
	}
	for _, s := range fault {
		var values []string
		var total float64
		for at := time.Duration(0); at <= repaired+window; at += time.Minute {
			value := s.good
			if begins <= at && at < repaired {
				value = s.bad
			}
			if total += value; strings.Contains(s.name, "_total") || strings.Contains(s.name, "_bucket") {
				value = total
			}
			values = append(values, fmt.Sprintf("%f", value))
		}
		c.add(s.name, strings.Join(values, " "))
	}
	c.expect(a.Alert, begins-time.Minute, 0)
	c.expect(a.Alert, repaired-time.Minute, 1)
	if window > 3*time.Minute {
		c.expect(a.Alert, repaired+window-3*time.Minute, 1)
	}
	c.expect(a.Alert, repaired+window, 0)
	return c
}

// A deleted cluster, an abandoned job and a lost audit record cannot be repaired. The outage of a set or a scope never ages out.
func TestOnlyWhatCannotBeRepairedEndsAfterADay(t *testing.T) {
	c := writtenCase{Name: "a day", Interval: "1h"}
	c.add("up", "1 stale")
	c.add("_ready", "1x26")
	c.add(`_job_last_run_result result="failed"`, "1x26")
	c.add("_job_last_run_timestamp_seconds", "1x26")
	c.add("_audit_missing_records", "0 9x25")
	c.add(`_set_unserved_seconds set="a",state="vacant"`, "0+3600x26")
	c.add(`_scope_unserved_seconds scope="a",state="vacant"`, "0+3600x26")
	for name, stays := range map[string]int{"ClusterDown": 0, "JobFailed": 0, "AuditGap": 0, "ShardsNotServed": 1, "ScopeNotServed": 1} {
		c.expect("Leadership"+name, 23*time.Hour, 1)
		c.expect("Leadership"+name, 25*time.Hour, stays)
	}
	runWritten(t, c)
}

// A long load is critical only if it continues an outage.
func TestAnOutageGoesOnWhileTheNextWorkerLoads(t *testing.T) {
	c := writtenCase{Name: "loads", Interval: "1m"}
	c.add("_ready", "1x9")
	for name, series := range map[string]string{
		"ShardsNotServed": `_set_unserved_seconds set="a",`, "ScopeNotServed": `_scope_unserved_seconds scope="a",`, "MoreNotServed": "_omitted_unserved_seconds ",
	} {
		c.add(series+`state="vacant"`, "30 90 0x7")
		c.add(series+`state="loading"`, "0 0 150 210 0 0 50 110 170")
		for minute, firing := range []int{0, 1, 1, 1, 0, 0, 0, 0, 0} {
			c.expect("Leadership"+name, time.Duration(minute)*time.Minute, firing)
		}
	}
	runWritten(t, c)
}

// A node that starts under a new address, or after a long outage, has no earlier sample to compare with. A restart neither ends such
// an alert, nor raises it for an old count.
func TestWhatANodeCountsAroundItsStartAlerts(t *testing.T) {
	first, restart, old := writtenCase{Name: "first", Interval: "1m"}, writtenCase{Name: "restart", Interval: "1m"}, writtenCase{Name: "old", Interval: "1m"}
	first.add("process_start_time_seconds", "_x5 290x70")
	for _, c := range []*writtenCase{&restart, &old} {
		c.add("process_start_time_seconds", "-9000x4 290x5")
	}
	for name, series := range map[string]string{
		"SplitBrain": "_split_brain_total", "AuditDamaged": "_audit_damage_total", "AuditDiskFull": "_audit_dropped_for_space_total",
	} {
		a := shippedAlerts(t)[name]
		first.add(series, "_x5 1x70")
		first.expect(a.Alert, 5*time.Minute, 1)
		first.expect(a.Alert, 4*time.Minute+a.Annotations.EndsAfter, 1)
		first.expect(a.Alert, 5*time.Minute+a.Annotations.EndsAfter, 0)
		restart.add(series, "0x3 1 0x5")
		restart.expect(a.Alert, 7*time.Minute, 1)
		old.add(series, "1x4 0x5")
		old.expect(a.Alert, 7*time.Minute, 0)
	}
	panels := readBoard(t).Panels
	tile := panels[slices.IndexFunc(panels, func(p panel) bool { return p.Title == "Split-brain reports" })].Targets[0].Expr
	tile = strings.NewReplacer("$job", "leadership", "$__range", "10m").Replace(tile)
	first.add("_ready", "1x70")
	first.expectValue(tile, 5*time.Minute, 1)
	first.expectValue(tile, 16*time.Minute, 0)
	runWritten(t, first, restart, old)
}
