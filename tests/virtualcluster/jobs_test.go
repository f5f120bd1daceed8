package virtualcluster_test

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// startJob calls RunJob in a goroutine, and gives it a moment to campaign.
func (s scenario) startJob(c *client.Client, job client.Job, f workFunc) <-chan onceResult {
	done := make(chan onceResult, 1)
	go func() {
		ran, err := c.RunJob(s.t.Context(), job, f)
		done <- onceResult{ran, err}
	}()
	time.Sleep(300 * time.Millisecond)
	return done
}

// wantLeft checks the result of a call that must already have returned.
func (s scenario) wantLeft(done <-chan onceResult, err error) {
	s.t.Helper()
	if len(done) == 0 {
		s.t.Fatalf("the caller still waits, want %v", err)
	}
	s.wantOnce(done, false, err)
}

func (s scenario) cordon(member string, cordoned bool) {
	s.t.Helper()
	var err error
	if cordoned {
		_, err = s.Registry().Cordon(s.t.Context(), &controlpb.CordonRequest{RequestId: cryptorand.Text(), MemberId: member})
	} else {
		_, err = s.Registry().Uncordon(s.t.Context(), &controlpb.UncordonRequest{RequestId: cryptorand.Text(), MemberId: member})
	}
	s.must(nil, err)
}

func (s scenario) jobProblems() (kinds []string) {
	s.t.Helper()
	status, err := controlpb.NewLeadershipMeshServiceClient(s.host("reader")).ReadStatus(s.t.Context(), &controlpb.ReadStatusRequest{})
	s.must(nil, err)
	for _, p := range status.GetJobProblems() {
		kinds = append(kinds, p.GetKind())
	}
	return kinds
}

// sleepInto waits until shortly after the start of the next period.
func sleepInto(period time.Duration) {
	time.Sleep(time.Until(client.Period{Duration: period}.Start(time.Now()).Add(period + time.Millisecond)))
}

// worksFor returns a function that succeeds after d, unless its context ends first.
func worksFor(d time.Duration) workFunc {
	return func(ctx context.Context, _ client.Token) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func TestNeitherRebalancingNorPrioritiesEndARun(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		var runs, waiters []<-chan onceResult
		a, b := s.host("a"), s.host("b")
		for n := range 4 {
			runs = append(runs, s.startJob(a, client.Job{Scope: client.Scope{ID: fmt.Sprint("job-", n)}, Key: "k"}, worksFor(20*time.Second)))
		}
		for n := range 4 {
			waiters = append(waiters, s.startJob(b, client.Job{Scope: client.Scope{ID: fmt.Sprint("job-", n), Priority: int32(n / 3)}, Key: "k"}, nil))
		}
		for n := range runs {
			s.wantOnce(runs[n], true, nil)
			s.wantOnce(waiters[n], false, nil)
		}
	})
}

func TestAWaiterLeavesWithoutBeingElected(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		s.cordon("b", true)
		job := client.Job{Scope: billingScope, Key: "k"}
		running := s.startJob(s.host("a"), job, worksFor(10*time.Second))
		b := s.host("b")
		campaigning, queued := s.startJob(b, job, nil), s.startJob(b, job, nil)
		job.Key = "other"
		other := s.startJob(s.host("b"), job, worksFor(0))
		s.wantOnce(running, true, nil)
		time.Sleep(100 * time.Millisecond)
		s.wantLeft(campaigning, nil)
		s.wantLeft(queued, nil)
		if len(other) > 0 {
			t.Fatalf("a caller with another key got %v", <-other)
		}
		s.cordon("b", false)
		s.wantOnce(other, true, nil)
	})
}

