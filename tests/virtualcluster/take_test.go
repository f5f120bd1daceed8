package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

type work = func(context.Context, client.Token) error

func noWork(context.Context, client.Token) error { return nil }

// forLocksAndJobs runs a test with each kind of call. Each job has a new key. As by default, the cluster
// begins a formation whenever it has no candidate.
func forLocksAndJobs(t *testing.T, test func(*testing.T, scenario, func(*client.Client, client.Scope, work) error)) {
	for name, lock := range map[string]bool{"lock": true, "job": false} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var keys atomic.Int64
				test(t, newScenario(t, testcluster.Options{FormationMembers: 3}), func(c *client.Client, s client.Scope, f work) error {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
					defer cancel()
					if lock {
						return c.Lock(ctx, s, f)
					}
					_, err := c.RunJob(ctx, client.Job{Scope: s, Key: fmt.Sprint(keys.Add(1))}, f)
					return err
				})
			})
		})
	}
}

func TestNoWaitReturnsOnADrainedMember(t *testing.T) {
	forLocksAndJobs(t, func(t *testing.T, cluster scenario, call func(*client.Client, client.Scope, work) error) {
		o, try := client.Options{MemberID: "web"}, client.Scope{ID: "accounts/42", NoWait: true}
		warm := cluster.Member(o)
		if err := call(warm, try, noWork); err != nil {
			t.Fatal(err)
		}
		must(cluster.Registry().Cordon(t.Context(), &controlpb.CordonRequest{MemberId: "web", Drain: true}))
		for name, c := range map[string]*client.Client{"a session": warm, "no session": cluster.Member(o)} {
			began := time.Now()
			if err := call(c, try, noWork); !errors.Is(err, client.ErrBusy) || !strings.Contains(err.Error(), "web is cordoned") || time.Since(began) > time.Second {
				t.Errorf("with %s, got %v after %v", name, err, time.Since(began))
			}
		}
	})
}

func TestAFreeScopeCostsATakeAndAFinish(t *testing.T) {
	forLocksAndJobs(t, func(t *testing.T, cluster scenario, call func(*client.Client, client.Scope, work) error) {
		tap, scope := newCallTap(), client.Scope{ID: "account"}
		c := tap.member(cluster, client.Options{MemberID: "web"})
		commands := func() (n int) {
			<-time.After(time.Second)
			cluster.Nodes[0].Host().View(func(g *registry.Registry, _ replica.Status) { n = len(g.State().Replies) })
			return n
		}
		err := call(c, scope, noWork)
		before := commands()
		tap.reset(nil)
		for range 10 {
			err = errors.Join(err, call(c, scope, noWork))
		}
		calls, _ := tap.reset(nil)
		if n := commands() - before; err != nil || n != 20 || !maps.Equal(calls, map[string]int{"TakeRun": 10}) {
			t.Errorf("10 calls took %d commands and the requests %v: %v", n, calls, err)
		}
	})
}

func TestATakeCannotUseTheSessionOfAnotherMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := newScenario(t, testcluster.Options{})
		take := func(member, scope string, r *controlpb.TakeRunRequest) *controlpb.TakeRunResponse {
			r.RequestId, r.CallId, r.Scope, r.ShareSession, r.Lock = scope, scope, scope, true, true
			return must(controlpb.NewLeadershipRunServiceClient(cluster.Member(client.Options{MemberID: member})).TakeRun(t.Context(), r))
		}
		if err := cluster.Member(client.Options{MemberID: "a"}).Lock(t.Context(), client.Scope{ID: "formed"}, noWork); err != nil {
			t.Fatal(err)
		}
		opening := &controlpb.TakeRunRequest{Open: &controlpb.OpenSessionRequest{Ttl: durationpb.New(time.Minute)}}
		first, retry := take("a", "x", opening), take("a", "x", opening)
		if first.Next != "run" || uint64(retry.GetGrant().GetToken().GetFenceToken()) != first.FenceToken {
			t.Fatalf("got %v, and then %v", first, retry)
		}
		offer := &controlpb.TakeRunRequest{Sessions: []uint64{first.Session.Session}}
		if other, own := take("b", "y", offer), take("a", "y", offer); other.Next != "campaign" || own.Next != "run" {
			t.Errorf("another member got %v, and its own %v", other, own)
		}
	})
}

