package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) { os.Exit(testMain(m)) }

// testMain puts simrun into PATH, built as make build does, with two more plants.
func testMain(m *testing.M) int {
	dir, err := os.MkdirTemp("", "simrun")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	for _, args := range [][]string{
		{"run", "../../sim/plants/weave", dir, "testdata/own.plant", "testdata/harmless.plant"},
		{"build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", dir + string(filepath.Separator), "."},
	} {
		if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "go %v: %v\n%s", args, err, out)
			return 1
		}
	}
	if err := os.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH")); err != nil {
		panic(err)
	}
	return m.Run()
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{Dir: "testdata", RequireExplicitExec: true})
}

func TestParseSeeds(t *testing.T) {
	if a, b, err := parseSeeds("3..10"); err != nil || a != 3 || b != 10 {
		t.Error(a, b, err)
	}
	for _, bad := range []string{"", "3", "3..", "10..3", "a..b", "-1..3", "1...3"} {
		if _, _, err := parseSeeds(bad); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}

func TestParseBound(t *testing.T) {
	b, err := parseBound("failover.p99<3s")
	if err != nil || b.percentile != 99 || b.limit.Seconds() != 3 {
		t.Error(b, err)
	}
	for _, bad := range []string{"", "failover", "failover.p99", "failover.p0<3s", "failover.99<3s", "failover.p99<3",
		"failover.max<-1s", "gain.p50<1s", "deposed<1", "deposed.max<0", "deposed.max<1s"} {
		if _, err := parseBound(bad); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}

// The test binary is built like go install builds simrun: without the injected bugs.
func TestABuildWithoutInjectedBugsNamesOneThatHasThem(t *testing.T) {
	cmd := newCommand()
	cmd.SetArgs([]string{"selftest"})
	err := cmd.Execute()
	if err == nil || !strings.Contains(err.Error(), "release archive") || !strings.Contains(err.Error(), "make build") {
		t.Errorf("got %v, want an error that names the release archive and make build", err)
	}
}
