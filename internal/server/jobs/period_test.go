package jobs

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

func TestWhichKeysNameOnePeriod(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		schedule string
		length   time.Duration
		a, b     string
		same     bool
	}{
		{"24h America/Vancouver", day, "2026-12-01T00:00:00-08:00", "2026-12-01T00:00:00-07:00", true},
		{"24h America/Vancouver", day, "2026-12-01T00:00:00-08:00", "2026-12-02T00:00:00-07:00", false},
		{"24h Europe/London", day, "2026-12-01T00:00:00Z", "2026-12-01T00:00:00+01:00", true},
		{"24h America/Santiago", day, "2026-09-06T01:00:00-03:00", "2026-09-06T00:00:00-03:00", true}, // one skips midnight
		{"2h Europe/Berlin", 2 * time.Hour, "2026-03-29T03:00:00+02:00", "2026-03-29T02:00:00+01:00", true},
		{"2h Europe/Berlin", 2 * time.Hour, "2026-03-29T03:00:00+02:00", "2026-03-29T04:00:00+02:00", false},
		{"1h Europe/Berlin", time.Hour, "2026-10-25T02:00:00+02:00", "2026-10-25T02:00:00+01:00", false}, // a repeated hour
		{"1h Europe/Berlin", time.Hour, "2026-10-25T03:00:00+02:00", "2026-10-25T02:00:00+01:00", true},
		{"1w Europe/Berlin", 7 * day, "2026-12-21T00:00:00+01:00", "2026-12-21T00:00:00+02:00", true},
		{"1mo Europe/Berlin", 0, "2026-12-01T00:00:00+01:00", "2026-12-01T00:00:00+02:00", true},
		{"1mo Europe/Berlin", 31 * day, "2027-02-01T00:00:00+01:00", "2027-03-01T00:00:00+01:00", false},
		{"twice daily", day, "2026-12-01T03:00:00Z", "2026-12-01T15:00:00Z", false},
		{"24h", day, "2026-12-01T03:00:00Z", "2026-12-01T15:00:00Z", false},
	} {
		identity := periodIdentity(&logpb.BeginRun{PeriodNs: int64(c.length), Period: &logpb.Period{Schedule: c.schedule}})
		if same := identity != nil && identity(c.a) == identity(c.b); same != c.same {
			t.Errorf("%+v: got %t", c, same)
		}
	}
}
