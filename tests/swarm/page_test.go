package swarm

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestThePageListsEveryRuleAndWorld(t *testing.T) {
	const name = "docs/internals/swarm.md"
	page := strings.ToLower(strings.NewReplacer("`", "", "\n  ", " ").Replace(string(must(os.ReadFile("../../" + name)))))
	declaration := regexp.MustCompile(`\brule = "(.+)"`)
	var wanted []string
	for _, file := range must(filepath.Glob("*.go")) {
		for _, m := range declaration.FindAllSubmatch(must(os.ReadFile(file)), -1) {
			wanted = append(wanted, string(m[1]))
		}
	}
	if len(wanted) == 0 {
		t.Fatalf("no rule matches %v", declaration)
	}
	for _, w := range worlds {
		wanted = append(wanted, "| "+w.name+" |")
	}
	for _, text := range wanted {
		if !strings.Contains(page, strings.ToLower(text)) {
			t.Errorf("%s lacks %q", name, text)
		}
	}
}
