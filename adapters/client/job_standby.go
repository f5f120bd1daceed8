package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// In direct mode, a job that waits behind another leader soon stands by: it stops campaigning until the scope is vacant.
// It then needs neither a session nor a lasting connection, of which a database has few. If the scope goes to another
// caller meanwhile, the job campaigns again, and keeps its place if it is among the first in line. So no caller starves.

const (
	// A job stands by after one leadership has lasted for its patience. That doubles with each return, or a crowd that comes
	// and goes would keep the store too busy for its leaders to finish.
	standByAfter, mostPatience = 2 * time.Second, 32 * time.Second
	// keptPlaces is how many callers of one scope keep their places in line.
	keptPlaces = 4
	// vacancyPoll is how often a job that stands by looks at the registry in this process's memory.
	vacancyPoll = 100 * time.Millisecond
)

// standBy is the cause with which a campaign ends when its job is to stand by.
type standBy struct{ Waiting }

func (s standBy) Error() string { return s.String() }

// campaignInDirectMode is [jobCall.campaign] with its turn, its session and the times in which it stands by.
func (j *jobCall) campaignInDirectMode(ctx context.Context) error {
	outer, leaveTurn := j.client, func() {}
	err := j.whileDue(ctx, func(ctx context.Context) (err error) {
		leaveTurn, err = outer.takeTurn(ctx, j.Scope)
		return err
	})
	if err != nil {
		return err
	}
	defer leaveTurn()
	for patience := standByAfter; err == nil; patience = min(2*patience, mostPatience) {
		inner, leave, refused := outer.joinJobSession(outer.jobTTL(ctx, j.Scope), j.Scope)
		if refused != nil {
			return refused
		}
		j.client = inner
		err = j.whileDue(ctx, func(ctx context.Context) error { return j.campaignBriefly(ctx, inner != outer, patience) })
		j.client = outer
		behind, standsBy := errors.AsType[standBy](err)
		if leave(!standsBy); !standsBy {
			return err
		}
		err = j.whileDue(ctx, func(ctx context.Context) error { return j.awaitVacancy(ctx, behind.Waiting) })
	}
	return err
}

// campaignBriefly campaigns, and ends with [standBy] if that is of use and another process goes on leading.
func (j *jobCall) campaignBriefly(ctx context.Context, mayStandBy bool, patience time.Duration) error {
	c := j.client
	var timer sync.WaitGroup
	defer timer.Wait()
	unelected, stop := context.WithCancel(j.watching)
	defer stop()
	timer.Go(func() {
		var leader time.Time // when the leadership began that was seen last
		for seen := time.Now(); mayStandBy && j.pause(unelected, pollEvery); {
			w := c.Explain(unelected, j.Scope.ID)
			if w.Obstacle != Led && w.Detail != scopeCordoned {
				continue
			}
			if !leader.IsZero() && !w.Since.Equal(leader) {
				seen = time.Now()
			}
			if leader = w.Since; time.Since(seen) < patience {
				continue
			}
			if patience > standByAfter && j.nextInLine(unelected) {
				return
			}
			c.mu.Lock()
			if !j.leading {
				j.stopWaiting(standBy{w})
			}
			c.mu.Unlock()
		}
	})
	return j.campaign(ctx)
}

// nextInLine reports whether this process is among the first that the scope would go to.
func (j *jobCall) nextInLine(ctx context.Context) bool {
	c := j.client
	e, _ := controlpb.NewLeadershipPlacementServiceClient(c).ExplainScope(ctx, &controlpb.ExplainScopeRequest{Scope: j.Scope.ID}) // without an answer it stands by
	first := e.GetCandidates()[:min(len(e.GetCandidates()), keptPlaces)]
	return slices.ContainsFunc(first, func(x *controlpb.Candidate) bool {
		return x.GetMemberId() == c.o.MemberID && x.GetProcess() == c.o.Process
	})
}

// awaitVacancy returns nil when the leadership behind which the job waits has ended.
func (j *jobCall) awaitVacancy(ctx context.Context, w Waiting) error {
	c := j.client
	c.noteStandby(w.Scope, &w)
	defer c.noteStandby(w.Scope, nil)
	for j.pause(ctx, vacancyPoll) {
		if now := c.obstacleWithoutSession(ctx, w.Scope, false); now.Obstacle == Vacant || now.Obstacle == Led && !now.Since.Equal(w.Since) {
			return nil
		}
	}
	if ctx.Err() == nil {
		return ErrClosed
	}
	return context.Cause(ctx)
}

// noteStandby records why a job stands by; nil: it no longer does.
func (c *Client) noteStandby(scope string, w *Waiting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.jobs.standingBy, scope); w != nil {
		c.jobs.standingBy[scope] = *w
	}
	c.tellCopy()
}

// obstacleWithoutSession asks this process's copy who leads a scope.
func (c *Client) obstacleWithoutSession(ctx context.Context, scope string, linearizable bool) Waiting {
	leaders, err := controlpb.NewLeadershipRegistryServiceClient(c).ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: scope, Linearizable: linearizable})
	switch {
	case err != nil && status.Code(err) != codes.NotFound:
		return Waiting{Scope: scope, Obstacle: Unreachable, Detail: storeUnusable}
	case len(leaders.GetTokens()) == 0 && c.isCordoned(ctx, scope, linearizable):
		return Waiting{Scope: scope, Obstacle: Cordoned, Detail: scopeCordoned}
	case len(leaders.GetTokens()) == 0:
		return Waiting{Scope: scope, Obstacle: Vacant, Detail: noLeaderYet}
	}
	leader := leaders.GetTokens()[0]
	w := Waiting{Scope: scope, Obstacle: Led, Leader: leader.GetLeaderId(), Since: leader.GetIssuedAt().AsTime()}
	w.Detail = fmt.Sprintf("%s, as process %s, has led it since %s", w.Leader, leader.GetProcess(), w.Since.Local().Format(time.DateTime))
	return w
}
