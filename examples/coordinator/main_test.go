package main

import (
	"os"
	"strings"
	"testing"
)

func TestTheGuideQuotesThisProgram(t *testing.T) {
	program, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/build/shards.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n### Balancing\n")
	_, code, _ := strings.Cut(section, "```go\n")
	if code, _, _ = strings.Cut(code, "```"); code == "" || !strings.Contains(string(program), code) {
		t.Errorf("the code under Balancing in docs/build/shards.md is not part of main.go:\n%s", code)
	}
	if lines := strings.Count(string(program), "\n"); lines >= 200 {
		t.Errorf("the program has %d lines; keep it under 200, and move the rest into adapters/shards", lines)
	}
}
