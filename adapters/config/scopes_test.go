package config

import (
	"strings"
	"testing"
)

func TestScopesThatNodesNoLongerLeadAreWarnedOf(t *testing.T) {
	for scopes, want := range map[string]string{
		"global-control, shard/a/1, {id: a, ledBy: nodes}, {id: b, ledBy: members}, {id: c, priority: 1}": "",
		"global-control, pay/run": `node.yaml:8: mesh.leadership.scopes[1].ledBy: is not set, so only members lead "pay/run", ` +
			"which nodes led in release 0.1; set ledBy: nodes",
		"a, {id: b}": "(2 entries of scopes are affected)",
	} {
		c, problems := load(least + "    scopes: [" + scopes + "]\n")
		if problems != "" {
			t.Fatal(problems)
		}
		if got := c.Warnings(); len(got) != min(len(want), 1) || !strings.Contains(got.Error(), want) {
			t.Errorf("%s: got %q, want %q", scopes, got, want)
		}
	}
}
