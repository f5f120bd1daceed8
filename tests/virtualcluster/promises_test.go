package virtualcluster_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// These tests check what the manual promises about operator commands and limits, as a user of the SDK sees it.

var jobs = client.Scope{Kind: "job"}

func (s scenario) drain(member string, within time.Duration) {
	s.t.Helper()
	s.must(s.Registry().Cordon(s.t.Context(), &controlpb.CordonRequest{RequestId: rand.Text(), MemberId: member, Drain: true, Within: durationpb.New(within)}))
}

// Bob's session is still alive when Alice stops, but the registry has marked it unresponsive.
func TestAHandoverSkipsAnUnresponsiveSuccessor(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		const ttl, stopping = 30 * time.Second, 14 * time.Second
		s.join(client.Options{MemberID: "alice", TTL: ttl}, s.stopsIn(stopping), billingScope)
		s.join(client.Options{MemberID: "bob", TTL: ttl}, s.stopsIn(0), billingScope)
		carol := s.join(client.Options{MemberID: "carol", TTL: ttl}, s.stopsIn(0), billingScope)
		s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"})
		s.Pause("bob")
		if !happensWithin(stopping+time.Second, func() bool { return leaderOf("billing", carol) != "" }) {
			t.Error("carol does not lead a second after alice has stopped")
		}
	})
}

func TestRebalancingLeavesATransferredScopeAlone(t *testing.T) {
	stays := func(s scenario, scope string, to *client.Client) {
		moved := s.Transfer(scope, to)
		time.Sleep(30 * time.Second)
		if now, _ := to.Holds(scope); now.Fence != moved.Fence {
			s.t.Errorf("%s has left %s again", scope, to.MemberID())
		}
	}
	t.Run("against priority", func(t *testing.T) {
		play(t, func(_ *testing.T, s scenario) {
			s.join(client.Options{MemberID: "alice"}, s.stopsIn(0), client.Scope{ID: "billing", Priority: 1})
			stays(s, "billing", s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope))
		})
	})
	t.Run("against load", func(t *testing.T) {
		play(t, func(_ *testing.T, s scenario) {
			alice := s.join(client.Options{MemberID: "alice"}, s.stopsIn(0), jobs)
			bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), jobs)
			s.declareJobs(7)
			time.Sleep(time.Second)
			held := alice.Held()
			s.Transfer(held[1].Scope, bob)
			stays(s, held[0].Scope, bob)
		})
	})
}

// Each eviction begins before the previous one is answered, and together they last longer than a lease.
func TestASeriesOfEvictionsLeavesOtherScopesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 20 * time.Millisecond
		s := newScenario(t, testcluster.Options{Latency: latency})
		ids := s.declareJobs(150)
		alice := s.join(client.Options{MemberID: "alice"}, s.stopsIn(0), jobs, billingScope)
		before := s.AwaitLeader("billing", alice)
		var requests sync.WaitGroup
		for _, id := range ids {
			requests.Go(func() {
				r := &controlpb.TransferRequest{RequestId: rand.Text(), Scope: id, Within: durationpb.New(0)}
				if _, err := s.Registry().Transfer(t.Context(), r); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(latency)
		}
		requests.Wait()
		if now, _ := alice.Holds("billing"); now.Fence != before.Fence {
			t.Error("alice has lost billing, which nobody asked for")
		}
	})
}

func TestRepeatingACommandDoesNotMoveItsDeadline(t *testing.T) {
	const within = 5 * time.Second
	for name, command := range map[string]func(s scenario){
		"transfer": func(s scenario) {
			s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob", Within: durationpb.New(within)})
		},
		"drain": func(s scenario) { s.drain("alice", within) },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s scenario) {
				s.join(client.Options{MemberID: "alice"}, s.stopsIn(time.Hour), billingScope)
				bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope)
				command(s)
				time.Sleep(within - time.Second)
				command(s)
				if !happensWithin(2*time.Second, func() bool { return leaderOf("billing", bob) != "" }) {
					t.Error("bob does not lead a second after the first deadline")
				}
			})
		})
	}
}

