package client

import (
	"cmp"
	"context"
	"time"
)

// A function whose context has ended keeps its scope until it returns, because a successor would otherwise work beside it.
// This file reports a function that takes long, and releases its scope if the user has set a limit.

const (
	// stuckAfter is how long a function may take to stop before it is reported. It is also the time to stop after a limit,
	// unless Options.Grace is set.
	stuckAfter = 30 * time.Second
	// reportStuckEvery is the pause before a report that was not possible yet is tried again.
	reportStuckEvery = time.Second
)

// running reports whether the function has yet to return. mu is held.
func (l *leaseContext) running() bool { return l.run.calls[l.token.Scope] == l }

// watchStop is called when the function's context has ended.
func (l *leaseContext) watchStop() {
	rn := l.runner
	rn.mu.Lock()
	defer rn.mu.Unlock()
	if rn.o.Grace > 0 {
		l.limitStop()
	}
	if l.running() && (l.grace == nil || rn.o.Grace > stuckAfter) {
		l.stuck = time.AfterFunc(stuckAfter, l.noteStuck)
	}
}

// exceed ends the context at a limit that the user has set. The limit also holds if the context has ended already.
func (l *leaseContext) exceed(cause error) {
	l.runner.mu.Lock()
	defer l.runner.mu.Unlock()
	if !l.withheld { // otherwise the function ends its work by force, in its own time
		l.limitStop()
	}
	l.end(cause)
}

// limitStop starts the time after which the scope is released, unless that has begun. mu is held.
func (l *leaseContext) limitStop() {
	if l.running() && l.grace == nil {
		l.grace = time.AfterFunc(cmp.Or(l.runner.o.Grace, stuckAfter), l.releaseStuck)
	}
}

// releaseStuck ends a leadership whose function has used up its time to stop.
func (l *leaseContext) releaseStuck() {
	rn, r := l.runner, l.run
	rn.mu.Lock()
	stuck := l.running()
	if stuck {
		r.noteFailure(l, nil)
		if r.lapsed() || l.endedByLapse() {
			l.markLapsed()
		}
		l.lose()
		rn.sendWithheld(l)
		r.member.Rest(l.token.Scope)
		r.poke()
	}
	rn.mu.Unlock()
	if stuck {
		rn.logger.Error("the leader's function did not return within the grace period; released its scope, and will not lead it until the function returns",
			"scope", l.token.Scope, "fence", l.token.Fence, "grace", cmp.Or(rn.o.Grace, stuckAfter), "asked because", context.Cause(l.Context))
		l.callOnStuck()
	}
}

// noteStuck tells the registry and the program of a function that does not return.
func (l *leaseContext) noteStuck() {
	rn := l.runner
	l.reportStuck()
	rn.mu.Lock()
	stuck, held := l.running(), l.held
	rn.mu.Unlock()
	if !stuck || rn.o.Grace > 0 {
		return
	}
	about := []any{"scope", l.token.Scope, "fence", l.token.Fence, "after", stuckAfter, "asked because", context.Cause(l.Context)}
	if held {
		rn.logger.Error("the leader's function has not stopped, so its successor waits; end this process, or evict it",
			append(about, "command", "omnirelay mesh leaders evict --scope "+l.token.Scope)...)
	} else {
		rn.logger.Error("the leader's function has not stopped, although it has lost its scope; end this process", about...)
	}
	l.callOnStuck()
}

func (l *leaseContext) callOnStuck() {
	if l.toldStuck.CompareAndSwap(false, true) {
		l.runner.o.OnStuck(l.token)
	}
}

// reportStuck makes the wait for the function a trouble, even if its stop began in this process.
func (l *leaseContext) reportStuck() {
	l.runner.mu.Lock()
	defer l.runner.mu.Unlock()
	w := l.run.wishFor(l.token, func(*wish) bool { return true })
	if !l.running() || !l.held || w == nil {
		return
	}
	if !l.holder.member.ReportStuck(l.token.Scope, w.sel) {
		l.stuck = time.AfterFunc(reportStuckEvery, l.reportStuck)
	}
	l.holder.poke()
}
