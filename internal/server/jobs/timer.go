package jobs

import (
	"context"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Periods are in UTC unless a job names a zone, but cron follows local time. When the clocks go forward, a timer that fires once
// per period can fire twice in one UTC period, and the second start finds its key completed. So can a monthly timer late in the
// month, west of UTC. That start is refused. Giving it the next key would run that period before it has begun.
//
// A timer that fires every few minutes makes the same start and loses nothing. Its earlier starts tell the two apart: one of them
// announces the next period, and the start is refused only if nobody has.

const (
	// shortestLocalPeriod is the length up to which no start is refused. A shorter period leaves no time for an announcement.
	shortestLocalPeriod = 2 * time.Hour
	// announceWithin is how long before the local end of a period a start announces the next one. It covers a daily timer, and
	// leaves out most manual starts of a weekly or monthly job.
	announceWithin = 25 * time.Hour
	// sameFiring is how much earlier another host may have completed a key for the same firing of the timer.
	sameFiring = time.Minute
)

// checkTimer refuses a caller whose key was completed by the previous firing of its timer.
func (s *Server) checkTimer(ctx context.Context, r *controlpb.AwaitKeyRequest) error {
	work, err := wire.WorkOf(r)
	if err != nil {
		return err
	}
	timer, schedule, length := r.GetTimer(), work.Period.GetSchedule(), time.Duration(work.PeriodNs)
	if schedule == "" || strings.Contains(schedule, " ") || !timer.GetFiredAt().IsValid() || !timer.GetPeriodEnd().IsValid() {
		return core.Invalid("timer", "needs firedAt, periodEnd and a schedule in UTC; the schedule is %q", schedule)
	}
	start := time.Unix(work.Period.StartS, int64(work.Period.StartNs)).UTC()
	end, fired, localEnd := periodAfter(start, schedule, length), timer.GetFiredAt().AsTime(), timer.GetPeriodEnd().AsTime()
	next := &logpb.BeginRun{
		Scope: work.Scope, Key: end.Format(time.RFC3339Nano), PeriodNs: work.PeriodNs,
		Period: &logpb.Period{Schedule: schedule, StartS: end.Unix(), StartNs: uint32(end.Nanosecond())},
	}
	var h registry.JobHistory
	s.node.View(func(g *registry.Registry, _ replica.Status) { h = g.JobHistory(work.Scope) })
	switch {
	case length <= shortestLocalPeriod || h.Knows(recordedPeriod(h, next)):
		return nil
	case !fired.Before(localEnd) && succeededBefore(h, work, localEnd):
		return core.Invalid("timeZone", "the job was not run: its UTC period %s has succeeded, although this start is %s after an earlier one in "+
			"local time; if this start was an extra one or another will follow, no run is lost, and the zone UTC (--time-zone, or the job's option) "+
			"skips such starts; only if the next run is due now, start it again with the time zone of its timer, which runs it at once "+
			"even if that repeats the work", work.Key, schedule)
	case fired.Before(localEnd) && localEnd.Sub(fired) <= announceWithin && fired.Sub(start) >= end.Sub(localEnd) && succeededBefore(h, work, fired):
		return s.prepareWait(ctx, next, true) // this timer's next firing is in the next period
	}
	return nil
}

// succeededBefore reports whether the period of work had succeeded before a timer could fire at t.
func succeededBefore(h registry.JobHistory, work *logpb.BeginRun, t time.Time) bool {
	key, period := recordedPeriod(h, work)
	for _, k := range h.Keys(core.MaxJobKeys) {
		if k.Key == key && k.Result == logpb.Run_RESULT_SUCCEEDED && (k.Period == nil || k.Period.Schedule == period.Schedule) {
			return k.WallS < t.Add(-sameFiring).Unix()
		}
	}
	return false
}
