package sim

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestEveryScenarioIsValid(t *testing.T) {
	for _, s := range Scenarios() {
		for seed := uint64(1); seed < 50; seed++ {
			for _, log := range []Log{LogRaft, LogCAS} {
				v := s.forSeed(seed, log)
				if err := v.Validate(); err != nil {
					t.Errorf("%s, seed %d, %s: %v", s.Name, seed, log, err)
				}
			}
		}
		if s.About == "" {
			t.Errorf("%s says nothing about itself", s.Name)
		}
	}
}

// A fault that the default scenario never draws, or draws rarely, tests nothing.
func TestDefaultDrawsEveryFault(t *testing.T) {
	const seeds, least = 500, 10
	used := map[string]int{}
	for seed := range uint64(seeds) {
		for _, log := range []Log{LogRaft, LogCAS} {
			s := draw(seed, log, 0)
			if err := errors.Join(s.Validate(), s.On(log)); err != nil {
				t.Fatalf("seed %d, %s: %v", seed, log, err)
			}
			for _, f := range s.Faults {
				used[f.Fault]++
			}
		}
	}
	for _, f := range Faults() {
		if used[f] < least {
			t.Errorf("only %d of %d seeds draw the fault %s; add it to a feature", used[f], seeds, f)
		}
	}
}

func TestFeaturesExcludeOnlyEarlierOnes(t *testing.T) {
	var earlier []string
	for _, f := range features() {
		if slices.Contains(earlier, f.name) || slices.ContainsFunc(f.unless, func(o string) bool { return !slices.Contains(earlier, o) }) {
			t.Errorf("the feature %q is listed twice, or one of %q does not precede it", f.name, f.unless)
		}
		earlier = append(earlier, f.name)
	}
}

func TestScenarioFile(t *testing.T) {
	for name, tt := range map[string]struct{ text, want string }{
		"good":          {`{"Members": 3, "Duration": "5s", "Quiet": "1s"}`, ""},
		"unknown field": {`{"Membres": 3}`, "Membres"},
		"unknown fault": {`{"Faults": [{"Fault": "plague", "Every": "1s"}]}`, "plague"},
		"absurd":        {`{"Replicas": 99, "TTL": "1ns"}`, "replicas: 99"},
		"no duration":   {`{"TTL": 5}`, "duration"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "s.json")
			if err := os.WriteFile(file, []byte(tt.text), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := loadScenario(file)
			if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("error %v, want %q", err, tt.want)
			}
		})
	}
}

func TestLengthen(t *testing.T) {
	s := named(t, "steady")
	if err := s.Lengthen(10 * time.Second); err != nil || s.Quiet.D() != 5*time.Second {
		t.Errorf("%v, quiet %v", err, s.Quiet.D())
	}
	if err := s.Lengthen(-time.Second); err == nil {
		t.Error("a negative length was taken")
	}
}
