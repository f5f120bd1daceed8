package main

import (
	"os"
	"strings"
	"testing"
)

func TestTheGuideShowsThisProgram(t *testing.T) {
	program, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/build/coordinator.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```go\n"+string(program)+"```") {
		t.Error("docs/build/coordinator.md does not show main.go")
	}
	if lines := strings.Count(string(program), "\n"); lines >= 200 {
		t.Errorf("the program has %d lines; keep it under 200, and move the rest into adapters/shards", lines)
	}
}
