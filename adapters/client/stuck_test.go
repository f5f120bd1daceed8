package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// stuck has alice lead scope a with a function that returns only when told, while bob waits.
func stuck(t *testing.T, change ...func(*Options)) (r *registry, alice *Client, first call, release chan struct{}, begun, calls chan call) {
	t.Helper()
	r = newRegistry(t, "a")
	n := r.serve()
	alice = newClient(t, "alice", []*node{n}, change...)
	calls, release = make(chan call, 16), make(chan struct{})
	go func() {
		_ = alice.Run(t.Context(), []Scope{{ID: "a"}}, func(ctx context.Context, token Token) error {
			calls <- call{ctx, token}
			<-release
			return nil
		})
	}()
	first = next(t, "a leader", calls)
	bob := newClient(t, "bob", []*node{n})
	begun = stand(t, bob, "a").begun
	poll.Within(t, within, "bob standing", func() bool { return bob.sessionID() != 0 })
	return r, alice, first, release, begun, calls
}

func TestAFunctionThatDoesNotReturnLosesItsScope(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		told := make(chan Token, 1)
		r, _, first, release, begun, calls := stuck(t, func(o *Options) {
			o.Grace, o.OnStuck = 50*time.Millisecond, func(t Token) { told <- t }
		})
		r.transfer("a", "")
		if second := next(t, "a leader after the grace", begun); second.token.LeaderID != "bob" {
			t.Errorf("%s follows", second.token.LeaderID)
		}
		if stuck := next(t, "word of it", told); stuck.Fence != first.token.Fence {
			t.Errorf("told of fence %d, want %d", stuck.Fence, first.token.Fence)
		}
		if err := Leading(first.ctx); !errors.Is(err, ErrNotLeading) {
			t.Errorf("the function that runs is told: %v", err)
		}
		// Nobody else stands now, and alice is still not elected.
		r.apply(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "bob", Cordoned: true}}})
		r.evict("a")
		poll.Within(t, within, "a vacancy", func() bool { _, led := r.leader("a"); return !led })
		close(release)
		next(t, "alice again", calls)
	})
}

func TestALeaderWithoutProgressGivesWay(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		_, _, first, release, begun, _ := stuck(t)
		for range 3 {
			if err := Progress(first.ctx, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		if first.ctx.Err() != nil {
			t.Fatalf("it ended with progress: %v", context.Cause(first.ctx))
		}
		if err := Progress(first.ctx, time.Millisecond); err != nil {
			t.Fatal(err)
		}
		<-first.ctx.Done()
		if why := context.Cause(first.ctx); !errors.Is(why, ErrNoProgress) {
			t.Errorf("it ended because of %v", why)
		}
		close(release)
		next(t, "another leader", begun)
	})
}

// A leader that has no time left leads no more, whatever its function does.
func TestALeaderIsToldToLetGoAtOnce(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r, alice, first, release, begun, _ := stuck(t)
		defer close(release)
		r.evict("a")
		next(t, "another leader", begun)
		if _, holds := alice.Holds("a"); holds || !errors.Is(context.Cause(first.ctx), ErrTaken) {
			t.Errorf("the former one holds it: %t; its context ended because of %v", holds, context.Cause(first.ctx))
		}
	})
}

// A successor prepares while the leader leads on. If it cannot, the leader stays.
func TestASuccessorPreparesBeforeTheLeaderIsAsked(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		alice := newClient(t, "alice", []*node{n})
		first := stand(t, alice, "a")
		leads := next(t, "a leader", first.begun)
		outcome, prepares := make(chan error), make(chan Token, 1)
		bob := newClient(t, "bob", []*node{n}, func(o *Options) {
			o.Prepare = func(_ context.Context, t Token) error {
				prepares <- t
				return <-outcome
			}
		})
		second := stand(t, bob, "a")
		poll.Within(t, within, "bob standing", func() bool { return bob.sessionID() != 0 })

		r.transfer("a", "bob")
		if of := next(t, "a word to prepare", prepares); of.LeaderID != "alice" {
			t.Errorf("told to follow %s", of.LeaderID)
		}
		if leads.ctx.Err() != nil {
			t.Error("the leader was asked before its successor was ready")
		}
		outcome <- nil
		next(t, "the successor", second.begun)

		r.transfer("a", "alice") // who prepares nothing
		leads = next(t, "alice again", first.begun)
		r.transfer("a", "bob")
		next(t, "a word to prepare", prepares)
		outcome <- errors.New("no luck")
		poll.Within(t, within, "the request withdrawn", func() bool { return !r.asked("a") })
		if leads.ctx.Err() != nil {
			t.Error("the leader was asked although nobody can follow")
		}
	})
}

// A successor that leads already, since the leader died, keeps the scope when its preparation fails.
func TestAFailedPreparationCostsNoLeadership(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		n := r.serve()
		leads := next(t, "a leader", stand(t, newClient(t, "alice", []*node{n}), "a").begun)
		outcome, prepares, prepared := make(chan error), make(chan Token, 1), make(chan struct{})
		bob := newClient(t, "bob", []*node{n}, func(o *Options) {
			o.Prepare = func(_ context.Context, t Token) error {
				defer close(prepared)
				prepares <- t
				return <-outcome
			}
		})
		begun := stand(t, bob, "a").begun
		poll.Within(t, within, "bob standing", func() bool { return bob.sessionID() != 0 })
		r.transfer("a", "bob")
		next(t, "a word to prepare", prepares)
		r.expire(leads.token.Session)
		second := next(t, "the successor", begun)
		outcome <- errors.New("too late")
		<-prepared
		poll.Within(t, within, "the outcome taken", func() bool { bob.mu.Lock(); defer bob.mu.Unlock(); return !bob.session.own.member.Prepares("a") })
		if led, ok := r.leader("a"); !ok || led.Fence != second.token.Fence || second.ctx.Err() != nil {
			t.Errorf("it leads no more: %v", context.Cause(second.ctx))
		}
	})
}
