//go:build setup

package observability_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// TestRulesWorkAtTheDefaultScrapeInterval runs the cases of rules_test.yml with one sample and one evaluation a minute.
// The samples are not taken at the moment of an evaluation, so a range of one minute holds only one of them.
func TestRulesWorkAtTheDefaultScrapeInterval(t *testing.T) {
	cases := string(contents(t, rulesTests))
	if strings.Count(cases, "interval: 15s") != strings.Count(cases, "interval:") {
		t.Fatalf("%s has an interval other than 15s", rulesTests)
	}
	cases = strings.Replace(cases, "evaluation_interval: 15s", "evaluation_interval: 1m", 1)
	cases = regexp.MustCompile(`values: '[^']*'`).ReplaceAllStringFunc(cases, func(values string) string {
		return "values: '" + strings.Join(oncePerMinute(expand(t, strings.Split(values, "'")[1])), " ") + "'"
	})
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "rules.yml"), contents(t, rulesFile), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "rules_test.yml"), []byte(cases), 0o600))
	promtool(t, "test", "rules", filepath.Join(dir, "rules_test.yml"))
}

var repeated = regexp.MustCompile(`^(_|-?[\d.]+)(?:\+([\d.]+))?x(\d+)$`)

// expand returns the samples of a series in promtool's notation.
func expand(t *testing.T, values string) (samples []string) {
	for word := range strings.FieldsSeq(values) {
		m := repeated.FindStringSubmatch(word)
		if m == nil {
			samples = append(samples, word)
			continue
		}
		n, err := strconv.Atoi(m[3])
		must(t, err)
		if m[1] == "_" {
			samples = append(samples, strings.Fields(strings.Repeat("_ ", n))...)
			continue
		}
		first, _ := strconv.ParseFloat(m[1], 64)
		step, _ := strconv.ParseFloat(m[2], 64) // 0 if there is none
		for i := range n + 1 {
			samples = append(samples, strconv.FormatFloat(first+float64(i)*step, 'f', -1, 64))
		}
	}
	return samples
}

// oncePerMinute keeps the last of every four samples, and the marks of stale series.
func oncePerMinute(samples []string) []string {
	for i, s := range samples {
		if i%4 != 3 && s != "stale" {
			samples[i] = "_"
		}
	}
	return samples
}
