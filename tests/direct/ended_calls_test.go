package direct_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file checks that a call or a process that has ended holds nothing.

func (f *fleet) limited(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	f.Cleanup(cancel)
	return ctx
}

var onlyOnce = client.Job{Scope: client.Scope{ID: "job"}, Key: "k", Attempts: 1}

func TestAnOutageUsesUpNoAttemptOfAJobThatStartsInIt(t *testing.T) {
	for _, reach := range []memstore.Reach{memstore.Refusing, memstore.Silent} {
		for _, outage := range []time.Duration{3500 * time.Millisecond, 5 * time.Second, 8 * time.Second, 40 * time.Second} {
			for _, after := range []time.Duration{100 * time.Millisecond, 2 * time.Second} {
				withFleet(t, func(f *fleet) {
					p := f.near(client.Options{})
					within(f, time.Second, f.serve(p, client.Scope{ID: "service"}))
					<-time.After(3 * time.Second)
					f.Set(reach)
					time.AfterFunc(outage, func() { f.Set(memstore.Up) })
					<-time.After(after)
					if ran, err := p.RunJob(f.limited(2*time.Minute), onlyOnce, nothing); !ran {
						f.Errorf("%v into an outage of %v (%v): %v", after, outage, reach, err)
					}
				})
			}
		}
	}
}

func TestACallThatIsCancelledDuringItsTakeKeepsItsAttempt(t *testing.T) {
	for after := 5 * time.Millisecond; after < 150*time.Millisecond; after += 10 * time.Millisecond {
		withFleet(t, func(f *fleet) {
			p := f.start(client.Options{}, "", 20*time.Millisecond, 0)
			first, _ := p.RunJob(f.limited(after), onlyOnce, nothing)
			p.exit()
			if second, err := f.near(client.Options{}).RunJob(f.limited(time.Second), onlyOnce, nothing); first == second {
				f.Errorf("cancelled after %v: ran %v and %v: %v", after, first, second, err)
			}
		})
	}
}

func TestCallsKeepTheirDeadlinesWhileTheStoreHangs(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, scope := f.near(client.Options{TTL: time.Minute}), client.Scope{ID: "job"}
		hang := func(context.Context, client.Token) error { f.Set(memstore.Silent); return errors.New("failed") }
		for _, before := range []memstore.Reach{memstore.Up, memstore.Silent} {
			for name, call := range map[string]func(context.Context){
				"lock": func(ctx context.Context) { _ = p.Lock(ctx, scope, hang) },
				"job":  func(ctx context.Context) { _, _ = p.Once(ctx, scope, "k", hang) },
			} {
				f.Set(before)
				began := time.Now()
				if call(f.limited(time.Second)); time.Since(began) > 1500*time.Millisecond {
					f.Errorf("the %s took %v", name, time.Since(began))
				}
				<-time.After(15 * time.Second)
				f.Set(memstore.Up)
				if err := f.near(client.Options{}).Lock(f.limited(7*time.Second), scope, nothing); err != nil {
					f.Fatalf("after the %s: %v", name, err)
				}
				<-time.After(7 * time.Second)
			}
		}
	})
}

func TestLocksThatHaveTimedOutUseUpNoLimit(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p := f.near(client.Options{})
		f.Set(memstore.Silent)
		for n := range 2 * core.MaxStands {
			if err := p.Lock(f.limited(time.Millisecond), client.Scope{ID: fmt.Sprint("a/", n)}, nothing); !errors.Is(err, context.DeadlineExceeded) {
				f.Fatalf("lock %d: %v", n, err)
			}
		}
		f.Set(memstore.Up)
		if err := p.Lock(f.limited(10*time.Second), client.Scope{ID: "b"}, nothing); err != nil {
			f.Error(err)
		}
	})
}

func TestCallsOfOneClientGoByPriorityAndThenByArrival(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, order := f.near(client.Options{}), []int{}
		for n, priority := range []int32{0, 0, 0, 5, 0, 5, 0, 0} {
			scope := client.Scope{ID: "job", Priority: priority}
			work := func(context.Context, client.Token) error {
				order = append(order, n)
				<-time.After(5 * time.Second)
				return nil
			}
			if n%2 == 0 {
				f.tasks.Go(func() { _ = p.Lock(f.Context(), scope, work) })
			} else {
				f.tasks.Go(func() { _, _ = p.Once(f.Context(), scope, fmt.Sprint(n), work) })
			}
			<-time.After(300 * time.Millisecond)
		}
		if f.tasks.Wait(); !slices.Equal(order, []int{0, 3, 5, 1, 2, 4, 6, 7}) {
			f.Errorf("the calls ran in the order %v", order)
		}
	})
}

