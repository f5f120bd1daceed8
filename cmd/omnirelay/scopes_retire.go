package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/health"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// retireBytes is how much of a request of 64 KiB the scope ids may take.
const retireBytes = 63 << 10

func (a *asker) retire(ctx context.Context) (err error) {
	if a.args, err = a.scopesToRetire(ctx); err != nil {
		return err
	}
	asked, err := a.askToRetire(ctx)
	if err != nil || a.noWait {
		return a.resultOr(err, asked, "retiring %s; %s shows the progress", some(a.args), a.hint("mesh", "scopes", "list"))
	}
	return a.await(ctx, func(ctx context.Context) error {
		left, err := a.declared(ctx)
		switch {
		case err != nil:
			return err
		case len(left) == 0:
			return a.result(asked, "%s: retired", some(a.args))
		case !left[0].GetRetiring():
			return fmt.Errorf("%s was retired, but a node's configuration or another caller has declared it again", left[0].GetId())
		}
		return a.pending("%s is finishing its work on %s", health.Leader(left[0].GetLeader()), left[0].GetId())
	})
}

// scopesToRetire returns the scopes that the arguments select, if each argument selects any.
func (a *asker) scopesToRetire(ctx context.Context) ([]string, error) {
	there, err := a.current(ctx, "")
	if err != nil {
		return nil, err
	}
	var known []string
	for _, s := range there.GetScopes() {
		known = append(known, s.GetId())
	}
	for _, id := range a.args {
		if !strings.Contains(id, "*") && !slices.Contains(known, id) && !a.isJob(ctx, id) {
			if _, err := a.current(ctx, id); err != nil { // the refusal suggests similar names
				return nil, err
			}
		}
	}
	withJobs := sync.OnceValues(func() ([]string, error) { // a job's history outlasts its idle scope
		answer, err := controlpb.NewLeadershipJobServiceClient(a).ListJobs(ctx, &controlpb.ListJobsRequest{Linearizable: true})
		if status.Code(err) == codes.Unimplemented {
			return known, nil
		}
		for _, job := range answer.GetJobs() {
			known = append(known, job.GetScope())
		}
		return known, err
	})
	return expandPatterns(a.args, "declared", withJobs, func(id string) string { return id })
}

// askToRetire sends as few requests as possible, and returns the last answer.
func (a *asker) askToRetire(ctx context.Context) (answer *controlpb.RetireScopesResponse, err error) {
	for done := 0; done < len(a.args); {
		r := &controlpb.RetireScopesRequest{RequestId: a.requestID, Scopes: retireBatch(a.args[done:]), Why: a.why, Within: a.deadline}
		if len(r.Scopes) < len(a.args) { // a repeated command finds other batches, so their positions would not identify them
			r.RequestId = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, a.requestID, r.Scopes)))
		}
		if answer, err = a.RetireScopes(ctx, r); err != nil && done > 0 {
			return nil, fmt.Errorf("only %d of %s are being retired; repeat the command for the others: %w", done, plural(len(a.args), "scope"), err)
		} else if err != nil {
			return nil, err
		}
		done += len(r.Scopes)
	}
	return answer, nil
}

// retireBatch returns the first ids that fit into one request.
func retireBatch(ids []string) []string {
	const framing = 3 // bytes around each id, in JSON and at most in protobuf
	bytes := 0
	for i, id := range ids {
		if bytes += len(id) + framing; i == core.MaxScopesPerCmd || i > 0 && bytes > retireBytes {
			return ids[:i]
		}
	}
	return ids
}
