package service_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The HTTP API reports the documented results of a job.
func TestJobsByUnaryCalls(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.declare("a", "b")
		worker, other := w.nodes[0].member("all"), w.nodes[0].member("worker-2")
		jobs := controlpb.NewLeadershipJobServiceClient(worker.conn)
		reader := controlpb.NewLeadershipJobServiceClient(w.nodes[0].client(transport.RoleRead).conn)
		for _, scope := range []string{"b", "a"} {
			session := worker.open("all", scope)
			leaders, err := worker.registry.ListLeaders(w.ctx(), &controlpb.ListLeadersRequest{Scope: scope})
			if err != nil || len(leaders.Tokens) != 1 {
				t.Fatal(leaders, err)
			}
			fence := uint64(leaders.Tokens[0].FenceToken)
			begin := &controlpb.BeginRunRequest{Session: session, Scope: scope, FenceToken: fence, Key: "k"}
			finish := &controlpb.ResignRequest{Session: session, Finished: []*controlpb.RunOutcome{{Scope: scope, FenceToken: fence, Succeeded: true}}}

			_, err = reader.BeginRun(w.ctx(), begin)
			refused(t, "a reader begins", err, codes.PermissionDenied, "denied")
			_, err = controlpb.NewLeadershipJobServiceClient(other.conn).BeginRun(w.ctx(), begin)
			refused(t, "another member begins", err, codes.PermissionDenied, "denied")
			if begun, err := jobs.BeginRun(w.ctx(), begin); err != nil || begun.Completed {
				t.Fatal(begun, err)
			}
			_, err = other.Resign(w.ctx(), finish)
			refused(t, "another member finishes", err, codes.PermissionDenied, "denied")
			if _, err := worker.Resign(w.ctx(), finish); err != nil {
				t.Fatal(err)
			}
			begin.FenceToken++ // the session was released and, as the only candidate, elected again
			if again, err := jobs.BeginRun(w.ctx(), begin); err != nil || !again.Completed {
				t.Fatal(again, err)
			}
		}

		list := func(r *controlpb.ListJobsRequest, scope, next string, keys ...string) {
			t.Helper()
			got, err := reader.ListJobs(w.ctx(), r)
			if err != nil || len(got.Jobs) != 1 || got.Jobs[0].Scope != scope || got.GetNext() != next || !slices.Equal(got.Jobs[0].CompletedKeys, keys) {
				t.Errorf("%v: got %v, %v", r, got, err)
			}
		}
		list(&controlpb.ListJobsRequest{PageSize: 1}, "a", "a")
		list(&controlpb.ListJobsRequest{After: "a"}, "b", "")
		list(&controlpb.ListJobsRequest{Scope: "b"}, "b", "", "k")
		if none, err := reader.ListJobs(w.ctx(), &controlpb.ListJobsRequest{Scope: "unknown"}); err != nil || len(none.Jobs) > 0 {
			t.Errorf("an unknown scope: %v, %v", none, err)
		}
	})
}

func TestWhoMayChangeTheKeysOfAJob(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		const scope = "shard/other/1"
		w.declare(scope)
		node := w.nodes[0]
		reader := controlpb.NewLeadershipJobKeyServiceClient(node.client(transport.RoleRead).conn)
		operator := controlpb.NewLeadershipJobKeyServiceClient(node.client(transport.RoleOperate).conn)
		worker := controlpb.NewLeadershipJobKeyServiceClient(node.member("all").conn)
		outsider := controlpb.NewLeadershipJobKeyServiceClient(node.member("worker-2").conn)
		const first, second = "1990-01-01T00:00:00Z", "1990-01-01T01:00:00Z"
		await := func(c controlpb.LeadershipJobKeyServiceClient, key string, wait time.Duration, want string) {
			t.Helper()
			request := &controlpb.AwaitKeyRequest{Scope: scope, Key: key, Period: durationpb.New(time.Hour), Wait: durationpb.New(wait)}
			if got, err := c.AwaitKey(w.ctx(), request); err != nil || got.Verdict != want {
				t.Fatalf("%s: got %v, %v, want %s", key, got, err, want)
			}
		}

		// Only a member that may lead the scope, and that waits, supersedes earlier periods.
		await(reader, second, time.Millisecond, core.KeyDue)
		await(outsider, second, time.Millisecond, core.KeyDue)
		await(worker, second, 0, core.KeyDue)
		await(reader, first, 0, core.KeyDue)
		await(worker, second, time.Millisecond, core.KeyDue)
		await(reader, first, time.Hour, core.KeySuperseded)

		done, forget := &controlpb.CompleteKeyRequest{Scope: scope, Key: second}, &controlpb.ForgetKeyRequest{Scope: scope, Schedule: "1h"}
		for _, c := range []controlpb.LeadershipJobKeyServiceClient{reader, worker} {
			_, err := c.CompleteKey(w.ctx(), done)
			refused(t, "complete", err, codes.PermissionDenied, "denied")
			_, err = c.ForgetKey(w.ctx(), forget)
			refused(t, "forget", err, codes.PermissionDenied, "denied")
		}
		if _, err := operator.CompleteKey(w.ctx(), done); err != nil {
			t.Fatal(err)
		}
		await(reader, second, time.Hour, core.KeyCompleted)
		if _, err := operator.ForgetKey(w.ctx(), forget); err != nil {
			t.Fatal(err)
		}
		await(reader, first, 0, core.KeyDue)

		for name, request := range map[string]*controlpb.AwaitKeyRequest{
			"no key":          {Scope: scope},
			"no scope":        {Key: "k"},
			"no period start": {Scope: scope, Key: "k", Schedule: "1mo"},
			"short period":    {Scope: scope, Key: "k", Period: durationpb.New(time.Millisecond)},
			"negative wait":   {Scope: scope, Key: "k", Wait: durationpb.New(-time.Second)},
		} {
			_, err := worker.AwaitKey(w.ctx(), request)
			refused(t, name, err, codes.InvalidArgument, "invalid")
		}
	})
}
