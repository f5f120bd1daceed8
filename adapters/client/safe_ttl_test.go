package client

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestAnUnsafeTTLIsLoggedOnce(t *testing.T) {
	for safeMs, want := range map[uint32]int{0: 0, 200: 0, 250: 1} {
		var logged strings.Builder
		c := &session{common: &common{o: Options{TTL: 200 * time.Millisecond}, logger: slog.New(slog.NewTextHandler(&logged, nil))}}
		for range 2 {
			c.warnOfShortTTL(&controlpb.Welcome{SafeTtlMs: safeMs})
		}
		if got := strings.Count(logged.String(), "the TTL is too short"); got != want {
			t.Errorf("safe TTL %d ms: %d warnings, want %d", safeMs, got, want)
		}
	}
}
