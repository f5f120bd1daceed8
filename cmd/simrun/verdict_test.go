package main

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func simrun(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs strings.Builder
	cmd := exec.Command("simrun", args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTheLastLineAndBothReportsAgreeWithTheExitCode(t *testing.T) {
	pauses := file(t, "s.yaml", "duration: 14s\nquiet: 6s\nscopes: 40\nworkload: {transferEvery: 0s}\nfaults: [{fault: member-pause, every: 1s, min: 3s, max: 3s}]")
	silence := file(t, "s.yaml", "duration: 3s\nsafetyOnly: true\nnetwork: {loss: 1000}")
	refused := file(t, "s.yaml", "duration: 3s\nscopes: 5\nlimits: {scopes: 2, sessions: 9, history: 99}")
	sla := []string{"sla", "--config", "../../deploy/leaderd.yaml", "--samples", "10"}
	for name, tt := range map[string]struct {
		code int
		args []string
	}{
		"run":                {exitPass, []string{"run", "--scenario", pauses, "--sla", "failover.p50<9s"}},
		"run, broken":        {exitSLA, []string{"run", "--scenario", pauses, "--sla", "failover.p50<1ms"}},
		"run, few samples":   {exitUnknown, []string{"run", "--scenario", pauses, "--sla", "failover.p99<9s"}},
		"run, no samples":    {exitUnknown, []string{"run", "--scenario", silence, "--sla", "failover.p99<1ms"}},
		"run, no election":   {exitUnknown, []string{"run", "--scenario", silence}},
		"run, refused":       {exitHarness, []string{"run", "--scenario", refused}},
		"run, unsafe":        {exitSafety, []string{"run", "--plant", "successor-before-ack"}},
		"swarm":              {exitPass, []string{"swarm", "--seeds", "1..2", "--scenario", "steady", "--for", "3s"}},
		"swarm, broken":      {exitSLA, []string{"swarm", "--seeds", "1..1", "--scenario", pauses, "--sla", "failover.p50<1ms"}},
		"swarm, no election": {exitUnknown, []string{"swarm", "--seeds", "1..2", "--scenario", silence}},
		"swarm, refused":     {exitHarness, []string{"swarm", "--seeds", "1..2", "--scenario", refused}},
		"sla":                {exitPass, append(sla, "--cause", "handover", "--sla", "failover.p50<1s")},
		"sla, broken":        {exitSLA, append(sla, "--cause", "handover", "--sla", "failover.p90<1ms")},
		"sla, few samples":   {exitUnknown, append(sla, "--cause", "handover", "--sla", "failover.p99<1s")},
		"sla, never ends":    {exitLiveness, append(sla, "--cause", "zone-lost", "--zones", "2")},
		"sla, bound never":   {exitSLA, append(sla, "--cause", "zone-lost", "--zones", "2", "--sla", "failover.p50<1h")},
	} {
		t.Run(name, func(t *testing.T) {
			want := (&finding{code: tt.code}).result()
			stdout, stderr, code := simrun(t, slices.Concat(tt.args, []string{"--report", "json"})...)
			lines := strings.Split(strings.TrimSpace(stderr), "\n")
			if code != tt.code || !strings.Contains(lines[len(lines)-1], " result="+want+" ") {
				t.Errorf("exit %d, want %d and result=%s:\n%s", code, tt.code, want, stderr)
			}
			if tt.args[0] == "sla" {
				stdout = "[" + stdout + "]"
			}
			var reports []struct {
				Result   string
				ExitCode int
			}
			if err := json.Unmarshal([]byte(stdout), &reports); err != nil || reports[0].Result != want || reports[0].ExitCode != tt.code {
				t.Errorf("JSON report: %+v, %v", reports, err)
			}
			stdout, _, _ = simrun(t, slices.Concat(tt.args, []string{"--report", "junit"})...)
			var suite junitSuite
			if err := xml.Unmarshal([]byte(stdout), &suite); err != nil || !strings.HasPrefix(stdout, "<?xml") || (suite.Failures > 0) != (want == "fail") {
				t.Errorf("JUnit report: %v\n%s", err, stdout)
			}
		})
	}
}

func TestABoundNeedsEvidence(t *testing.T) {
	for _, tt := range []struct {
		bound                  string
		samples, unended, code int
	}{
		{"failover.p50<2s", 9, 0, exitUnknown}, {"failover.p50<2s", 10, 0, exitPass},
		{"failover.p95<2s", 58, 0, exitUnknown}, {"failover.p95<2s", 59, 0, exitPass},
		{"failover.p99<2s", 298, 0, exitUnknown}, {"failover.p99<2s", 299, 0, exitPass},
		{"failover.max<2s", 298, 0, exitUnknown}, {"failover.max<2s", 299, 0, exitPass},
		{"failover.p99<1s", 1, 0, exitSLA}, {"failover.p50<2s", 100, 1, exitSLA},
	} {
		b, err := parseBound(tt.bound)
		e := evidence{gaps: slices.Repeat([]time.Duration{time.Second}, tt.samples), unended: tt.unended}
		if f := b.judge(e, risk); err != nil || f.code != tt.code {
			t.Errorf("%+v: exit %d, %v", tt, f.code, err)
		}
	}
}

func TestWhatIsWrittenRunsAgain(t *testing.T) {
	hash := func(args ...string) string {
		stdout, stderr, _ := simrun(t, append([]string{"run", "--for", "6s"}, args...)...)
		found := regexp.MustCompile(`seed=\d+ .* hash=\w+`).FindString(stdout)
		if found == "" {
			t.Fatalf("simrun run %v: %s", args, stderr)
		}
		return found
	}
	for _, world := range [][]string{{"default", "--log", "cas"}, {"everything"}, {"store-restarts"}} {
		dir, flags := t.TempDir(), slices.Concat([]string{"--seed", "5"}, world[1:])
		want := hash(slices.Concat(flags, []string{"--scenario", world[0], "--out", dir})...)
		if got := hash("--scenario", filepath.Join(dir, "seed-5.json")); got != want {
			t.Errorf("%v, saved by --out: %s, want %s", world, got, want)
		}
		for _, format := range []string{"json", "yaml"} {
			text, _, _ := simrun(t, slices.Concat([]string{"scenarios", "--show", world[0], "--format", format}, flags)...)
			if got := hash(slices.Concat(flags, []string{"--scenario", file(t, "s."+format, text)})...); got != want {
				t.Errorf("%v, shown as %s: %s, want %s", world, format, got, want)
			}
		}
	}
}

func TestABudgetStartsAtANewSeed(t *testing.T) {
	var firsts []string
	for range 2 {
		stdout, _, _ := simrun(t, "swarm", "--scenario", "steady", "--for", "1s", "--budget", "1ns")
		m := regexp.MustCompile(`(?s)^first-seed=(\d+)\n.*\nseeds=(\d+)\.\.`).FindStringSubmatch(stdout)
		if m == nil || m[1] != m[2] || slices.Contains(firsts, m[1]) {
			t.Fatalf("after the first seeds %v:\n%s", firsts, stdout)
		}
		firsts = append(firsts, m[1])
	}
}
