//go:build setup

package supervisor_test

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestAnUnsafeTTLIsNotedWithoutVerbose(t *testing.T) {
	slow := "heartbeatInterval: 600ms\nelectionTimeout: 2s\nleaseDuration: 15s\nmaxElectionWindow: 60s\n"
	f := &field{t: t, public: t.TempDir(), cluster: harness.New(t, harness.Options{Settings: grants + slow, Nodes: 1})}
	for ttl, want := range map[string]int{"3s": 1, "4s": 1, "1m": 0, "": 0} {
		args := append([]string{"mesh", "run", "--scope", scope}, f.identity("runner-0"+ttl, 0)...)
		if ttl != "" {
			args = append(args, "--ttl", ttl)
		}
		out, code := harness.Output(t, patience, "omnirelay", append(args, "--", "true")...)
		if got := strings.Count(out, "its scopes; use a --ttl of at least "); code != 0 || got != want {
			t.Errorf("--ttl %s: exit code %d and %d warnings, want 0 and %d:\n%s", ttl, code, got, want, out)
		}
	}
}
