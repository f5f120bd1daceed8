//go:build compat

package compat_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
)

// TestCommandsAndFlags checks that the three programs still accept what the help texts of the last release show.
func TestCommandsAndFlags(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"leaderd", "omnirelay", "simrun"} {
		wantKept(t, "commands and flags", released.probe(t, program, "shown-commands"), today.probe(t, program, "commands"))
	}
}

// TestSettings compares the configuration keys and their types, and loads the release's example configuration.
func TestSettings(t *testing.T) {
	t.Parallel()
	deprecated := deprecatedIn(t, "docs/reference/configuration.md")
	settings := slices.DeleteFunc(released.probe(t, "leaderd", "settings"), func(setting string) bool {
		return slices.Contains(deprecated, strings.SplitN(strings.Fields(setting)[0], ".", 3)[2]) // the page omits mesh.leadership and mesh.gossip
	})
	wantKept(t, "settings", settings, today.probe(t, "leaderd", "settings"))
	if _, err := config.Load(filepath.Join(released.dir, "adapters/config/testdata/example.yaml"), nil); err != nil {
		t.Errorf("the example configuration of release %s is refused:\n%v", released.name, err)
	}
}

var deprecatedRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\|.*\\| Deprecated")

// deprecatedIn returns the names that the tables of a reference page of the last release call deprecated.
func deprecatedIn(t *testing.T, page string) (names []string) {
	t.Helper()
	for _, row := range deprecatedRow.FindAllStringSubmatch(string(readFile(t, released.dir, page)), -1) {
		names = append(names, row[1])
	}
	return names
}
