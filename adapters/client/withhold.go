package client

import (
	"context"

	"github.com/omnirelay/leadership/core"
)

// Withhold delays the resignation of the leadership that [Client.Run] made ctx for until the
// function has returned, or until an [Options.Grace] that is set has passed. Without it, the client resigns as
// soon as an operator evicts the leader or the deadline of a handover expires. Use it only for work
// that the function can stop at once, such as a child process: the client's other resignations
// wait too, and its lease is not renewed while an eviction is unanswered.
//
// The returned channel is closed when the leadership is lost, even if ctx ended earlier for a
// handover. The function must then stop all work and return. For a context that does not come
// from Run, the channel is already closed.
func Withhold(ctx context.Context) <-chan struct{} {
	l, ok := ctx.Value(leaseKey{}).(*leaseContext)
	if !ok {
		lost := make(chan struct{})
		close(lost)
		return lost
	}
	l.informed.Store(true)
	l.runner.mu.Lock()
	defer l.runner.mu.Unlock()
	l.withheld = l.withheld || l.held
	return l.lost
}

// withholds reports whether Withhold delays a message, and keeps the message if so. mu is held.
func (rn *runner) withholds(m core.MemberMessage) bool {
	for _, given := range m.Command.GetResign().GetGivenUp() {
		for _, r := range rn.runs {
			if l := r.calls[given.GetScope()]; l != nil && l.withheld && l.token.Fence == given.GetFence() {
				l.unsent = &core.MemberMessage{Command: m.Command}
				return true
			}
		}
	}
	return false
}

// sendWithheld ends the effect of Withhold. mu is held.
func (rn *runner) sendWithheld(l *leaseContext) {
	m := l.unsent
	l.withheld, l.unsent = false, nil
	if m != nil {
		l.holder.transmit(rn.clock.Now(), *m)
	}
}
