package main

import (
	"encoding/json"
	"flag"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestTheGuideQuotesThisProgram(t *testing.T) {
	program, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/build/coordinators.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Balancing\n")
	section, _, _ = strings.Cut(section, "\n#")
	if !strings.Contains(section, ".Coordinate(") || !strings.Contains(section, "shards.Balance(") {
		t.Error("Balancing in docs/build/coordinators.md does not show the calls to Coordinate and Balance")
	}
	for _, block := range strings.Split(section, "```go\n")[1:] {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(string(program), code) {
			t.Errorf("the code under Balancing in docs/build/coordinators.md is not part of main.go:\n%s", code)
		}
	}
	if lines := strings.Count(string(program), "\n"); lines >= 200 {
		t.Errorf("the program has %d lines; keep it under 200, and move the rest into adapters/shards", lines)
	}
}

// tests/cluster checks that an API server accepts the same Deployment.
func TestTheDeploymentOfTheGuideFitsThisProgram(t *testing.T) {
	page := must(os.ReadFile("../../docs/build/shards.md"))
	if !strings.Contains(string(page), "```yaml\n"+string(must(os.ReadFile("../../deploy/example/worker.yaml")))+"```") {
		t.Error("docs/build/shards.md does not print deploy/example/worker.yaml")
	}
	find := func(pattern string) string {
		match := regexp.MustCompile(pattern).FindSubmatch(page)
		if match == nil {
			t.Fatalf("nothing in docs/build/shards.md matches %s", pattern)
		}
		return string(match[1])
	}
	var args []string
	podIP := "$(" + find(`name: (\w+),.*status\.podIP`) + ")"
	check(json.Unmarshal([]byte(strings.ReplaceAll(find(`args: (.*)`), podIP, "10.0.0.7")), &args))
	check(flag.CommandLine.Parse(args))
	if host, _, _ := net.SplitHostPort(*listen); host != "10.0.0.7" || flag.NArg() != 1 || flag.Arg(0) != "worker" {
		t.Errorf("%q does not start a worker at the pod's address", args)
	}
	if name := find(`name: (\w+),.*metadata\.name`); name != "OMNIRELAY_PROCESS" {
		t.Errorf("the pod's name is in %s, which the SDK does not read", name)
	}
	grace := must(time.ParseDuration(find(`terminationGracePeriodSeconds: (\d+)`) + "s"))
	if grace <= drainWithin+time.Second {
		t.Errorf("a grace period of %v does not cover a drain of %v and the last calls", grace, drainWithin)
	}
}
