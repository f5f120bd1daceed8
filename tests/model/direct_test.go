//go:build setup

package model_test

import (
	"os"
	"regexp"
	"testing"
)

func TestResumingASessionIsSafe(t *testing.T) { wantSafe(t, "direct.pml") }
func TestResumingNeedsEveryRule(t *testing.T) { wantEveryRuleNeeded(t, "direct.pml") }

func TestAppendingWithoutReadingIsSafe(t *testing.T)         { wantSafe(t, "append.pml") }
func TestAppendingWithoutReadingNeedsEveryRule(t *testing.T) { wantEveryRuleNeeded(t, "append.pml") }

func TestEndingAnOverdueLeaseIsSafe(t *testing.T)         { wantSafe(t, "overdue.pml") }
func TestEndingAnOverdueLeaseNeedsEveryRule(t *testing.T) { wantEveryRuleNeeded(t, "overdue.pml") }

func wantSafe(t *testing.T, file string) {
	if violated, report := verify(t, file, "-O0"); violated {
		t.Errorf("an invariant is violated; replay it with spin -run -bfs %s and spin -t -p -g %[1]s\n%s", file, report)
	}
}

func wantEveryRuleNeeded(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	rules := regexp.MustCompile(`(?m)^#define (\w+) +\d+ /\* `).FindAllStringSubmatch(string(text), -1)
	if err != nil || len(rules) == 0 {
		t.Fatalf("found no rules: %v", err)
	}
	for _, m := range rules {
		t.Run(m[1], func(t *testing.T) {
			if violated, report := verify(t, file, "-O0", "-DWITHOUT="+m[1]); !violated {
				t.Errorf("the invariants hold without the rule, so the model does not show why it is needed\n%s", report)
			}
		})
	}
}
