package virtualcluster_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Retiring a scope makes the registry forget that Bob's function still runs. When the scope is
// declared again and transferred to Bob, no result of Prepare may start a second call.
func TestAHandoverToAStuckMemberStartsNoSecondCall(t *testing.T) {
	for name, result := range map[string]error{"Prepare succeeds": nil, "Prepare fails": errors.New("cannot load")} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s scenario) {
				var calls atomic.Int64
				unstick := make(chan struct{})
				defer close(unstick)
				options := client.Options{MemberID: "bob", Prepare: func(context.Context, client.Token) error { return result }}
				s.join(options, func(context.Context, client.Token) error {
					calls.Add(1)
					<-unstick
					return nil
				}, billingScope)
				s.must(s.Registry().RetireScopes(t.Context(), &controlpb.RetireScopesRequest{RequestId: rand.Text(), Scopes: []string{"billing"}, Within: durationpb.New(0)}))
				time.Sleep(time.Second)
				alice := s.join(client.Options{MemberID: "alice"}, s.stopsIn(0), billingScope)
				before := s.AwaitLeader("billing", alice)
				s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"})
				time.Sleep(time.Second)
				if now, _ := alice.Holds("billing"); now.Fence != before.Fence {
					t.Error("alice was asked to stop for a successor that cannot lead")
				}
				if err := alice.Close(); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute)
				if n := calls.Load(); n != 1 {
					t.Errorf("bob's function was called %d times, although the first call has not returned", n)
				}
			})
		})
	}
}

// t.Fatal, for example, ends a function with runtime.Goexit.
func TestGoexitReleasesTheScope(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		exit, contexts := make(chan struct{}), make(chan context.Context, 2)
		alice := s.join(client.Options{MemberID: "alice"}, func(ctx context.Context, _ client.Token) error {
			contexts <- ctx
			select {
			case <-exit:
				runtime.Goexit()
			case <-ctx.Done():
			}
			return nil
		}, billingScope)
		bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope)
		exit <- struct{}{}
		if !happensWithin(100*time.Millisecond, func() bool { return leaderOf("billing", bob) != "" }) {
			t.Fatal("bob does not take over")
		}
		if (<-contexts).Err() == nil {
			t.Error("the context of alice's function has not ended")
		}
		s.Transfer("billing", alice)
	})
}

// Prepare fails because the leader that it loads from has died.
func TestAFailedPrepareDoesNotDelayAFailover(t *testing.T) {
	for name, fail := range map[string]func() error{
		"with an error": func() error { return errors.New("the leader does not answer") },
		"by Goexit":     func() error { runtime.Goexit(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s scenario) {
				s.join(client.Options{MemberID: "alice"}, s.stopsIn(0), billingScope)
				bob := s.join(client.Options{MemberID: "bob", Prepare: func(context.Context, client.Token) error {
					time.Sleep(300 * time.Millisecond)
					return fail()
				}}, s.stopsIn(0), billingScope)
				s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"})
				s.Pause("alice")
				time.Sleep(500 * time.Millisecond)
				if listed, err := s.Registry().ListScopes(t.Context(), &controlpb.ListScopesRequest{}); err != nil || listed.GetScopes()[0].GetHandOver() != nil {
					t.Errorf("the handover is still pending: %v, %v", listed, err)
				}
				if !happensWithin(core.DefaultTTL, func() bool { return leaderOf("billing", bob) != "" }) {
					t.Error("bob does not lead although alice's lease has expired")
				}
			})
		})
	}
}

// The first call of Prepare is for a leader that has gone since, so its result says nothing about the second.
func TestALateResultOfPrepareDoesNotAnswerANewerRequest(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		s.join(client.Options{MemberID: "alice"}, s.stopsIn(0), billingScope)
		carol := s.join(client.Options{MemberID: "carol"}, s.stopsIn(0), billingScope)
		loaded := map[string]chan struct{}{"alice": make(chan struct{}), "carol": make(chan struct{})}
		bob := s.join(client.Options{MemberID: "bob", Prepare: func(ctx context.Context, leader client.Token) error {
			select {
			case <-loaded[leader.LeaderID]:
			case <-ctx.Done():
			}
			return ctx.Err()
		}}, s.stopsIn(0), billingScope)
		s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"})
		time.Sleep(time.Second)
		s.Transfer("billing", carol)
		s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"})
		time.Sleep(time.Second)
		close(loaded["alice"])
		if happensWithin(time.Second, func() bool { return leaderOf("billing", bob) != "" }) {
			t.Error("bob took over before he had prepared to follow carol")
		}
		close(loaded["carol"])
		s.AwaitLeader("billing", bob)
	})
}

// A program cancels a Run and starts the next one without waiting for the first to return.
func TestARunMayFollowACancelledRunAtOnce(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		alice := s.Member(client.Options{MemberID: "alice"})
		for i := range 20 {
			scopes := []client.Scope{{ID: fmt.Sprint("job/", i)}}
			first, cancel := context.WithCancel(t.Context())
			go func() { _ = alice.Run(first, scopes, s.stopsIn(time.Second)) }()
			s.AwaitLeader(scopes[0].ID, alice)
			second, done := context.WithCancel(t.Context())
			cancel()
			if err := alice.Run(second, scopes, func(context.Context, client.Token) error { done(); return nil }); err != nil {
				t.Error(err)
			}
			done()
		}
	})
}

// Alice learns of a transfer after her context has ended with ErrLeaseLapsed, while her function still runs.
func TestOnlyAnEvictionCutsTheMarginShort(t *testing.T) {
	for name, c := range map[string]struct {
		within   *durationpb.Duration
		withhold bool
		leader   string
	}{
		"handover":          {leader: "alice"},
		"eviction":          {within: durationpb.New(0), leader: "bob"},
		"withheld eviction": {within: durationpb.New(0), withhold: true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s scenario) {
				const margin = 4 * time.Second
				ended := make(chan context.Context, 1)
				alice := s.join(client.Options{MemberID: "alice", TTL: 10 * time.Second, Margin: margin}, func(ctx context.Context, _ client.Token) error {
					if c.withhold {
						client.Withhold(ctx)
					}
					<-ctx.Done()
					if errors.Is(context.Cause(ctx), client.ErrLeaseLapsed) {
						ended <- ctx
						time.Sleep(margin)
					}
					return nil
				}, billingScope)
				s.AwaitLeader("billing", alice)
				bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope)
				s.Cut("alice")
				ctx := <-ended
				s.ask(&controlpb.TransferRequest{Scope: "billing", Within: c.within})
				s.Heal("alice")
				time.Sleep(margin * 9 / 10)
				if err := client.Leading(ctx); (err == nil) != (c.leader == "alice") {
					t.Errorf("Leading returns %v for alice, want the leader to be %q", err, c.leader)
				}
				if _, holds := bob.Holds("billing"); holds != (c.leader == "bob") {
					t.Errorf("Holds returns %t for bob, want the leader to be %q", holds, c.leader)
				}
				s.AwaitLeader("billing", bob)
			})
		})
	}
}
