//go:build compat

package compat_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
)

// TestCommandsAndFlags compares the command lines of the three programs. Hidden commands and flags count as present.
func TestCommandsAndFlags(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) {
		compare(t, r, checkCommands, func(t *testing.T, s *source) []string {
			return slices.Concat(s.probe(t, "leaderd", "commands"), s.probe(t, "omnirelay", "commands"), s.probe(t, "simrun", "commands"))
		})
	})
}

// TestSettings compares the configuration keys and their types, and loads the release's example configuration.
func TestSettings(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) {
		compare(t, r, checkSettings, func(t *testing.T, s *source) []string { return s.probe(t, "leaderd", "settings") })
		if _, err := config.Load(filepath.Join(r.dir, "adapters/config/testdata/example.yaml"), nil); err != nil {
			t.Errorf("the example configuration of release %s is refused:\n%v", r.name, err)
		}
	})
}
