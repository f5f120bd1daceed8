package jobs

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire"
)

// The key of a period in a time zone contains the zone's offset, on which releases of the zone database can disagree. One
// period then has several keys, such as 2026-12-01T00:00:00-08:00 and 2026-12-01T00:00:00-07:00. The registry compares keys
// as text, so a request gets the key under which its period is already recorded. Callers cannot solve this with another
// format, because programs of earlier releases would not recognise it. The same goes for a schedule whose zone has several
// names, such as US/Eastern and America/New_York.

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
// a caller with another zone database, or another name for the zone, came first.
func recordedPeriod(h registry.JobHistory, b *logpb.BeginRun) (string, *logpb.Period) {
	if b.Period == nil {
		return b.Key, nil
	}
	identity := periodIdentity(b)
	own := &logpb.JobKey{Key: b.Key, Period: inSchedule(b.Period, h.RecordedSchedule(b.Period.Schedule))}
	// Callers that announce the period at the same time record several keys and names, and so did earlier releases.
	var same []*logpb.JobKey
	var names []string
	for _, k := range h.Keys(core.MaxJobKeys) {
		if !registry.SameSchedule(k.Period.GetSchedule(), b.Period.Schedule) {
			continue
		}
		if !slices.Contains(names, k.Period.Schedule) {
			names = append(names, k.Period.Schedule)
		}
		if k.Key == b.Key || identity != nil && identity(k.Key) == identity(b.Key) {
			same = append(same, k)
		}
	}
	for _, k := range append(same, own) {
		if h.Verdict(&logpb.BeginRun{Key: k.Key, Period: k.Period}) == core.KeyCompleted {
			return k.Key, k.Period
		}
	}
	if len(same) == 0 {
		same = append(same, own)
	}
	// The attempts must be counted under one key, and none of the other keys may supersede it.
	mostTried := slices.MaxFunc(same, func(a, b *logpb.JobKey) int { return cmp.Compare(a.Attempts, b.Attempts) })
	latest := slices.MaxFunc(same, func(a, b *logpb.JobKey) int { return cmp.Compare(a.Period.StartS, b.Period.StartS) })
	for _, name := range names {
		if period := inSchedule(latest.Period, name); h.Verdict(&logpb.BeginRun{Key: mostTried.Key, Period: period}) == core.KeySuperseded {
			return mostTried.Key, period
		}
	}
	return mostTried.Key, inSchedule(latest.Period, mostTried.Period.Schedule)
}

func inSchedule(p *logpb.Period, schedule string) *logpb.Period {
	return &logpb.Period{Schedule: schedule, StartS: p.StartS, StartNs: p.StartNs}
}

// NextPeriod returns when the period after that of a job's last run begins, or nil if that is not known.
func NextPeriod(job registry.JobStatus) *timestamppb.Timestamp {
	start, err := time.Parse(time.RFC3339Nano, job.LastRun.GetKey())
	if job.LastRun.GetPeriod() == nil || job.Period == 0 || err != nil {
		return nil
	}
	name, zone, _ := strings.Cut(job.LastRun.Period.Schedule, " ")
	if location, err := time.LoadLocation(zone); err == nil { // without the zone's rules, the offset of the key will do
		start = start.In(location)
	}
	if t := timestamppb.New(periodAfter(start, name, job.Period)); t.IsValid() {
		return t
	}
	return nil
}

// periodAfter returns the end of the period that begins at start. name is that of its schedule, without the time zone.
func periodAfter(start time.Time, name string, length time.Duration) time.Time {
	const day = 24 * time.Hour
	if months, err := strconv.Atoi(strings.TrimSuffix(name, "mo")); err == nil && calendarUnit.MatchString(name) {
		return start.AddDate(0, months, 0)
	}
	if length%day == 0 {
		return start.AddDate(0, 0, int(length/day))
	}
	return start.Add(length)
}
