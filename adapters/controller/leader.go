package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// prepareToLead returns nil when a replica that has won the leader's scope may begin its work.
func (m *replica) prepareToLead(led context.Context) error {
	if m.options.Shards == 0 {
		if err := m.refuseShards(led); err != nil {
			return err
		}
	}
	return m.informers.catchUp(led)
}

// lead holds the leader's scope until the manager has stopped. A process leads only once, because its runnables cannot restart, and
// its reconcilers may remember what a successor changes. A handover is therefore a shutdown, for as long as the lease holds.
func (m *replica) lead(led context.Context, begun func()) {
	t := newTerm(led)
	defer t.cut(client.ErrReturned)
	m.leader.begin(0, t)
	begun()
	lost := func(cause error) error { return fmt.Errorf("leader election lost: %s: %w", m.scope, cause) }
	select {
	case <-m.life.Done():
	case <-led.Done():
	}
	for ; !m.quiet.Load() || !t.idle(); time.Sleep(pollEvery) {
		if err := t.mustStop(); err != nil {
			t.cut(err)
			if m.abort(lost(err)); client.Leading(led) != nil {
				return
			}
		} else if led.Err() != nil {
			m.stop(lost(context.Cause(led)))
		}
	}
}
