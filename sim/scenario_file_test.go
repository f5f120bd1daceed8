package sim

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/sim/internal/document"
)

func TestProblemsInAScenarioFileNameTheirLine(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"s.yaml", "members: 3\nmembres: 4\n", `s.yaml:2: membres: unknown key; did you mean members?`},
		{"s.yaml", "members: 3\nmembers: 4\n", "s.yaml:2: members: is set twice, first on line 1"},
		{"s.yaml", "members:\n", "s.yaml:1: members: has no value"},
		{"s.yaml", "members: 2.5\n", `s.yaml:1: members: invalid value "2.5"`},
		{"s.yaml", "\nnetwork:\n  delayMax: 5\n", `s.yaml:3: network.delayMax: invalid value "5"; want a duration`},
		{"s.yaml", "network:\n  loss: 0\n  late: 5\n", "s.yaml:1: network.lateMax: 0s"},
		{"s.yaml", "faults:\n  - {fault: storm, every: 1s}\n  - fault: storm\n    every: 1ns\n", "s.yaml:4: faults[1].every: 1ns"},
		{"s.yaml", "faults:\n  - {fault: gossip-waves, every: 1s}\n", "s.yaml:2: faults[0].fault: gossip-waves needs gossip"},
		{"s.yaml", "seed: 3\nscenario:\n  replicas: 99\n", "s.yaml:3: scenario.replicas: 99"},
		{"s.yaml", "scenario: {}\nlog: tape\n", `s.yaml:2: log: no log is named "tape"`},
		{"s.yaml", "members: 3\n  scopes: 4\n", "s.yaml:2: invalid YAML"},
		{"s.yaml", "members: 3\n---\nmembers: 4\n", "a second document"},
		{"s.yaml", "# nothing\n", "the file is empty"},
		{"s.yaml", "drawn: true\n", `drawn: unknown key`},
		{"s.json", "{\n\"Members\": 3,\n\"TTL\": \"soon\"\n}", `s.json:3: ttl: invalid value "soon"`},
		{"s.json", "{\n\"Members\": 3,\n\"Scopes\": 4 5\n}", "s.json:3: invalid JSON"},
		{"s.json", "{\"Members\": 3}\n, \"Scopes\": 4}", "text follows the end of the JSON value"},
		{"s.json", "{\"Members\": 3,\n\"members\": 4}", "s.json:2: members: is set twice, first on line 1"},
		{"s.json", strings.Repeat("[", 1000), "nested more than"},
	} {
		if _, err := parseRun(tt.name, []byte(tt.text)); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: error %v, want %q", tt.text, err, tt.want)
		}
	}
}

func TestYAMLAndJSONFilesMeanTheSame(t *testing.T) {
	want := baseline("x", "from a file")
	want.Duration, want.Quiet, want.Network.DelayMax = Duration(10*sec), Duration(5*sec), 20*ms
	want.Faults = []FaultRate{fault("storm", 2*sec, 0, sec)}
	for name, text := range map[string]string{
		"a.yaml": "name: x\nduration: 10s\nnetwork: {delayMax: 20ms}\nfaults:\n- {fault: storm, every: 2s, max: 1s}\n",
		"a.json": `{"Name": "x", "Duration": "10s", "Network": {"DelayMax": "20ms"}, "Faults": [{"Fault": "storm", "Every": "2s", "Max": "1s"}]}`,
		"nanoseconds, saved on Windows.json": "\ufeff{\r\n\t" + `"name": "x", "TTLs": null, "Duration": "10s", "Network": {"DelayMax": 20000000},
			"Faults": [{"Fault": "storm", "Every": "2s", "Max": "1s"}]}`,
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := LoadRun(path); err != nil || !reflect.DeepEqual(got.Scenario, want) {
			t.Errorf("%s: %+v, %v; want %+v", name, got.Scenario, err, want)
		}
	}
}

func TestEveryScenarioCanBeWrittenAndReadAgain(t *testing.T) {
	for _, s := range Scenarios() {
		played := s.forSeed(3, LogCAS)
		asJSON, err := json.Marshal(played)
		if err != nil {
			t.Fatal(err)
		}
		asYAML, err := played.YAML()
		if err != nil {
			t.Fatal(err)
		}
		for name, data := range map[string][]byte{"s.json": asJSON, "s.yaml": asYAML} {
			read, err := parseRun(name, data)
			if again, _ := read.Scenario.YAML(); err != nil || string(again) != string(asYAML) {
				t.Errorf("%s as %s: %v, read as\n%s\nwant\n%s", s.Name, name, err, again, asYAML)
			}
		}
		var decoded Scenario
		if err := json.Unmarshal(asJSON, &decoded); err != nil || decoded.Network != played.Network {
			t.Errorf("%s: encoding/json reads the network as %+v, %v", s.Name, decoded.Network, err)
		}
	}
}

func TestAReportWithoutItsSeedIsRefused(t *testing.T) {
	_, err := parseRun("seed-7.json", []byte(`{"Scenario": {"Members": 3}, "Report": {"Seed": 7, "Stats": {"StoreCalls": 5}}}`))
	if err == nil || !strings.Contains(err.Error(), "add the fields seed and log") {
		t.Error(err)
	}
}

func TestALargeScenarioFileIsRefused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "large.yaml")
	if err := os.WriteFile(name, make([]byte, maxFileBytes+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadScenario(name); err == nil || !strings.Contains(err.Error(), "larger than the limit") {
		t.Error(err)
	}
}

func TestTheManualDescribesEveryFieldAndCause(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/simrun.md")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range Causes() {
		names = append(names, c.Name)
	}
	for _, part := range []any{Scenario{}, Quality{}, Clocks{}, CPU{}, StoreSetup{}, GossipSetup{}, Workload{}, FaultRate{}, Scenario{}.Limits} {
		names = append(names, document.Keys(reflect.TypeOf(part))...)
	}
	for _, name := range names {
		if !regexp.MustCompile("[`.]" + name + "[`.]").Match(page) {
			t.Errorf("docs/reference/simrun.md does not describe %s", name)
		}
	}
	for _, example := range strings.Split(string(page), "```yaml\n")[1:] {
		example, _, _ = strings.Cut(example, "```")
		if _, err := parseRun("example.yaml", []byte(example)); err != nil {
			t.Error(err)
		}
	}
}

func FuzzScenarioFile(f *testing.F) {
	f.Add("members: 3\nfaults:\n- &a {fault: storm, every: 2s}\n- *a\n", false)
	f.Add(`{"Scenario": {"Network": {"DelayMax": 5}}, "Report": {"Seed": 7}}`, true)
	f.Add("script:\n- 5s cut node-1, leader of custom/1\n- 6s transfer global-control to m2\n- 7s heal node-1\n", false)
	f.Fuzz(func(t *testing.T, text string, isJSON bool) {
		name := map[bool]string{false: "s.yaml", true: "s.json"}[isJSON]
		r, err := parseRun(name, []byte(text))
		if err != nil && !strings.HasPrefix(err.Error(), name+":") {
			t.Errorf("the error does not name the file: %v", err)
		}
		if err == nil && r.Scenario.Validate() != nil {
			t.Errorf("an invalid scenario was accepted: %v", r.Scenario.Validate())
		}
	})
}
