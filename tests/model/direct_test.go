//go:build setup

package model_test

import (
	"os"
	"regexp"
	"testing"
)

const directModel = "direct.pml"

func TestResumingASessionIsSafe(t *testing.T) {
	if violated, report := verify(t, directModel, "-O0"); violated {
		t.Errorf("an invariant is violated; replay it with spin -run -bfs %s and spin -t -p -g %[1]s\n%s", directModel, report)
	}
}

func TestResumingNeedsEveryRule(t *testing.T) {
	text, err := os.ReadFile(directModel)
	rules := regexp.MustCompile(`(?m)^#define (\w+) +\d+ /\* `).FindAllStringSubmatch(string(text), -1)
	if err != nil || len(rules) == 0 {
		t.Fatalf("found no rules: %v", err)
	}
	for _, m := range rules {
		t.Run(m[1], func(t *testing.T) {
			if violated, report := verify(t, directModel, "-O0", "-DWITHOUT="+m[1]); !violated {
				t.Errorf("the invariants hold without the rule, so the model does not show why it is needed\n%s", report)
			}
		})
	}
}