func TestAWaiterLeavesWhenItsScopeIsRetired(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		job := client.Job{Scope: billingScope, Key: "k"}
		running, waiter := s.startJob(s.host("a"), job, worksFor(time.Hour)), s.startJob(s.host("b"), job, nil)
		s.must(s.Registry().RetireScopes(t.Context(), &controlpb.RetireScopesRequest{RequestId: cryptorand.Text(), Scopes: []string{"billing"}}))
		s.wantOnce(running, true, client.ErrHandOver)
		time.Sleep(2 * time.Second)
		if len(waiter) == 0 || !strings.Contains(fmt.Sprint((<-waiter).err), "retired") {
			t.Error("the waiter was not told of the retirement")
		}
		s.wantOnce(s.startJob(s.host("b"), job, worksFor(0)), true, nil)
	})
}

func TestOnlyTheLatestPeriodFollowsAnOverrun(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		job := client.Job{Scope: billingScope, Period: client.Period{Duration: 2 * time.Second}}
		sleepInto(job.Period.Duration)
		overrun := s.startJob(s.host("a"), job, worksFor(11*time.Second))
		var started time.Time
		var waiter <-chan onceResult
		for range 5 {
			sleepInto(job.Period.Duration)
			earlier := waiter
			started = job.Period.Start(time.Now())
			waiter = s.startJob(s.host("b"), job, func(ctx context.Context, _ client.Token) error {
				if run, ok := client.JobRunOf(ctx); !ok || !run.PeriodStart.Equal(started) || run.Key != started.Format(time.RFC3339) || run.Attempt != 1 {
					t.Errorf("the run is %+v, want the period of %v", run, started)
				}
				return nil
			})
			if earlier != nil {
				s.wantLeft(earlier, client.ErrSuperseded)
			}
		}
		if got := s.jobProblems(); !slices.Equal(got, []string{core.JobHung}) {
			t.Errorf("the problems are %q", got)
		}
		s.wantOnce(overrun, true, nil)
		s.wantOnce(waiter, true, nil)
	})
}

func TestWaitersLeaveSessionsForOtherJobs(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		job := client.Job{Scope: billingScope, Key: "k"}
		stuck, release := context.WithCancel(t.Context())
		defer release()
		hung := s.startJob(s.Member(client.Options{MemberID: "a", TTL: time.Minute}), job, func(context.Context, client.Token) error { <-stuck.Done(); return nil })
		s.limitSessions(core.DefaultSessionsPerMember)
		var waiters []<-chan onceResult
		for range core.DefaultSessionsPerMember + 1 {
			waiters = append(waiters, s.startJob(s.Member(client.Options{MemberID: "a", TTL: time.Minute}), job, nil))
		}
		s.wantOnce(s.startJob(s.host("a"), client.Job{Scope: client.Scope{ID: "backup"}, Key: "k"}, worksFor(0)), true, nil)
		job.Scope.NoWait = true
		s.wantLeft(s.startJob(s.host("a"), job, nil), client.ErrBusy)
		release()
		s.wantOnce(hung, true, nil)
		for _, w := range waiters {
			s.wantOnce(w, false, nil)
		}
	})
}

func TestTwoPeriodsShareAScopeAndAnEarlyTimerSkipsNone(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		sleepInto(20 * time.Second)
		c := s.host("a")
		for range 2 {
			for _, period := range []time.Duration{10 * time.Second, 20 * time.Second} {
				for _, ran := range []bool{true, false} {
					s.wantOnce(s.startJob(c, client.Job{Scope: billingScope, Period: client.Period{Duration: period}}, func(ctx context.Context, _ client.Token) error {
						if run, _ := client.JobRunOf(ctx); time.Now().Before(run.PeriodStart) {
							t.Errorf("the run of %s began at %v", run.Key, time.Now())
						}
						return nil
					}), ran, nil)
				}
			}
			time.Sleep(time.Until(client.Period{Duration: 20 * time.Second}.Start(time.Now()).Add(20*time.Second - 100*time.Millisecond)))
		}
	})
}