func TestEvictingKeepsTheSuccessorOfAPendingTransfer(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		s.join(client.Options{MemberID: "alice"}, s.stopsIn(time.Hour), billingScope)
		bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope)
		carol := s.join(client.Options{MemberID: "carol"}, s.stopsIn(0), billingScope)
		s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "carol"})
		time.Sleep(time.Second)
		s.ask(&controlpb.TransferRequest{Scope: "billing", Within: durationpb.New(0)})
		time.Sleep(time.Second)
		if now := leaderOf("billing", bob, carol); now != "carol" {
			t.Errorf("%q leads, want carol", now)
		}
	})
}

// Alice's function is already stopping when the transfer is cancelled, so she is elected again.
func TestCancellingATransferKeepsTheLeader(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		alice := s.join(client.Options{MemberID: "alice"}, s.stopsIn(5*time.Second), billingScope)
		bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), billingScope)
		s.ask(&controlpb.TransferRequest{Scope: "billing", ToMember: "bob"})
		time.Sleep(time.Second)
		s.must(s.Registry().CancelTransfer(t.Context(), &controlpb.CancelTransferRequest{RequestId: rand.Text(), Scope: "billing"}))
		if happensWithin(20*time.Second, func() bool { return leaderOf("billing", bob) != "" }) || leaderOf("billing", alice) == "" {
			t.Error("billing has not stayed with alice")
		}
	})
}

// There are more scopes than one resignation can name.
func TestTheDeadlineOfADrainCoversAllItsScopes(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		const within = 10 * time.Second
		ids := s.declareJobs(1024)
		s.join(client.Options{MemberID: "alice"}, s.stopsIn(time.Hour), client.Scope{Kind: "job", Priority: 1})
		bob := s.join(client.Options{MemberID: "bob"}, s.stopsIn(0), jobs)
		s.drain("alice", within)
		time.Sleep(within + time.Second)
		if n := len(bob.Held()); n != len(ids) {
			t.Errorf("a second after the deadline, bob leads %d of %d scopes", n, len(ids))
		}
	})
}

// The registry has no room for the scope of the second Run. Both Runs start before the session opens.
func TestAScopeThatDoesNotFitEndsOnlyItsRun(t *testing.T) {
	if testing.Short() {
		t.Skip("filling the registry takes several seconds")
	}
	play(t, func(t *testing.T, s scenario) {
		id := s.declareJobs(1)[0]
		labels := map[string]string{}
		for i := range 16 {
			labels[fmt.Sprint("label-", i)] = strings.Repeat("x", 255)
		}
		for declared, batch := 0, 64; batch > 0; declared += batch {
			r := &controlpb.DeclareScopesRequest{RequestId: rand.Text()}
			for i := range batch {
				r.Scopes = append(r.Scopes, &controlpb.ScopeSpec{Id: fmt.Sprint("filler/", declared+i), Labels: labels})
			}
			if _, err := s.Registry().DeclareScopes(t.Context(), r); err != nil {
				batch /= 2
			}
		}
		alice := s.Member(client.Options{MemberID: "alice"})
		go func() { _ = alice.Run(t.Context(), []client.Scope{{ID: id}}, s.stopsIn(0)) }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := alice.Run(ctx, []client.Scope{{ID: "larger/than-any-filler", Labels: labels}}, s.stopsIn(0)); err == nil {
			t.Error("the Run whose scope does not fit returned no error")
		}
		s.AwaitLeader(id, alice)
	})
}

func TestConcurrentOpeningsKeepToTheSessionLimit(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		const limit = core.DefaultSessionsPerMember
		s.limitSessions(limit)
		service := controlpb.NewLeadershipMemberServiceClient(s.Member(client.Options{MemberID: "alice"}))
		var requests sync.WaitGroup
		var opened atomic.Int64
		for range 100 {
			requests.Go(func() {
				r := &controlpb.OpenSessionRequest{RequestId: rand.Text(), MemberId: "alice", Ttl: durationpb.New(time.Hour)}
				if _, err := service.OpenSession(t.Context(), r); err == nil {
					opened.Add(1)
				}
			})
		}
		requests.Wait()
		if n := opened.Load(); n != limit {
			t.Errorf("%d sessions were opened, want %d", n, limit)
		}
	})
}
