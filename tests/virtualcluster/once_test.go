package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

type onceResult struct {
	ran bool
	err error
}

// startOnce calls Once in a goroutine, and gives it a second to campaign.
func (s scenario) startOnce(c *client.Client, scope client.Scope, key string, f workFunc) <-chan onceResult {
	done := make(chan onceResult, 1)
	go func() {
		ran, err := c.Once(s.t.Context(), scope, key, f)
		done <- onceResult{ran, err}
	}()
	time.Sleep(time.Second)
	return done
}

func (s scenario) wantOnce(done <-chan onceResult, ran bool, err error) {
	s.t.Helper()
	select {
	case got := <-done:
		if got.ran != ran || !errors.Is(got.err, err) {
			s.t.Fatalf("Once returned %v, %v; want %v, %v", got.ran, got.err, ran, err)
		}
	case <-time.After(5 * time.Minute):
		s.t.Fatal("Once did not return")
	}
}

func (s scenario) host(name string) *client.Client { return s.Member(client.Options{MemberID: name}) }

func (s scenario) lastRun(scope string) *controlpb.JobRun {
	s.t.Helper()
	answer, err := controlpb.NewLeadershipJobServiceClient(s.host("reader")).ListJobs(s.t.Context(), &controlpb.ListJobsRequest{Scope: scope, Linearizable: true})
	if err != nil || len(answer.GetJobs()) != 1 {
		s.t.Fatal(answer, err)
	}
	return answer.GetJobs()[0].GetLastRun()
}

// takes returns a function that ignores its context, and returns err after d.
func takes(d time.Duration, err error) workFunc {
	return func(context.Context, client.Token) error { time.Sleep(d); return err }
}

func TestOnceRunsAKeyToSuccessAndLeavesTheScopeIdle(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		full := errors.New("the disk\nis full")
		s.wantOnce(s.startOnce(s.host("a"), billingScope, "k", takes(0, full)), true, full)
		failed := s.lastRun("billing")
		if failed.GetResult() != core.RunFailed || failed.GetError() != "the disk is full" {
			t.Errorf("the last run is %v", failed)
		}
		first := s.startOnce(s.host("a"), billingScope, "k", takes(4*time.Second, full))
		b := s.host("b")
		second, sameClient := s.startOnce(b, billingScope, "k", takes(4*time.Second, nil)), s.startOnce(b, billingScope, "k", takes(0, nil))
		s.wantOnce(first, true, full)
		waiting := s.startOnce(s.host("c"), billingScope, "k", takes(0, nil))
		s.wantOnce(second, true, nil)
		s.wantOnce(sameClient, false, nil)
		s.wantOnce(waiting, false, nil)
		s.wantOnce(s.startOnce(s.host("late"), billingScope, "k", takes(0, nil)), false, nil)
		if run := s.lastRun("billing"); run.GetMemberId() != "b" || run.GetFenceToken() <= failed.GetFenceToken() || run.GetDuration().AsDuration().Round(time.Second) != 4*time.Second {
			t.Errorf("the last run is %v", run)
		}
		scopes, err := s.Registry().ListScopes(t.Context(), &controlpb.ListScopesRequest{Scope: "billing"})
		if err != nil || !scopes.GetScopes()[0].GetIdle() {
			t.Errorf("the scope is not idle: %v, %v", scopes, err)
		}
		status, err := controlpb.NewLeadershipMeshServiceClient(b).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
		if err != nil || status.GetIdleScopes() != 1 || status.GetVacantScopes() != 0 || len(status.GetVacancies()) != 0 {
			t.Errorf("the status is %v, %v", status, err)
		}
		s.Restart("node-1", "node-2", "node-3")
		s.wantOnce(s.startOnce(b, billingScope, "k", takes(0, nil)), false, nil)
		s.wantOnce(s.startOnce(b, billingScope, "next", takes(0, nil)), true, nil)
	})
}

func TestOnceRecordsASuccessThatOutlastedItsLease(t *testing.T) {
	for name, rival := range map[string]bool{"alone": false, "another host has run it meanwhile": true} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, s scenario) {
				done := s.startOnce(s.host("a"), billingScope, "k", takes(4*time.Second, nil))
				s.Cut("a")
				var want error
				if rival {
					want = client.ErrNotRecorded
					s.wantOnce(s.startOnce(s.host("b"), billingScope, "k", takes(0, nil)), true, nil)
				}
				time.Sleep(6 * time.Second)
				s.Heal("a")
				s.wantOnce(done, true, want)
				s.wantOnce(s.startOnce(s.host("c"), billingScope, "k", takes(0, nil)), false, nil)
			})
		})
	}
}

