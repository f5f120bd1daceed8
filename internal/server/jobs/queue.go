package jobs

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// newLeaderEvery is how often a waiter hears of another leader. Otherwise each short run would cost every waiter a request.
const newLeaderEvery = time.Second

// visit is a request in progress in direct mode.
type visit struct {
	*take
	desk *Desk
	call *runqueue.Call
}

// takeFromQueue serves direct mode.
func (s *Server) takeFromQueue(ctx context.Context, t *take) (answer *controlpb.TakeRunResponse, err error) {
	switch ttl := time.Duration(t.Open.GetOpenSession().TtlNs); {
	case t.Begin == nil && core.IsJobLease(ttl):
		return nil, core.Invalid("ttl", "%v; want %v to %v in direct mode, where only jobs can have more", ttl, core.MinDirectTTL, core.MaxDirectTTL)
	case ttl < core.MinDirectTTL || ttl > core.MaxJobTTL:
		return nil, core.Invalid("ttl", "%v; want %v to %v for a job in direct mode", ttl, core.MinDirectTTL, core.MaxJobTTL)
	}
	desk, err := s.o.Direct.Jobs()
	if err != nil {
		return nil, err
	}
	wait := t.asked.GetWait().AsDuration()
	call, decided, err := desk.enter(&t.Request, wait == 0)
	if err != nil {
		return nil, err
	}
	defer func() {
		next := runqueue.Step(answer.GetNext())
		desk.leave(call, wait > 0 && ctx.Err() != nil || err == nil && next != runqueue.Watch && next != runqueue.Take)
	}()
	v := visit{t, desk, call}
	if wait == 0 {
		if answer, err = s.awaitOutcome(ctx, v, decided); answer != nil || err != nil {
			return answer, err
		}
	}
	return s.watch(ctx, v, wait)
}

// awaitOutcome returns nil if the call's outlook is the answer.
func (s *Server) awaitOutcome(ctx context.Context, v visit, decided <-chan struct{}) (answer *controlpb.TakeRunResponse, err error) {
	ctx, cancel := s.node.Bounded(ctx)
	defer cancel()
	select {
	case <-decided:
	case <-ctx.Done():
		return nil, s.node.Outcome(ctx, ctx.Err())
	}
	var taken runqueue.Outcome
	err = s.node.Read(func(g *registry.Registry, _ replica.Status) {
		switch v.desk.inView(func(runqueue.Moment) { taken = v.call.Outcome(g) }); {
		case taken.Token.Fence != 0 && (v.Begin == nil || taken.Attempts > 0):
			answer = s.runAnswer(g, v.take, taken.Attempts)
		case taken.Stranded != 0 && v.asked.GetShareSession():
			answer = v.strandedAnswer(g, taken.Stranded)
		case v.Begin == nil && taken.Refusal == nil && (taken.Appended || !v.NoWait): // a campaign needs no current copy
			if o, _ := v.desk.outlook(v.call, g); o.Next == runqueue.Campaign || taken.Appended {
				o.Next = runqueue.Campaign
				answer = v.answer(g, o)
			}
		}
	})
	switch t := taken.Token; {
	case answer.GetSession() != nil:
		pace := min(answer.Session.Ttl.AsDuration(), s.o.Direct.Taken(t.Session))
		answer.Session.KeepaliveInterval = durationpb.New(core.KeepaliveInterval(pace))
	case t.Fence != 0:
		_, err = s.commands.Resign(ctx, &controlpb.ResignRequest{Session: uint64(t.Session), GivenUp: []*controlpb.Claim{{Scope: t.Scope, FenceToken: t.Fence}}})
	}
	if answer != nil {
		return answer, nil
	}
	if err = cmp.Or(taken.Refusal, err); err == nil { // only an append proves that the copy was current
		err = s.node.Barrier(ctx)
	}
	return nil, err
}

// watch returns when the caller has something else to do or to wait for, or its time to wait is over. It makes no call on the store.
func (s *Server) watch(ctx context.Context, v visit, wait time.Duration) (answer *controlpb.TakeRunResponse, err error) {
	waiting, stop := context.WithTimeout(s.o.Members, min(wait, s.o.Window))
	defer stop()
	for first, began := (*runqueue.Obstacle)(nil), time.Now(); ; {
		var o runqueue.Outlook
		var changed <-chan struct{}
		err = s.node.Read(func(g *registry.Registry, _ replica.Status) {
			o, changed = v.desk.outlook(v.call, g)
			answer = v.answer(g, o)
		})
		if first = cmp.Or(first, o.Obstacle); err != nil || o.Next != runqueue.Watch || waiting.Err() != nil ||
			*o.Obstacle != *first && (o.Obstacle.Kind != first.Kind || time.Since(began) >= newLeaderEvery) {
			return answer, err
		}
		select {
		case <-changed:
		case <-waiting.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
