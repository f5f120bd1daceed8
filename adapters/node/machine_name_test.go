package node_test

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/node"
)

func TestAnInvalidMachineNameIsRefused(t *testing.T) {
	for _, name := range []string{"two\nlines", strings.Repeat("x", 256)} {
		t.Setenv("LEADERD_MACHINE", name)
		if _, err := node.Start(t.Context(), configs(t, "a")[0], quiet); err == nil || !strings.Contains(err.Error(), "LEADERD_MACHINE") {
			t.Errorf("%q: got %v", name, err)
		}
	}
}
