//go:build compat

package compat_test

import (
	"path/filepath"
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
	wantKept(t, "settings", released.probe(t, "leaderd", "settings"), today.probe(t, "leaderd", "settings"))
	if _, err := config.Load(filepath.Join(released.dir, "adapters/config/testdata/example.yaml"), nil); err != nil {
		t.Errorf("the example configuration of release %s is refused:\n%v", released.name, err)
	}
}
