package wire

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// WorkRequest is the part of a request that names a key of a job.
type WorkRequest interface {
	GetScope() string
	GetKey() string
	GetPeriod() *durationpb.Duration
	GetSchedule() string
	GetMaxAttempts() uint32
	GetSince() uint64
}

// WorkOf checks the key that a request names, and returns it as a run without a session. The result is never nil.
func WorkOf(r WorkRequest) (*logpb.BeginRun, error) {
	length, err := durationOf("period", r.GetPeriod(), 0)
	b := &logpb.BeginRun{Scope: r.GetScope(), Key: r.GetKey(), PeriodNs: int64(length), MaxAttempts: r.GetMaxAttempts(), Since: r.GetSince()}
	if err == nil && length != 0 {
		err = core.CheckJobPeriod("period", length)
	}
	if err = cmp.Or(err, core.ParseScopeID(b.Scope), core.CheckRunKey("key", b.Key), checkNumber("since", b.Since)); err != nil {
		return b, err
	}
	schedule := r.GetSchedule()
	if schedule == "" && length != 0 && startsPeriod(b.Key, length) {
		schedule = ScheduleOf(length)
	}
	b.Period, err = periodOf(schedule, b.Key)
	return b, err
}

// ScheduleOf names the schedule whose periods have a fixed length and are counted from the Unix epoch, such as "1h30m".
func ScheduleOf(length time.Duration) string {
	name := length.String()
	if length%time.Minute == 0 {
		name = strings.TrimSuffix(name, "0s")
	}
	if length%time.Hour == 0 {
		name = strings.TrimSuffix(name, "0m")
	}
	return name
}

// startsPeriod reports whether key is the start in UTC of a period of that length.
func startsPeriod(key string, length time.Duration) bool {
	start, err := time.Parse(time.RFC3339Nano, key)
	return err == nil && key == start.UTC().Format(time.RFC3339Nano) && start.Sub(time.Unix(0, 0))%length == 0
}

// periodOf returns the period of a schedule that begins at the time in key, or nil if there is no schedule.
func periodOf(schedule, key string) (*logpb.Period, error) {
	if schedule == "" {
		return nil, nil
	}
	start, err := time.Parse(time.RFC3339Nano, key)
	if err != nil {
		return nil, core.Invalid("key", "%.40q is not the start of a period; with a schedule, write it like 2026-12-01T00:00:00+01:00", key)
	}
	period := &logpb.Period{Schedule: schedule, StartS: start.Unix(), StartNs: uint32(start.Nanosecond())}
	return period, core.CheckText("schedule", schedule, core.MaxSchedule)
}

// CompleteKeyCommand converts a request to mark a key as completed into a log command.
func CompleteKeyCommand(r *controlpb.CompleteKeyRequest) (*logpb.Command, error) {
	return editCommand(r, r.GetSchedule(), &logpb.EditJob{Scope: r.GetScope(), Key: r.GetKey(), Complete: true})
}

// ForgetKeyCommand converts a request to forget a key or a schedule into a log command.
func ForgetKeyCommand(r *controlpb.ForgetKeyRequest) (*logpb.Command, error) {
	return editCommand(r, r.GetSchedule(), &logpb.EditJob{Scope: r.GetScope(), Key: r.GetKey()})
}

func editCommand(r request, schedule string, edit *logpb.EditJob) (*logpb.Command, error) {
	c, err := commandOf(r)
	if schedule != "" {
		edit.Period = &logpb.Period{Schedule: schedule}
	}
	c.Kind = &logpb.Command_EditJob{EditJob: edit}
	return c, err
}

// JobKeysProto converts the keys of a job for the public API.
func JobKeysProto(keys []*logpb.JobKey) (all []*controlpb.JobKey) {
	for _, k := range keys {
		p := &controlpb.JobKey{Key: k.Key, Schedule: k.Period.GetSchedule(), State: registry.ResultName(k.Result), Attempts: k.Attempts}
		if k.WallS != 0 {
			p.ChangedAt = timestamp(wallTime(k.WallS * int64(time.Second)))
		}
		all = append(all, p)
	}
	return all
}
