package shards

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// admission knows the session under which one call of [Set.Run] may open shards.
type admission struct {
	mu      sync.Mutex
	session core.SessionID
	changed chan struct{} // closed when session changes
	over    chan struct{} // closed when no further session will be admitted
}

func newAdmission() *admission {
	return &admission{changed: make(chan struct{}), over: make(chan struct{})}
}

func (a *admission) admit(session core.SessionID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.changed)
	a.session, a.changed = session, make(chan struct{})
}

func (a *admission) state() (core.SessionID, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.session, a.changed
}

// await reports whether a session is admitted before ctx ends.
func (a *admission) await(ctx context.Context, session core.SessionID) bool {
	for {
		admitted, changed := a.state()
		if admitted == session {
			return true
		}
		select {
		case <-changed:
		case <-a.over:
			admitted, _ = a.state()
			return admitted == session
		case <-ctx.Done():
			return false
		}
	}
}

// keepJoined joins the set with each session of the client, until ctx ends or the cluster refuses. The node then declares the
// shards again that the registry has lost. left is closed when no earlier run can still withdraw the count.
func (s *Set) keepJoined(ctx context.Context, a *admission, left <-chan struct{}) error {
	defer close(a.over)
	for next := left; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-next:
		}
		next = s.client.NextSession()
		if session := s.client.LatestSession(); session != 0 {
			err := retry(ctx, func(ctx context.Context) error { return s.join(ctx, a, session) }, mayPass)
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}

// join binds the set to this worker's count for as long as a session lives, and then admits that session.
func (s *Set) join(ctx context.Context, a *admission, session core.SessionID) error {
	request := &controlpb.JoinShardsRequest{Name: s.name, Count: uint32(s.count), Session: uint64(session), Unlabelled: s.unlabelled.Load()}
	for { // the node holds each call that is not ready
		answer, err := controlpb.NewLeadershipShardServiceClient(s.client).JoinShards(ctx, request)
		switch code := core.Code(client.Reason(err)); {
		case code == core.CodeSessionEnded, code == core.CodeNotFound:
			return nil // the client opens another
		case status.Code(err) == codes.Unimplemented: // a node of 1.0 records no counts, so only the declared shards can be checked
			if err := s.declare(ctx); err != nil {
				return err
			}
		case err != nil:
			return fmt.Errorf("shards: cannot join %s: %w", s.name, err)
		case !answer.GetReady():
			continue
		}
		a.admit(session)
		return nil
	}
}
