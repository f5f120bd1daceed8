package conform

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const jobKey = "v42"

// jobSetting is how the nodes treat the caller of a job. By default, its take begins a run.
type jobSetting struct {
	busy           bool   // the caller must watch
	needsCandidacy bool   // the caller must campaign
	completed      bool   // the key has succeeded
	overtaken      bool   // the key succeeds elsewhere just before BeginRun
	loseRun        bool   // the next run that is taken ends at once, but its session lives on
	longLease      bool   // sessions get a longer TTL than the caller asks for
	obstacle       string // what keeps a try-lock out; see package obstacle
}

// jobRecord is what the caller of a job has done.
type jobRecord struct {
	called bool
	takes  []*controlpb.TakeRunRequest
	taken  map[string]*controlpb.TakeRunResponse // the answers with a session, by request id
	begun  map[uint64]bool                       // the fences of the runs
}

func (n *node) TakeRun(ctx context.Context, r *controlpb.TakeRunRequest) (answer *controlpb.TakeRunResponse, err error) {
	c := n.cluster
	c.update(func() {
		if c.called, err = true, checkTake(r); err == nil {
			c.takes = append(c.takes, r)
		}
	})
	if err != nil {
		return nil, err
	}
	c.hold(ctx, r.Wait, func() bool { return !c.busy || c.completed })
	c.update(func() {
		if answer = c.taken[r.RequestId]; answer == nil {
			answer, err = c.take(r)
		}
		if c.loseReply && answer.GetSession() != nil {
			c.loseReply, err = false, errUnavailable
		}
	})
	return answer, err
}

func checkTake(r *controlpb.TakeRunRequest) error {
	switch {
	case r.RequestId == "" || r.CallId == "":
		return core.Invalid("requestId", "both requestId and callId are required")
	case r.Scope != scope || r.Key != jobKey && !r.Lock:
		return core.Invalid("key", "read the scope from %s, and the key from %s", ScopeVariable, KeyVariable)
	case len(r.Open.GetStands())+len(r.Open.GetRests()) > 0 || r.Open.GetReplaces() != 0:
		return core.Invalid("open", "must not have stands, rests or replaces; close an earlier session first")
	}
	return nil
}

func (n *node) AwaitKey(ctx context.Context, r *controlpb.AwaitKeyRequest) (answer *controlpb.AwaitKeyResponse, _ error) {
	c := n.cluster
	c.hold(ctx, r.Wait, func() bool { return c.completed })
	c.read(func() { answer = &controlpb.AwaitKeyResponse{Revision: c.revision, Verdict: c.verdict()} })
	return answer, nil
}

func (n *node) BeginRun(_ context.Context, r *controlpb.BeginRunRequest) (answer *controlpb.BeginRunResponse, err error) {
	c := n.cluster
	c.update(func() {
		var s *session
		if s, err = c.liveSession(r.Session); err != nil || c.leader != s || c.fence != r.FenceToken {
			err = cmp.Or[error](err, core.Refuse(core.CodeNotLeader, "the session does not lead the scope under fence %d", r.FenceToken))
			return
		}
		c.completed = c.completed || c.overtaken
		c.begun[c.fence] = !c.completed
		answer = &controlpb.BeginRunResponse{Revision: c.revision, Completed: c.completed, Verdict: c.verdict(), Attempts: uint32(len(c.begun))}
	})
	return answer, err
}

// hold keeps a request waiting until cond is true. The limit is short, so that a scenario sees several requests.
func (c *cluster) hold(ctx context.Context, wait *durationpb.Duration, cond func() bool) {
	waiting, stop := context.WithTimeout(ctx, min(wait.AsDuration(), c.ttl/4))
	defer stop()
	c.await(waiting, cond)
}

// The methods below need the lock.

func (c *cluster) verdict() string {
	if c.completed {
		return core.KeyCompleted
	}
	return core.KeyDue
}

func (c *cluster) take(r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	answer := &controlpb.TakeRunResponse{Revision: c.revision, Verdict: c.verdict(), Next: string(runqueue.Campaign)}
	switch {
	case c.completed:
		answer.Next = string(runqueue.Stop)
	case c.obstacle != "" && r.NoWait && !c.needsCandidacy:
		answer.Next, answer.Obstacle = string(runqueue.Stop), c.explanation().Reason
	case c.obstacle != "", c.needsCandidacy && r.ShareSession:
	case c.busy:
		answer.Next, answer.Obstacle = string(runqueue.Watch), &controlpb.RunObstacle{Kind: runqueue.Led, Detail: "another process runs the job"}
	case r.Wait.AsDuration() > 0:
		answer.Next = string(runqueue.Take)
	case r.Open != nil:
		return answer, c.openForTake(r, answer)
	}
	return answer, nil
}

// openForTake completes an answer with a session, which campaigns or has the run.
func (c *cluster) openForTake(r *controlpb.TakeRunRequest, answer *controlpb.TakeRunResponse) error {
	command, err := wire.OpenSessionCommand(r.Open)
	if err != nil {
		return err
	}
	var opened *core.Result
	if s := c.latest(); r.ShareSession && s != nil && s.live && slices.Contains(r.Sessions, uint64(s.id)) {
		c.viewChanged()
		opened = &core.Result{Revision: c.revision, Session: uint64(s.id)}
	} else if opened, err = c.open(command.GetOpenSession()); err != nil {
		return err
	}
	answer.Session, c.taken[r.RequestId] = c.openResponse(opened), answer
	if c.latest().campaigns = c.needsCandidacy; c.needsCandidacy {
		return nil
	}
	c.fence++
	c.leader, c.begun[c.fence] = c.latest(), true
	answer.Next, answer.FenceToken, answer.Attempts = string(runqueue.Run), c.fence, uint32(len(c.begun))
	if answer.Revision = c.revision; r.ShareSession {
		answer.Grant = wire.SessionViewProto(c.view(c.leader, false)).Grants[0]
	}
	if c.loseRun {
		c.loseRun = false
		c.depose()
	}
	return nil
}

func (c *cluster) recordResults(results []*logpb.RunOutcome) {
	c.completed = c.completed || slices.ContainsFunc(results, func(o *logpb.RunOutcome) bool { return o.Succeeded && c.begun[o.Fence] })
}
