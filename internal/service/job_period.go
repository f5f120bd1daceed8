package service

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The key of a period in a time zone contains the zone's offset, on which releases of the zone database can disagree. One
// period then has several keys, such as 2026-12-01T00:00:00-08:00 and 2026-12-01T00:00:00-07:00. The registry compares keys
// as text, so a request gets the key under which its period is already recorded. Callers cannot solve this with another
// format, because programs of earlier releases would not recognise it.

var calendarUnit = regexp.MustCompile(`^[0-9]+(w|mo)$`)

// periodIdentity returns a function that maps all keys of one period of b's schedule to the same number. It returns nil
// unless the schedule has a time zone and is named as the SDKs name it, because other schedules may mean anything.
func periodIdentity(b *logpb.BeginRun) func(key string) int64 {
	name, zone, _ := strings.Cut(b.Period.GetSchedule(), " ")
	unit := time.Duration(b.PeriodNs)
	switch {
	case zone == "":
		return nil
	case calendarUnit.MatchString(name):
		unit = 24 * time.Hour
	case unit == 0 || name != wire.ScheduleOf(unit):
		return nil
	}
	return func(key string) int64 {
		start, _ := time.Parse(time.RFC3339Nano, key) // wire.WorkOf has parsed every key of a schedule
		if unit <= time.Hour {                        // an hour that the zone repeats has periods of its own
			return start.UnixNano()
		}
		// A period begins later on the clock if daylight saving time skips its start, so round down.
		_, offset := start.Zone()
		return start.Add(time.Duration(offset)*time.Second).UnixNano() / int64(unit)
	}
}

// recordedPeriod returns the key and the period under which a history knows the work of b. They are those of b unless
// a caller with another zone database came first.
func recordedPeriod(h registry.JobHistory, b *logpb.BeginRun) (string, *logpb.Period) {
	identity := periodIdentity(b)
	if identity == nil {
		return b.Key, b.Period
	}
	own := identity(b.Key)
	same := slices.DeleteFunc(h.Keys(core.MaxJobKeys), func(k *logpb.JobKey) bool {
		return k.Period.GetSchedule() != b.Period.Schedule || identity(k.Key) != own
	})
	if len(same) == 0 {
		return b.Key, b.Period
	}
	// Callers that announce the period at the same time record several keys, and so did release 0.4.
	for _, k := range append(same, &logpb.JobKey{Key: b.Key, Period: b.Period}) {
		if h.Verdict(&logpb.BeginRun{Key: k.Key, Period: k.Period}) == core.KeyCompleted {
			return k.Key, k.Period
		}
	}
	// The attempts must be counted under one key, and none of the other keys may supersede it.
	mostTried := slices.MaxFunc(same, func(a, b *logpb.JobKey) int { return cmp.Compare(a.Attempts, b.Attempts) })
	latest := slices.MaxFunc(same, func(a, b *logpb.JobKey) int { return cmp.Compare(a.Period.StartS, b.Period.StartS) })
	return mostTried.Key, latest.Period
}

// nextPeriod returns when the period after that of a job's last run begins, or nil if that is not known.
func nextPeriod(job registry.JobStatus) *timestamppb.Timestamp {
	const day = 24 * time.Hour
	start, err := time.Parse(time.RFC3339Nano, job.LastRun.GetKey())
	if job.LastRun.GetPeriod() == nil || job.Period == 0 || err != nil {
		return nil
	}
	name, zone, _ := strings.Cut(job.LastRun.Period.Schedule, " ")
	if location, err := time.LoadLocation(zone); err == nil { // without the zone's rules, the offset of the key will do
		start = start.In(location)
	}
	next := start.Add(job.Period)
	if months, err := strconv.Atoi(strings.TrimSuffix(name, "mo")); err == nil && calendarUnit.MatchString(name) {
		next = start.AddDate(0, months, 0)
	} else if job.Period%day == 0 {
		next = start.AddDate(0, 0, int(job.Period/day))
	}
	if t := timestamppb.New(next); t.IsValid() {
		return t
	}
	return nil
}

// beginRecordedPeriod executes a request to begin a run, under the key that the history has for its period.
func (s *Server) beginRecordedPeriod(ctx context.Context, r *controlpb.BeginRunRequest) (*core.Result, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	zoned := false
	convert := func(r *controlpb.BeginRunRequest) (*logpb.Command, error) {
		c, err := wire.BeginRunCommand(r)
		b := c.GetBeginRun()
		if zoned = err == nil && periodIdentity(b) != nil; !zoned {
			return c, err
		}
		// Only the leader can begin a run, so the history cannot gain one between this read and the command.
		if err := s.barrier(ctx); err != nil {
			return nil, err
		}
		var h registry.JobHistory
		err = s.read(func(g *registry.Registry, _ replica.Status) { h = g.JobHistory(b.Scope) })
		b.Key, b.Period = recordedPeriod(h, b)
		return c, err
	}
	result, err := ofMember(ctx, s, convert, r)
	if zoned && result.GetVerdict() == core.KeySuperseded { // perhaps by another key of this period, announced since the read
		return ofMember(ctx, s, convert, r)
	}
	return result, err
}
