package client

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// A caller that gives up says why. A registry that hangs must not delay that, and a slow one must not look unreachable. So the client
// asks shortly before the limit, and again after it.

const (
	askBefore = time.Second
	askAfter  = 150 * time.Millisecond
	checkTry  = 5 * time.Millisecond
)

// earlyAnswer is the result of the question before the limit.
type earlyAnswer struct {
	why  Waiting
	took time.Duration
}

// WaitAtMost limits the wait of a [Client.Run], [Client.Lock] or [Client.RunJob] for the scope with the given id. Unlike a deadline
// of that call's context, it does not limit the work, and does not cut off a request that may have won.
//
// Call it in another goroutine, with a ctx that you end when the function is called. It returns when limit has passed since began.
// A first try, or a request that may have won the scope, gets up to 5 s more while the registry keeps answering. If ctx is still
// live then, WaitAtMost returns what is in the way and true, and you must cancel the call.
func (c *Client) WaitAtMost(ctx context.Context, scope string, began time.Time, limit time.Duration) (why Waiting, timedOut bool) {
	return c.waits.limit(ctx, scope, began, limit)
}

func (ws *waits) limit(ctx context.Context, scope string, began time.Time, limit time.Duration) (why Waiting, timedOut bool) {
	early, deadline := make(chan earlyAnswer, 1), began.Add(limit)
	left := time.Until(deadline)
	defer time.AfterFunc(max(left-askBefore, left/2, checkTry), func() {
		asked := time.Now()
		early <- earlyAnswer{ws.explain(ctx, scope), time.Since(asked)}
	}).Stop()
	if backoff.Sleep(ctx, max(left, checkTry)) {
		why = ws.finishTry(ctx, scope, deadline, limit, early)
	}
	return why, ctx.Err() == nil
}

// AwaitSilence returns when the nodes or the store have not answered for 0.4 s, when limit has passed, or when ctx ends. A program that
// is about to exit can use it to wait for [Client.Close] only while that may succeed.
func (c *Client) AwaitSilence(ctx context.Context, limit time.Duration) {
	c.caller.registryContact().Await(ctx, time.Now().Add(limit))
}

// finishTry returns what is in the way, once no request can win the scope any more, or the overtime has ended.
func (ws *waits) finishTry(ctx context.Context, scope string, deadline time.Time, limit time.Duration, early <-chan earlyAnswer) Waiting {
	var known earlyAnswer
	if len(early) > 0 {
		known = <-early
	}
	unasked := min(askBefore-limit, overtime.Silence) // a short timeout has left less time for the early question
	patience := max(askAfter, min(known.took*3/2, overtime.Silence), time.Until(deadline)+unasked)
	if known.why.Obstacle == Unreachable && !ws.endWait(scope) { // it has connected since, at an unknown distance
		patience = max(patience, overtime.Silence)
	}
	least, cancel := backoff.WithWakingTimeout(ctx, patience)
	defer cancel()
	contact := ws.contact()
	extra, cancel := contact.Extend(ctx, least, deadline.Add(overtime.Limit))
	defer cancel()
	mayWin := func() bool { return ws.endWait(scope) && extra.Err() == nil }
	for ; ; backoff.Sleep(extra, checkTry) {
		if mayWin() && contact.Remaining() > 0 {
			continue
		}
		why := ws.explain(extra, scope)
		if len(early) > 0 {
			known = <-early
		}
		if extra.Err() != nil {
			if time.Since(deadline) >= overtime.Limit && ws.hasWon(scope) {
				contact.Await(ctx, deadline.Add(2*overtime.Limit))
			}
			return cmp.Or(known.why, why)
		} else if !mayWin() || why.Obstacle == Unreachable && contact.Remaining() == 0 {
			return why
		}
	}
}

func (ws *waits) hasWon(scope string) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.jobs.hasWon(scope)
}

// endWait keeps a job that watches a scope from taking it. It reports whether the client has won the scope, or may yet win it with its
// first try or a request that is under way. The call runs in another goroutine, which may not have got as far as its first try.
func (ws *waits) endWait(scope string) (mayWin bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if mayWin, decided := ws.jobs.endWait(scope); decided {
		return mayWin
	}
	now := ws.clock.Now()
	if _, holds := ws.own.member.Holds(scope, now); holds {
		return true
	}
	if !slices.ContainsFunc(ws.selectors(), func(sel *logpb.Selector) bool { return sel.GetId() == scope }) {
		return !ws.jobs.isEarly(scope)
	}
	return !isLimit(ws.link().trouble) && (ws.own.member.Until(now) <= now || ws.own.member.Unanswered(scope))
}
