package virtualcluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// vancouver returns a job as a host sees it whose zone database gives the zone that offset in hours.
func vancouver(period client.Period, offset int) client.Job {
	period.Location = time.FixedZone("America/Vancouver", offset*3600)
	return client.Job{Scope: billingScope, Period: period}
}

// eitherFirst runs a test twice, so that each of two zone databases is the first to record a period.
func eitherFirst(t *testing.T, test func(s scenario, first, second int)) {
	t.Helper()
	play(t, func(_ *testing.T, s scenario) { test(s, -8, -7) })
	play(t, func(_ *testing.T, s scenario) { test(s, -7, -8) })
}

func TestHostsWithDifferentZoneDatabasesRunAPeriodOnce(t *testing.T) {
	for _, period := range []client.Period{{Duration: 20 * time.Second}, {Duration: 24 * time.Hour}, {Months: 1}} {
		eitherFirst(t, func(s scenario, first, second int) {
			a, b := s.host("a"), s.host("b")
			running, waiter := s.startJob(a, vancouver(period, first), worksFor(2*time.Second)), s.startJob(b, vancouver(period, second), worksFor(0))
			s.wantOnce(running, true, nil)
			s.wantOnce(waiter, false, nil)
			s.wantOnce(s.startJob(b, vancouver(period, second), worksFor(0)), false, nil)
			if period.Duration == 20*time.Second {
				time.Sleep(period.Duration)
				s.wantOnce(s.startJob(b, vancouver(period, second), worksFor(0)), true, nil)
				s.wantOnce(s.startJob(a, vancouver(period, first), worksFor(0)), false, nil)
			}
		})
	}
}

func TestHostsWithDifferentZoneDatabasesShareAttempts(t *testing.T) {
	eitherFirst(t, func(s scenario, first, second int) {
		failure := errors.New("disk full")
		start := func(offset int) <-chan onceResult {
			job := vancouver(client.Period{Duration: 24 * time.Hour}, offset)
			job.Attempts = 2
			return s.startJob(s.host("a"), job, func(context.Context, client.Token) error { return failure })
		}
		s.wantOnce(start(first), true, failure)
		s.wantOnce(start(second), true, failure)
		s.wantOnce(start(first), false, client.ErrNoAttemptsLeft)
		s.wantOnce(start(second), false, client.ErrNoAttemptsLeft)
	})
}
