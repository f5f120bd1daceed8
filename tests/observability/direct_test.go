//go:build setup

package observability_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A Prometheus with the manual's configuration scrapes omnirelay mesh page.
func TestAlertsAndBoardWorkInDirectMode(t *testing.T) {
	server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Redis, Dir: t.TempDir()})
	must(t, err)
	t.Cleanup(server.Kill)
	t.Setenv("OMNIRELAY_STORE", "redis://"+server.Address())
	t.Setenv("OMNIRELAY_WITNESS", "off")
	run := func(want int, args string) {
		t.Helper()
		if out, code := harness.Output(t, 10*time.Second, "omnirelay", strings.Fields("mesh run --ttl 1m "+args)...); code != want {
			t.Fatalf("%s: exit code %d: %s", args, code, out)
		}
	}
	run(0, "--scope nightly --once-per 1d -- true")
	page := harness.StartOfUser(t, t.TempDir(), harness.Omnirelay().Path, "mesh", "page", "--store", "redis://"+server.Address())
	s := &story{t: t, prometheus: scrapePage(t, strings.TrimPrefix(page.Awaits("http://")[0], "http://")), began: time.Now()}
	s.await("the job recorded", `count(mesh_leadership_job_period_seconds{scope="nightly"})`, 1)
	s.await("the store recorded", `mesh_leadership_store_up`, 1)

	run(0, "--scope frequent --once-per 1s -- true")
	run(1, "--scope broken --once v1 -- false")
	s.await("a missed job", `ALERTS{alertname="LeadershipJobMissed",scope="frequent"}`, 1)
	s.await("a failed job", `ALERTS{alertname="LeadershipJobFailed",scope="broken"}`, 1)

	steady := harness.Start(t, harness.Omnirelay(strings.Fields("mesh run --ttl 1m --scope global-control -- sleep 3600")...))
	s.await("a leader", `mesh_leadership_leader{scope="global-control"}`, 1)
	s.checkPrinted(printedMetrics(t))
	s.wantOnlyAlerts("LeadershipJobMissed", "LeadershipJobFailed")
	s.await("no metric of a registrar", `absent(mesh_leadership_registrar)`, 1)
	doomed := harness.Start(t, harness.Omnirelay(strings.Fields("mesh run --scope doomed -- sleep 3600")...))
	s.await("another leader", `mesh_leadership_leader{scope="doomed"}`, 1)
	steady.Signal(syscall.SIGSTOP) // the page has a store latency only if it ends the dead session itself
	doomed.Kill()
	s.await("a write of the page", `sum(mesh_leadership_store_call_seconds_count{call!="fetch"}) > bool 0`, 1)
	s.await("a scope without a leader", `mesh_leadership_scopes{state="unled"} > bool 0`, 1)
	s.await("the outage named", `leadership:trouble:max{code="scope-not-served",subject="doomed"}`, 1) // its alert would take a minute
	steady.Signal(syscall.SIGCONT)
	s.await("a missed election window", `ALERTS{alertname="LeadershipElectionWindowMissed"}`, 1)
	page.Awaits("maxElectionWindow", "scope=doomed")
	harness.Start(t, harness.Omnirelay(strings.Fields("mesh run --ttl 1m --scope shard/orders/0000 -- sleep 3600")...))
	s.await("a shard", `mesh_leadership_set_shards{set="orders",state="open"}`, 1)
	s.checkRows("Now", "Leadership", "External store", "Jobs")

	server.Kill()
	s.await("a silent store", `ALERTS{alertname="LeadershipStoreSilent"}`, 1)
	s.await("a stale copy", `mesh_leadership_ready`, 0)
	if out, code := harness.Output(t, 10*time.Second, "omnirelay", "status", "-o", "prometheus"); code != 1 || strings.Contains(out, "# HELP") {
		t.Errorf("without a store, status exits with %d and prints: %s", code, out)
	}
	page.Kill()
	s.await("the page down", `ALERTS{alertname="LeadershipClusterDown"}`, 1)
}

func TestStatusPrintsTheMetricsOfACluster(t *testing.T) {
	c := harness.New(t, harness.Options{})
	c.AwaitSettled(10 * time.Second)
	c.Nodes[0].Kill()
	harness.Await(t, 10*time.Second, "the metrics of a node that is left", func() error {
		out, code := harness.Output(t, 10*time.Second, "omnirelay", "status", "-o", "prometheus", "--cluster", c.ManifestPath())
		if code != 0 || strings.Count(out, "\nmesh_leadership_leader{") != harness.ScopeCount || strings.Contains(out, "mesh_leadership_registrar") {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
}

func scrapePage(t *testing.T, address string) *prometheus {
	t.Helper()
	dir := t.TempDir()
	config := strings.ReplaceAll(harness.Printed(t, "../../docs/operate/monitoring.md", "yaml"), "127.0.0.1:7410", address)
	config += fmt.Sprintf("global: {scrape_interval: %v, evaluation_interval: %[1]v}\n", scrapeEvery)
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "rules.yml"), contents(t, rulesFile), 0o600))
	return startPrometheus(t, dir, 1)
}

// printedMetrics returns the output of omnirelay status, which must succeed although jobs have problems.
func printedMetrics(t *testing.T) string {
	t.Helper()
	out, code := harness.Output(t, 10*time.Second, "omnirelay", "status", "-o", "prometheus")
	check := exec.Command("promtool", "check", "metrics")
	check.Stdin = strings.NewReader(out)
	if problems, err := check.CombinedOutput(); code != 0 || err != nil || !strings.Contains(out, `{result="failed",scope="broken"} 1`) ||
		!strings.Contains(out, `mesh_leadership_trouble{code="job-failed",severity="warning",subject="broken"} 1`) {
		t.Fatalf("exit code %d; promtool: %v %s\n%s", code, err, problems, out)
	}
	return out
}

// checkPrinted checks that Prometheus has every printed series, with the same value.
func (s *story) checkPrinted(text string) {
	s.t.Helper()
	for line := range strings.Lines(text) {
		if name, value, _ := strings.Cut(line, " "); name == "mesh_leadership_revision" { // it can rise while no scope changes
			s.await(name, name+" >= bool "+value, 1)
		} else if name != "#" {
			s.await(name, name+" == bool "+value, 1)
		}
	}
}

// wantOnlyAlerts waits until no other alert is pending or firing.
func (s *story) wantOnlyAlerts(names ...string) {
	s.t.Helper()
	s.await("no false alert", `count(ALERTS{alertname!~"`+strings.Join(names, "|")+`"}) or vector(0)`, 0)
}

// checkRows checks that the board's variables, and all queries in some of its rows, return data.
func (s *story) checkRows(titles ...string) {
	s.t.Helper()
	b, row, found := readBoard(s.t), "", 0
	for _, v := range b.Templating.List {
		if v.Type == "query" {
			s.checkVariable(v.Definition)
		}
	}
	for _, p := range b.Panels {
		if p.Type == "row" {
			if row = p.Title; slices.Contains(titles, row) {
				found++
			}
		}
		for _, q := range p.Targets {
			if slices.Contains(titles, row) && p.Title != "Registrars" {
				s.checkTarget(p, q)
			}
		}
	}
	if found != len(titles) {
		s.t.Errorf("the board has only %d of the rows %q", found, titles)
	}
}
