package main

import (
	"errors"
	"fmt"
	"time"
	_ "time/tzdata" // for --time-zone on hosts and in images that have no zone files

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/text/duration"
)

// jobFlags are the flags of `omnirelay run` that make its command a job or a lock.
type jobFlags struct {
	key, every, zone, overdue string
	attempts                  int
	maxRunTime                time.Duration
	lock                      bool

	// Set by check.
	period       client.Period
	overdueAfter time.Duration
}

func (j *jobFlags) define(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&j.key, "once", "", "run CMD to success only once for this key, such as a date or a version")
	f.StringVar(&j.every, "once-per", "", "run CMD to success only once in each `period` of this machine's clock, such as 15m, 6h, 1d, 1w or 1mo")
	f.StringVar(&j.zone, "time-zone", "", "time zone of the timer, in which --once-per counts its periods, such as Europe/Berlin (default: periods in UTC)")
	f.IntVar(&j.attempts, "attempts", 0, "how many runs of one key may begin among all hosts; 1 means at most once (default: no limit)")
	f.DurationVar(&j.maxRunTime, "max-run-time", 0, "stop CMD after this long, and record the run as failed (default: no limit)")
	f.StringVar(&j.overdue, "overdue-after", "", "report the job as overdue after this `duration` without a success, such as 80h or 32d (default: one and a half periods)")
	f.BoolVar(&j.lock, "lock", false, "CMD is a one-off task and not a service, so its failure is not an outage of the scope")
	cmd.MarkFlagsMutuallyExclusive("once", "once-per")
}

// check refuses empty values too, because an empty shell variable must not turn a job into one that runs on every host.
func (j *jobFlags) check(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	switch {
	case j.lock && (given("once") || given("once-per")):
		return errors.New("--lock cannot be combined with --once or --once-per; a job already runs on one host at a time, so remove --lock")
	case given("overdue-after") && !given("once") && !given("once-per"):
		return errors.New("--overdue-after needs --once or --once-per")
	case given("overdue-after") && !j.parseOverdue():
		return fmt.Errorf("--overdue-after %.40q: use a duration of at least 1s, such as 80h, or a number of days or weeks, such as 32d", j.overdue)
	case given("time-zone") && !given("once-per"):
		return errors.New("--time-zone needs --once-per")
	case (given("attempts") || given("max-run-time")) && !given("once") && !given("once-per"):
		return errors.New("--attempts and --max-run-time need --once or --once-per")
	case given("attempts") && j.attempts < 1:
		return fmt.Errorf("--attempts %d: must be at least 1; leave the flag out for no limit", j.attempts)
	case given("max-run-time") && j.maxRunTime <= 0:
		return fmt.Errorf("--max-run-time %v: must be positive; leave the flag out for no limit", j.maxRunTime)
	case given("once"):
		return core.CheckRunKey("--once", j.key)
	case given("once-per"):
		return j.parsePeriod(given("time-zone"))
	}
	return nil
}

func (j *jobFlags) parseOverdue() (valid bool) {
	j.overdueAfter, _ = duration.Parse(j.overdue) // 0 after an error
	return j.overdueAfter >= time.Second
}

func (j *jobFlags) parsePeriod(zoned bool) error {
	period, err := client.ParsePeriod(j.every)
	if err != nil {
		return fmt.Errorf("--once-per: %w", err)
	}
	if zoned {
		period.Location, err = time.LoadLocation(j.zone)
	}
	if err != nil || zoned && j.zone == "" || j.zone == "Local" {
		return fmt.Errorf("--time-zone %.64q: unknown time zone; use a name such as Europe/Berlin or UTC, and the same on every host", j.zone)
	}
	j.period = period
	return nil
}