func TestBusyWorkersStarveNoCaller(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, other, scope := f.near(client.Options{}), f.near(client.Options{}), client.Scope{ID: "job"}
		for range 2 {
			f.tasks.Go(func() {
				for f.Context().Err() == nil {
					_ = p.Lock(f.Context(), scope, func(context.Context, client.Token) error { <-time.After(20 * time.Millisecond); return nil })
				}
			})
		}
		for n := range 10 {
			for _, caller := range []process{p, other} {
				<-time.After(50 * time.Millisecond)
				_, err := caller.Once(f.limited(time.Second), scope, fmt.Sprint(n, caller == p), nothing)
				if err := errors.Join(err, caller.Lock(f.limited(time.Second), scope, nothing)); err != nil {
					f.Fatal(err)
				}
			}
		}
	})
}

func TestProcessesThatExitAbruptlyAfterTheirJobsDelayNobody(t *testing.T) {
	for _, ttl := range []time.Duration{direct.DefaultTTL, core.DirectJobTTL} {
		withFleet(t, func(f *fleet) {
			for n := range core.MaxDirectSessions + 5 {
				began := time.Now()
				p := f.near(client.Options{TTL: ttl, Process: fmt.Sprint("pod-", n)})
				if ran, err := p.Once(f.limited(time.Second), client.Scope{ID: "job"}, fmt.Sprint(n), nothing); !ran || time.Since(began) > time.Second {
					f.Fatalf("start %d took %v: %v", n, time.Since(began), err)
				}
				f.tasks.Go(p.crash)
				<-time.After(time.Second / 5)
			}
			<-time.After(time.Minute)
			p := f.near(client.Options{})
			<-time.After(time.Second / 10)
			if left, err := p.Processes(f.Context(), ""); len(left) > 0 || err != nil {
				f.Errorf("%d sessions are left: %v", len(left), err)
			}
		})
	}
}

func TestTheLimitCountsProcessesAndThenSessions(t *testing.T) {
	withFleet(t, func(f *fleet) {
		member := controlpb.NewLeadershipMemberServiceClient(f.near(client.Options{}).Client)
		for n := range core.MaxAllDirectSessions + 1 {
			_, err := member.OpenSession(f.Context(), &controlpb.OpenSessionRequest{
				Process: fmt.Sprint("worker-", n/51), Ttl: durationpb.New(time.Minute), Stands: []*controlpb.Wish{{Selector: &controlpb.Selector{Id: "work"}}},
			})
			if full := n == core.MaxAllDirectSessions; full != (err != nil) || full && !strings.Contains(err.Error(), "500 sessions") {
				f.Fatalf("session %d: %v", n, err)
			}
		}
	})
}

func TestShortStartsOnNewMachinesAddUpTheirWaits(t *testing.T) {
	const ttl = 12 * time.Second
	for _, restart := range []bool{true, false} {
		withFleet(t, func(f *fleet) {
			if p := f.near(client.Options{TTL: ttl}); restart {
				p.exit()
				f.restart(0, nil)
			} else {
				within(f, time.Second, f.serve(p, client.Scope{ID: "job"}))
				p.crash()
			}
			<-time.After(time.Hour)
			began, starts := time.Now(), 1
			for ; !f.tryJob(ttl, "") && starts < 10; starts++ {
			}
			if time.Since(began) < ttl || starts > 6 {
				f.Errorf("restart %v: it took %d starts of 3 s, and %v", restart, starts, time.Since(began))
			}
		})
	}
}

func TestALostWriteStopsOnlyTheRunThatItConcerns(t *testing.T) {
	for _, lost := range []string{"run", "beginning", "end"} {
		withFleet(t, func(f *fleet) {
			p, long := f.holdKey("long")
			neighbour, elected, standby := client.Scope{ID: "neighbour"}, make(chan leadership, 1), f.Backup()
			f.tasks.Go(func() { _, _ = p.Once(f.Context(), neighbour, "k", hold(elected)) })
			short := within(f, time.Second, elected)
			if lost == "end" {
				standby = f.Backup()
			}
			if lost != "beginning" {
				close(short.finish)
			}
			<-time.After(time.Second)
			f.restart(time.Second, standby)
			within(f, 2*time.Second, short.ctx.Done())
			if ran, err := f.near(client.Options{}).Once(f.limited(time.Second), neighbour, "next", nothing); !ran {
				f.Errorf("after a lost %s: %v", lost, err)
			}
			<-time.After(core.DirectJobTTL)
			f.wantLeading(long)
		})
	}
}

func TestALateRetryLearnsOfTheRunThatItMustGiveBack(t *testing.T) {
	withFleet(t, func(f *fleet) {
		runs := controlpb.NewLeadershipRunServiceClient(f.near(client.Options{}).Client)
		request := &controlpb.TakeRunRequest{RequestId: "1", CallId: "c", Scope: "job", Key: "k", MaxAttempts: 1, ShareSession: true, Open: &controlpb.OpenSessionRequest{}}
		lost, err := runs.TakeRun(f.Context(), request)
		<-time.After(time.Minute)
		again, laterErr := runs.TakeRun(f.Context(), request)
		if err := errors.Join(err, laterErr); err != nil || again.Next != "take" || again.FenceToken != lost.FenceToken {
			f.Errorf("got %v, and then %v: %v", lost, again, err)
		}
	})
}
