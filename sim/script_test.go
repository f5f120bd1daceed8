package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
)

var randomScripts = flag.Uint64("scripts", 6, "how many scripts TestRandomScriptsKeepEveryProperty plays")

func scripted(t *testing.T, file string) Options {
	t.Helper()
	r, err := parseRun("s.yaml", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Seed: 1, Scenario: r.Scenario}
	if o.Scenario.On(LogRaft) != nil {
		o.Log = LogCAS
	}
	return o
}

func TestOnlyTheScriptHappens(t *testing.T) {
	o := scripted(t, "rebalanceInterval: -1s\nscript: [5s drain m1, 8s drain m2]")
	r := Run(o)
	if got := fmt.Sprint(r.Stats.Causes()); got != fmt.Sprint([]string{core.ReasonScopeDeclared, core.AskDrain}) || len(r.Violations) > 0 {
		t.Errorf("elections %v, violations %v; want only those of the start and the drains", r.Stats.Elections, r.Violations)
	}
	if again := o.Replay(&r, nil); again.Explanation != "" {
		t.Error(again.Explanation)
	}
	if o.Seed++; Run(o).Hash == r.Hash {
		t.Error("the seed changes nothing")
	}
	if w := scripted(t, "workload: {resignEvery: 3s}\nscript: [5s heal]").Scenario.Workload; w.ResignEvery.D() != 3*sec || w.RetireEvery != 0 {
		t.Errorf("workload %+v; want only what the file sets", w)
	}
}

func TestTheTimelineShowsEachGap(t *testing.T) {
	for _, tt := range []struct {
		script, want string
		unended      int
	}{
		{"5s pause leader of global-control", `5.000s  pause leader of global-control \(m\d\)\n.*gap of [12]\.\d+s \(failover.*\n.*every scope has`, 0},
		{"5s kill registrar", `kill registrar \(node-\d\)\n.*end: every scope has`, 0},
		{"5s transfer global-control", `gap of \d+ms \(handover`, 0},
		{"4s cordon m1; 5s kill m2, m3, m4; 9s kill m1; 12s heal m3", `heal m3\n.*m3 leads`, 0},
		{"5s kill node-1, node-2; 15s heal node-2", `gap of 1[0-3]\.\d+s \(failover`, 0},
		{"5s cut store; 15s heal", `gap of 1[0-4]\.\d+s \(failover`, 0},
		{"5s kill node-1, node-2; 6s drain m1", `has had no answer yet\n.*still no leader for global-control$`, 1},
		{"5s pause m1, m2, m3, m4", `still no leader for global-control$`, 1},
	} {
		r := Run(scripted(t, "scopes: 1\nscript:\n- "+strings.ReplaceAll(tt.script, "; ", "\n- ")))
		if got := strings.Join(r.Incident, "\n"); !regexp.MustCompile(tt.want).MatchString(got) || r.Stats.Unended != tt.unended || len(r.Violations) > 0 {
			t.Errorf("%s: %d unended, violations %v, timeline\n%s\nwant %s", tt.script, r.Stats.Unended, r.Violations, got, tt.want)
		}
	}
}

func TestAStepWithoutATargetDoesNotPass(t *testing.T) {
	r := Run(scripted(t, "script: [5s kill leader of global-control, 5.1s pause leader of global-control]"))
	if len(r.Violations) != 1 || r.Violations[0].Property != scriptProperty || !r.Violations[0].Unknown {
		t.Errorf("violations %v; want that the script is undecided", r.Violations)
	}
}