func TestATransferMovesALockThatWasTakenAndAPriorityDoesNot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster, low := newScenario(t, testcluster.Options{}), client.Scope{ID: "account", Priority: -1}
		a, b := cluster.Member(client.Options{MemberID: "a"}), cluster.Member(client.Options{MemberID: "b"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		second := make(chan error, 1)
		err := errors.Join(a.Lock(ctx, low, noWork), a.Lock(ctx, low, func(held context.Context, _ client.Token) error {
			go func() { second <- b.Lock(ctx, client.Scope{ID: low.ID}, noWork) }()
			<-time.After(time.Second)
			must(cluster.Registry().Rebalance(ctx, &controlpb.RebalanceRequest{}))
			if <-time.After(10 * time.Second); held.Err() != nil {
				t.Errorf("the holder was told to stop: %v", context.Cause(held))
			}
			must(cluster.Registry().Transfer(ctx, &controlpb.TransferRequest{Scope: low.ID}))
			<-held.Done()
			return context.Cause(held)
		}))
		if other := <-second; !errors.Is(err, client.ErrHandOver) || other != nil {
			t.Errorf("the holder got %v, and the waiter %v", err, other)
		}
	})
}

func TestAJobThatIsCancelledAtAnyStageCountsOnlyItsCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := newScenario(t, testcluster.Options{})
		warm, retrier := cluster.Member(client.Options{MemberID: "warm"}), cluster.Member(client.Options{MemberID: "retrier"})
		must(warm.Once(t.Context(), client.Scope{ID: "formed"}, "k", noWork))
		check := func(c *client.Client, limit int, after time.Duration) {
			job := client.Job{Scope: client.Scope{ID: "job"}, Key: fmt.Sprint(c.MemberID(), " ", limit, " ", after), Attempts: limit}
			ctx, cancel := context.WithTimeout(t.Context(), after)
			defer cancel()
			_, _ = c.RunJob(ctx, job, noWork)
			if c != warm {
				_ = c.Close()
			}
			must(retrier.RunJob(t.Context(), job, func(ctx context.Context, _ client.Token) error {
				if run, _ := client.JobRunOf(ctx); run.Attempt != 1 {
					t.Errorf("the first call for %q is attempt %d", job.Key, run.Attempt)
				}
				return nil
			}))
		}
		for after := time.Millisecond / 2; after < 50*time.Millisecond; after += time.Millisecond {
			for _, limit := range []int{0, 2} {
				check(warm, limit, after)
				check(cluster.Member(client.Options{MemberID: "cold"}), limit, after)
			}
		}
	})
}

func TestLocksThatWereTakenTogetherDelayNoOtherCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := newScenario(t, testcluster.Options{FormationMembers: 3})
		c := cluster.Member(client.Options{MemberID: "web"})
		must(c.Once(t.Context(), client.Scope{ID: "formed"}, "k", noWork))
		<-time.After(time.Second)
		var session uint64
		for _, scope := range []string{"a", "b", "c"} {
			session = must(controlpb.NewLeadershipRunServiceClient(c).TakeRun(t.Context(), &controlpb.TakeRunRequest{
				RequestId: scope, CallId: scope, Scope: scope, ShareSession: true, Lock: true,
				Open: &controlpb.OpenSessionRequest{RequestId: "open", Ttl: durationpb.New(time.Minute)},
			})).GetSession().GetSession()
		}
		var stands sync.WaitGroup
		for _, scope := range []string{"a", "b", "c"} {
			stands.Go(func() {
				must(controlpb.NewLeadershipMemberServiceClient(c).Stand(t.Context(), &controlpb.StandRequest{Session: session, Selector: &controlpb.Selector{Id: scope}}))
			})
		}
		stands.Wait()
		began := time.Now()
		if err := c.Lock(t.Context(), client.Scope{ID: "other"}, noWork); err != nil || time.Since(began) > time.Second/10 {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}
