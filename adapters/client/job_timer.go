package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// localTimer describes a call at now for the service, which decides whether it has lost a run to daylight saving time. It returns nil
// unless the period has no zone, and a timer in the local zone can fire twice in it. The packages compute the same.
func (p Period) localTimer(now time.Time, local *time.Location) *controlpb.LocalTimer {
	if p.Location != nil {
		return nil
	}
	after := func(t time.Time) time.Time { return t.AddDate(0, p.Months, 7*p.Weeks).Add(p.Duration) }
	offsetBefore := func(t time.Time) time.Duration {
		_, seconds := t.Add(-time.Second).In(local).Zone()
		return time.Duration(seconds) * time.Second
	}
	fired, start := p.firedAt(now), p.current(now)
	end := after(start)
	reading, offset := after(start.Add(offsetBefore(start))), offsetBefore(end)
	// The later days of a month that is longer than the previous one have no earlier firing in this period.
	if !reading.Add(-offset).Before(end) || !fired.Add(offset).Before(reading.Truncate(day).Add(day)) {
		return nil
	}
	return &controlpb.LocalTimer{FiredAt: timestamppb.New(fired), PeriodEnd: timestamppb.New(reading.Add(-offset))}
}

// checkTimer returns the service's refusal if the previous firing of the caller's timer has completed the key. The key is completed
// in any case, so a failure to ask is not an error.
func (j *jobCall) checkTimer(ctx context.Context) error {
	if j.timer == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pollFor)
	defer cancel()
	request := &controlpb.AwaitKeyRequest{Scope: j.Scope.ID, Key: j.run.Key, Period: j.period, Schedule: j.schedule, Timer: j.timer}
	if _, err := controlpb.NewLeadershipJobKeyServiceClient(j.jobs.service).AwaitKey(ctx, request); status.Code(err) == codes.InvalidArgument {
		return fmt.Errorf("%s%.0w", status.Convert(err).Message(), err) // without gRPC's prefix, because cron mails this text
	}
	return nil
}