func TestAWrongStepNamesItsLine(t *testing.T) {
	for line, want := range map[string]string{
		"heal":                        "invalid step",
		"node-2":                      `"node-2" is a target without a step; between [ and ]`,
		"leader of custom/1":          `"leader of custom/1" is a target without a step`,
		"15 cut node-2":               `invalid time "15"`,
		"-1s heal":                    "invalid time",
		"4s heal":                     "4s is before the previous step",
		"+4s heal":                    `4s is before the previous step, at 5s, because a time counts from the start of the run, even with a "+"; write 9s`,
		"9s:":                         "invalid step",
		"9s: explode m1":              `no action is named "explode"`,
		"9s: [heal]":                  "a mapping is not allowed here",
		"at: 9s":                      `invalid time "at:"`,
		"50s heal":                    "50s is too late",
		"9s explode m1":               `no action is named "explode"`,
		"9s cut":                      "cut needs a target",
		"9s cut node-4":               `invalid target "node-4" for cut; want node-1 to node-3`,
		"9s kill m1,":                 `invalid target ""`,
		"9s pause store":              `invalid target "store"`,
		"9s drain node-1":             `invalid target "node-1" for drain; want m1 to m4`,
		"9s pause leader of billing":  `no scope is named "billing"; the scenario has global-control`,
		"9s transfer custom/1 to m5":  `invalid target "m5"`,
		"9s transfer custom/1 to a,b": "a transfer has at most one",
		"9s heal node-2":              `no earlier fault names "node-2"`,
	} {
		_, err := parseRun("s.yaml", []byte("duration: 1m\nscript:\n- 5s cut node-1\n- "+line))
		if want = "s.yaml:4: script[1]: " + want; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: error %v, want %s", line, err, want)
		}
	}
}

func TestAColonMayFollowTheTime(t *testing.T) {
	plain := scripted(t, "script:\n- 15s cut node-1, node-2\n- 40s heal").Scenario
	for _, file := range []string{
		"script:\n- 15s: cut node-1, node-2\n- 40s heal",
		"script:\n  15s: cut node-1, node-2\n  40s: heal",
		`script: ["15s: cut node-1, node-2", 40s: heal]`,
		"scenario:\n  Script:\n  - 15s: cut node-1, node-2\n  - 40s: heal",
	} {
		if s := scripted(t, file).Scenario; !reflect.DeepEqual(s.steps(), plain.steps()) || s.Duration != plain.Duration || s.Warnings() != nil {
			t.Errorf("%s\nhas the steps %+v, lasts %v, and warns of %q", file, s.steps(), s.Duration, s.Warnings())
		}
	}
}

func randomScript(rng *rand.Rand) string {
	file := fmt.Sprintf("replicas: %d\nscopes: 5\nttl: %s\nscript:\n", pick(rng, 3, 5), pick(rng, "1s", "2s", "2s", "5s"))
	at := 3 * sec
	for range 2 + rng.IntN(6) {
		at += pick(rng, 0, 200*ms, sec, 3*sec, 8*sec)
		member := pick(rng, "m1", "m2", "leader of global-control")
		node := pick(rng, "node-1", "node-2", "registrar")
		fault := pick(rng, "cut ", "pause ", "kill ") + pick(rng, member, node, node+", "+member, "node-3, "+node)
		operation := pick(rng, "cordon ", "drain ", "uncordon ", "transfer custom/1 to ") + member
		file += fmt.Sprintf("- %v %s\n", at, pick(rng, fault, fault, operation, "heal"))
	}
	return file
}

func TestRandomScriptsKeepEveryProperty(t *testing.T) {
	for seed := range *randomScripts {
		file := randomScript(rand.New(rand.NewPCG(seed, 0)))
		o := scripted(t, file)
		o.Seed, o.Log = seed, []Log{LogRaft, LogCAS}[seed%2]
		for _, v := range Run(o).Violations {
			if v.Property != scriptProperty {
				t.Errorf("seed %d on %s: %v\n%s", seed, o.Log, v, file)
			}
		}
	}
}

// Names and times in the timeline change with every change to core, so only its wording is compared.
func TestTheReadmeShowsWhatItsScriptPrints(t *testing.T) {
	readme, err1 := os.ReadFile("../README.md")
	file, err2 := os.ReadFile("../examples/incident.yaml")
	if err1 != nil || err2 != nil || !strings.Contains(string(readme), string(file)) {
		t.Fatal("README.md must quote examples/incident.yaml", err1, err2)
	}
	numbers := regexp.MustCompile(`[\d.]+`)
	got := strings.Join(Run(scripted(t, string(file))).Incident, "\n")
	if got == "" || !strings.Contains(numbers.ReplaceAllString(string(readme), "N"), numbers.ReplaceAllString(got, "N")) {
		t.Errorf("README.md does not show\n%s", got)
	}
}