func TestOnceEndsWithItsContextAndItsClient(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		a, b := s.host("a"), s.host("b")
		running := s.startOnce(a, billingScope, "k", func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return context.Cause(ctx) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if ran, err := b.Once(ctx, billingScope, "k", takes(0, nil)); ran || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller that gave up got %v, %v", ran, err)
		}
		s.must(nil, a.Close())
		s.wantOnce(running, true, client.ErrClosed)
		if r := <-s.startOnce(b, billingScope, "k", func(context.Context, client.Token) error { runtime.Goexit(); return nil }); !r.ran || r.err == nil {
			t.Errorf("a function that did not return counts as %v", r)
		}
		unconfirmed := s.startOnce(b, billingScope, "k", func(context.Context, client.Token) error { s.Cut("b"); return nil })
		_ = b.Close() // it is cut off
		s.wantOnce(unconfirmed, true, client.ErrNotRecorded)
	})
}

func TestOnceRefusesBadArguments(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		c := s.host("a")
		_, noID := c.Once(t.Context(), client.Scope{Kind: "job"}, "k", nil)
		_, noKey := c.Once(t.Context(), billingScope, "", nil)
		_, noPeriod := c.OncePer(t.Context(), billingScope, 0, nil)
		noWait := c.Run(t.Context(), []client.Scope{{Kind: "job", NoWait: true}}, nil)
		for text, err := range map[string]error{"set its ID": noID, "key": noKey, "period": noPeriod, "NoWait": noWait} {
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want an error with %q", err, text)
			}
		}
	})
}

func TestNoWaitReportsOnlyAnotherLeader(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		impatient := client.Scope{ID: "billing", NoWait: true}
		s.wantOnce(s.startOnce(s.host("a"), impatient, "old", takes(0, nil)), true, nil)
		running := s.startOnce(s.host("a"), impatient, "k", takes(10*time.Second, nil))
		s.wantOnce(s.startOnce(s.host("b"), impatient, "k", nil), false, client.ErrBusy)
		s.wantOnce(s.startOnce(s.host("a"), impatient, "k", nil), false, client.ErrBusy) // another process of the same member
		s.wantOnce(s.startOnce(s.host("b"), impatient, "old", nil), false, nil)
		if err := s.host("c").Run(t.Context(), []client.Scope{impatient}, nil); !errors.Is(err, client.ErrBusy) || !strings.Contains(err.Error(), "a has led billing") {
			t.Errorf("Run returned %v", err)
		}
		s.Cut("d")
		unreachable := s.startOnce(s.host("d"), impatient, "next", takes(0, nil))
		s.wantOnce(running, true, nil)
		s.Heal("d")
		s.wantOnce(unreachable, true, nil)
	})
}

// Three hosts start the same job in each period. The host that runs it first is killed in half of the periods,
// before or after the effect. Only a kill after the effect may cause a second effect.
func TestThreeHostsRunEachPeriodOnce(t *testing.T) {
	const period = 6 * time.Second
	periods := 100
	if testing.Short() {
		periods = 8
	}
	play(t, func(t *testing.T, s scenario) {
		rng, tally := rand.New(rand.NewPCG(30, 1)), map[string]int{}
		for i := range periods {
			for key := client.PeriodKey(time.Now(), period); key == client.PeriodKey(time.Now(), period); {
				time.Sleep(100 * time.Millisecond)
			}
			kill := []string{"no kill", "kill before the effect", "no kill", "kill after the effect"}[i%4]
			var calls, effects atomic.Int64
			var hosts sync.WaitGroup
			for h := range 3 {
				c, delay := s.host(fmt.Sprintf("host-%d-%d", h, i)), time.Duration(rng.Int64N(int64(time.Second)))
				hosts.Go(func() {
					time.Sleep(delay)
					ctx, stop := context.WithCancel(t.Context())
					defer stop()
					_, err := c.OncePer(ctx, billingScope, period, func(context.Context, client.Token) error {
						killed := calls.Add(1) == 1 && kill != "no kill"
						time.Sleep(300 * time.Millisecond)
						if !killed || kill == "kill after the effect" {
							effects.Add(1)
						}
						if killed {
							s.Cut(c.MemberID()) // for good
							stop()
						}
						return ctx.Err()
					})
					if err != nil && ctx.Err() == nil {
						t.Error(err)
					}
					_ = c.Close() // it may be cut off
				})
			}
			hosts.Wait()
			tally[fmt.Sprintf("%s: %d calls, %d effects", kill, calls.Load(), effects.Load())]++
		}
		t.Log(tally)
		if tally["no kill: 1 calls, 1 effects"] != periods/2 || tally["kill before the effect: 2 calls, 1 effects"] != periods/4 || tally["kill after the effect: 2 calls, 2 effects"] != periods/4 {
			t.Errorf("periods by outcome: %v", tally)
		}
	})
}
