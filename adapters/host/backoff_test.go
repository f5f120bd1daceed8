package host

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestABackoffIsLoggedOnceIfAShortLeaseSuffers(t *testing.T) {
	const ms = time.Millisecond
	var b backoffLog
	for i, step := range []struct {
		wanted, backoff time.Duration
		logs            string
	}{
		{100 * ms, 100 * ms, ""}, // no lease is short
		{20 * ms, 25 * ms, ""},
		{20 * ms, 60 * ms, "level=WARN"},
		{100 * ms, 60 * ms, ""},
		{20 * ms, 100 * ms, ""},
		{20 * ms, 0, "level=INFO"},
		{20 * ms, 0, ""},
		{50 * ms, 100 * ms, "level=WARN"},
	} {
		var out strings.Builder
		b.observe(slog.New(slog.NewTextHandler(&out, nil)), step.wanted, step.backoff)
		if got := out.String(); (got == "") != (step.logs == "") || !strings.Contains(got, step.logs) {
			t.Errorf("step %d logged %q, want %q", i, got, step.logs)
		}
	}
}
