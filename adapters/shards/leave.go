package shards

import (
	"context"
	"crypto/rand"
	"sync"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// leave withdraws the count of a session, so that a client which stays open does not bind the set. All attempts have one request
// id, so none can take effect after the answer.
func (s *Set) leave(session core.SessionID) {
	request := &controlpb.WithdrawRequest{RequestId: rand.Text(), Session: uint64(session), Selector: shardset.JoinSelector(s.name, s.count)}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-s.client.Closing(): // the end of the session withdraws the count
			cancel()
		case <-ctx.Done():
		}
	}()
	_ = retry(ctx, func(ctx context.Context) error {
		_, err := controlpb.NewLeadershipMemberServiceClient(s.client).Withdraw(ctx, request)
		return err
	}, unserved)
}

var memberships = membershipTable{all: map[membershipKey]*membership{}}

// membershipTable counts the calls of [Set.Run] that rely on one record in the registry. A call can begin while an earlier one is
// still stopping.
type membershipTable struct {
	mu  sync.Mutex
	all map[membershipKey]*membership
}

type membershipKey struct {
	client *client.Client
	name   string
	count  int
}

type membership struct {
	runs int
	left chan struct{} // closed when no withdrawal is pending
}

// enter counts a run, which may join when left is closed.
func (t *membershipTable) enter(s *Set) (left <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := membershipKey{s.client, s.name, s.count}
	m := t.all[key]
	if m == nil {
		m = &membership{left: make(chan struct{})}
		close(m.left)
		t.all[key] = m
	}
	m.runs++
	return m.left
}

// exit ends a run whose work has stopped. After the last run, it withdraws the count in the background.
func (t *membershipTable) exit(s *Set) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := membershipKey{s.client, s.name, s.count}
	m := t.all[key]
	if m.runs--; m.runs > 0 {
		return
	}
	earlier, left := m.left, make(chan struct{})
	m.left = left
	go func() {
		<-earlier
		if session := s.client.LatestSession(); session != 0 {
			s.leave(session)
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if close(left); m.runs == 0 && m.left == left {
			delete(t.all, key)
		}
	}()
}

// awaitOthers waits until the client has withdrawn the other counts with which it has run the set, or ctx ends.
func (t *membershipTable) awaitOthers(ctx context.Context, s *Set) {
	var pending []chan struct{}
	t.mu.Lock()
	for key, m := range t.all {
		if key.client == s.client && key.name == s.name && key.count != s.count {
			pending = append(pending, m.left)
		}
	}
	t.mu.Unlock()
	for _, left := range pending {
		select {
		case <-left:
		case <-ctx.Done():
		}
	}
}
