package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/member/jobcall"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// recordWithin is how long a job waits for the cluster to confirm a success, unless its lease is longer.
const recordWithin = time.Minute

// awaitRecord waits for the registry's answer to the result of f. After an ordinary failure, or once the caller wants to
// stop, it waits only as long as Close does.
func (j *jobCall) awaitRecord(ctx context.Context) error {
	if j.result == nil || core.IsJobLease(j.ttl) && errors.As(j.result, new(jobcall.LastFailure)) {
		select {
		case objection := <-j.answer:
			return j.judge(ctx, objection)
		case <-time.After(max(recordWithin, j.jobs.ttl(), j.ttl) - closeWithin):
		case <-ctx.Done():
		case <-j.jobs.stopping:
		}
	}
	select {
	case objection := <-j.answer:
		return j.judge(ctx, objection)
	case <-time.After(closeWithin):
		return notRecorded("no answer came in time")
	}
}

// judge returns the error for the registry's answer to the result of f.
func (j *jobCall) judge(ctx context.Context, objection string) error {
	if objection == "" || j.result == nil && j.hasSucceeded(ctx) {
		return nil
	}
	return notRecorded(objection)
}

// hasSucceeded reports whether the history shows that this attempt has completed the key. A request that is refused for one result
// still records the others. The member then repeats each, which the registry confirms only until a later run of its scope succeeds.
func (j *jobCall) hasSucceeded(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeWithin)
	defer cancel()
	request := &controlpb.ListJobsRequest{Scope: j.Scope.ID, Linearizable: true}
	answer, err := controlpb.NewLeadershipJobServiceClient(j.jobs.service).ListJobs(ctx, request)
	if err != nil || len(answer.GetJobs()) == 0 {
		return false
	}
	return slices.ContainsFunc(answer.GetJobs()[0].GetKeys(), func(k *controlpb.JobKey) bool {
		return k.GetKey() == j.run.Key && k.GetSchedule() == j.schedule && k.GetState() == core.RunSucceeded && k.GetAttempts() == j.attempt
	})
}

func notRecorded(objection string) error {
	return fmt.Errorf("%w: %s", ErrNotRecorded, objection)
}

// recorded takes the registry's answer to a result, if that is this call's. mu is held.
func (j *jobCall) recorded(change lease.MemberChange) {
	if j.fence == change.Token.Fence && len(j.answer) == 0 {
		j.answer <- change.Reason
	}
}
