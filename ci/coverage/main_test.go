package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// profile writes a profile in which each file has 100 statements, of which some are covered.
func profile(t *testing.T, covered map[string]int) string {
	t.Helper()
	text := "mode: set\n"
	for file, n := range covered {
		text += fmt.Sprintf("%s%s:1.1,2.1 %d 1\n%[1]s%[2]s:3.1,4.1 %[4]d 0\n", module, file, n, 100-n)
	}
	name := filepath.Join(t.TempDir(), "profile")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestFloors(t *testing.T) {
	floors := filepath.Join(t.TempDir(), "floors.txt")
	measured := map[string]int{"core/a.go": 90, "core/logpb/log.pb.go": 5, "cmd/simrun/main.go": 5}
	if err := run([]string{"rewrite", profile(t, measured), floors}, io.Discard); err != nil {
		t.Fatal(err)
	}
	for want, covered := range map[string]map[string]int{
		"<nil>": {"core/a.go": 87},
		"core/a.go: the sweep covers 86.0% (86 of 100 statements), and the floor is 87%": {"core/a.go": 86},
		"core/new.go has no floor": {"core/a.go": 90, "core/new.go": 100},
		"core/a.go has a floor":    {"core/renamed.go": 90},
		"covers no file of core":   {},
	} {
		if err := run([]string{"check", profile(t, covered), floors}, io.Discard); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: got %v, want %q", covered, err, want)
		}
	}
}

func TestASmallFileMayLoseAFewStatements(t *testing.T) {
	for c, want := range map[coverage]int{{10, 10}: 70, {2, 10}: 0, {1000, 1000}: 97} {
		if got := c.floor(); got != want {
			t.Errorf("%v: floor %d, want %d", c, got, want)
		}
	}
}