// Each run uses an attempt, and the longest run time stops a run.
func TestLimitsOnAttemptsAndRunTime(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		job := client.Job{Scope: billingScope, Key: "k", Attempts: 2, MaxRunTime: 5 * time.Second}
		killed := s.startJob(s.host("a"), job, worksFor(time.Hour))
		slow := s.startJob(s.host("b"), job, worksFor(time.Hour))
		s.Cut("a")
		time.Sleep(3 * time.Second)
		third := s.startJob(s.host("c"), job, nil)
		s.wantOnce(killed, true, client.ErrLeaseLapsed)
		s.wantOnce(slow, true, client.ErrRunTooLong)
		s.wantOnce(third, false, client.ErrNoAttemptsLeft)
		s.wantLeft(s.startJob(s.host("d"), job, nil), client.ErrNoAttemptsLeft)
		if run, got := s.lastRun("billing"), s.jobProblems(); run.GetDuration().AsDuration().Round(time.Second) != job.MaxRunTime || !slices.Equal(got, []string{core.RunFailed}) {
			t.Errorf("the last run is %v, and the problems are %q", run, got)
		}
	})
}

// periodRecord is what happened to one period.
type periodRecord struct {
	starts, effects     int
	killed, afterEffect bool
	superseded          bool
}

// Three hosts with different priorities start the same job in each period, each time in a new process. Meanwhile runs overrun,
// hosts are cordoned, and runs are killed before or after their effects.
func TestThreeHostsWithEverythingAtOnce(t *testing.T) {
	const period = 6 * time.Second
	periods := 100
	if testing.Short() {
		periods = 12
	}
	play(t, func(t *testing.T, s scenario) {
		rng := rand.New(rand.NewPCG(39, 1))
		records := make([]periodRecord, periods)
		var mu sync.Mutex
		var hosts sync.WaitGroup
		var latest, running atomic.Int64
		for i := range periods {
			sleepInto(period)
			s.cordon("host-2", i%7 >= 4)
			kill, length := i%5 == 1 || i%5 == 3, 300*time.Millisecond
			if i%12 == 2 {
				length = 5 * period / 2
			}
			for h := range 3 {
				// Cut is by member, so a process that may be killed needs a member id of its own.
				name, delay := fmt.Sprint("host-", h), time.Duration(rng.Int64N(int64(time.Second)))
				if kill && h < 2 {
					name += fmt.Sprint("-", i)
				}
				c, record := s.host(name), &records[i]
				hosts.Go(func() {
					defer c.Close()
					time.Sleep(delay)
					ctx, stop := context.WithCancel(t.Context())
					defer stop()
					job := client.Job{Scope: client.Scope{ID: "billing", Priority: int32(h)}, Period: client.Period{Duration: period}}
					_, err := c.RunJob(ctx, job, func(ctx context.Context, token client.Token) error {
						defer running.Add(-1)
						if running.Add(1) > 1 || latest.Swap(int64(i)) > int64(i) {
							t.Errorf("period %d runs beside another, or after a later one", i)
						}
						err := worksFor(length)(ctx, token)
						mu.Lock()
						defer mu.Unlock()
						record.starts++
						dies := kill && h < 2 && !record.killed
						if err == nil && (!dies || i%5 == 3) {
							record.effects++
						}
						if dies {
							record.killed, record.afterEffect = true, i%5 == 3
							s.Cut(name)
							stop()
						}
						return ctx.Err()
					})
					mu.Lock()
					defer mu.Unlock()
					record.superseded = record.superseded || errors.Is(err, client.ErrSuperseded)
					if err != nil && ctx.Err() == nil && !errors.Is(err, client.ErrSuperseded) {
						t.Errorf("period %d on %s: %v", i, name, err)
					}
				})
			}
		}
		hosts.Wait()
		tally := map[periodRecord]int{}
		for i, r := range records {
			tally[r]++
			extraStarts, extraEffects := 0, 0
			if r.killed {
				extraStarts = 1
			}
			if r.afterEffect {
				extraEffects = 1
			}
			completed := r.starts == 1+extraStarts && r.effects == 1+extraEffects
			if gaveUp := r.superseded && r.starts == extraStarts && r.effects == extraEffects; !completed && !gaveUp {
				t.Errorf("period %d: %+v", i, r)
			}
		}
		t.Logf("periods by outcome: %+v", tally)
	})
}
