package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The short ids exceed the number of scopes in one request, and the long ones its size.
func TestAPatternRetiresMoreScopesThanFitARequest(t *testing.T) {
	t.Parallel()
	dev := harness.StartDev(t, "--nodes", "1")
	scopes := func(args ...string) string {
		out, code := harness.Output(t, 30*time.Second, "omnirelay", append([]string{"mesh", "scopes", args[0], "--cluster", dev.Manifest}, args[1:]...)...)
		if code != 0 {
			t.Fatalf("%s ended with code %d: %s", args[0], code, out)
		}
		return out
	}
	for _, name := range []string{"a", strings.Repeat("b", 63)} {
		for part := range 3 {
			args := []string{"declare"}
			for n := range 400 {
				args = append(args, fmt.Sprintf("old/%s/%d-%d", name, part, n))
			}
			scopes(args...)
		}
	}
	if out := scopes("retire", "old/*"); !strings.Contains(out, "2390 more: retired") {
		t.Error(out)
	}
	if out := scopes("list"); strings.Contains(out, "old/") || !strings.Contains(out, "global-control") {
		t.Error(out)
	}
}
