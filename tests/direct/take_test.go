package direct_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// meter counts the transactions of some copies, and can refuse their logins.
type meter struct {
	transactions, writes atomic.Int64
	lockedOut            atomic.Bool
}

type meteredLink struct {
	*memstore.Link
	*meter
}

func (l meteredLink) Look(ctx context.Context, r store.Range) (store.Sight, error) {
	l.transactions.Add(1)
	return l.Link.Look(ctx, r)
}

func (l meteredLink) Change(ctx context.Context, c *store.Change) (uint64, error) {
	l.transactions.Add(1)
	l.writes.Add(1)
	return l.Link.Change(ctx, c)
}

func (f *fleet) metered(m *meter) process {
	link := f.Link(time.Millisecond)
	o := client.Options{MemberID: "app", Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}
	c, err := direct.Open(f.Context(), "memory", func(ctx context.Context, _ stores.DirectOptions) (*stores.Log, error) {
		if m.lockedOut.Load() {
			return nil, store.Unfitf("password authentication failed")
		}
		return stores.Open(ctx, meteredLink{link, m}, store.DirectCluster)
	}, "", o)
	if err != nil {
		f.Fatal(err)
	}
	p := process{c, link}
	f.Cleanup(p.exit)
	return p
}

// holdKey starts a run in a new process.
func (f *fleet) holdKey(key string) (process, leadership) {
	p := f.near(client.Options{})
	elected, _ := f.job(p, key)
	return p, within(f, time.Second, elected)
}

// The count includes the five seconds after the last call, in which each copy polls once a second.
func TestACronMinuteCostsAFewTransactionsPerCopy(t *testing.T) {
	for _, c := range []struct{ copies, jobs, most int }{{3, 1, 75}, {30, 1, 600}, {100, 1, 2000}, {30, 30, 1000}} {
		withFleet(t, func(f *fleet) {
			var m meter
			var all []process
			for range c.copies {
				all = append(all, f.metered(&m))
			}
			<-time.After(time.Second)
			m.transactions.Store(0)
			var runs atomic.Int64
			for i := range c.copies * c.jobs {
				f.tasks.Go(func() {
					_, err := all[i%c.copies].OncePer(f.Context(), client.Scope{ID: fmt.Sprint("cron/", i/c.copies)}, time.Hour, func(context.Context, client.Token) error {
						runs.Add(1)
						<-time.After(time.Second / 2)
						return nil
					})
					if err != nil {
						f.Error(err)
					}
				})
			}
			f.tasks.Wait()
			<-time.After(5 * time.Second)
			got := int(m.transactions.Load())
			if f.Logf("%d copies ran %d of %d jobs with %d transactions", c.copies, runs.Load(), c.jobs, got); int(runs.Load()) != c.jobs || got > c.most {
				f.Errorf("want each job once, and at most %d transactions", c.most)
			}
		})
	}
}

func TestACopyRefusesABatchOfCalls(t *testing.T) {
	withFleet(t, func(f *fleet) {
		_, err := controlpb.NewLeadershipRunServiceClient(f.near(client.Options{})).BatchCalls(f.Context(), &controlpb.BatchCallsRequest{})
		if client.Reason(err) != "unsupported" {
			f.Errorf("got %v", err)
		}
	})
}

func TestAWaiterForTheRunningKeyWritesNothing(t *testing.T) {
	withFleet(t, func(f *fleet) {
		_, run := f.holdKey("k")
		<-time.After(time.Second)
		var m meter
		elected, result := f.job(f.metered(&m), "k")
		<-time.After(time.Minute)
		close(run.finish)
		if err := within(f, 5*time.Second, result); err != nil || len(elected) > 0 || m.writes.Load() > 0 {
			f.Errorf("the waiter ran %d times and wrote %d times: %v", len(elected), m.writes.Load(), err)
		}
	})
}

func TestWaitersRepeatAFailedRunByPriorityAndThenByArrival(t *testing.T) {
	withFleet(t, func(f *fleet) {
		first, _ := f.holdKey("k")
		var mu sync.Mutex
		var order []int
		for i, priority := range []int32{0, -5, 10, 0, 3, 10} {
			p := f.near(client.Options{})
			f.tasks.Go(func() {
				_, _ = p.Once(f.Context(), client.Scope{ID: "job", Priority: priority}, "k", func(context.Context, client.Token) error {
					mu.Lock()
					defer mu.Unlock()
					order = append(order, i)
					return errors.New("failed")
				})
			})
			<-time.After(10 * time.Second)
		}
		first.exit()
		f.tasks.Wait()
		if want := []int{2, 5, 4, 0, 3, 1}; !slices.Equal(order, want) {
			f.Errorf("the waiters ran in the order %v, want %v", order, want)
		}
		<-time.After(time.Second)
		if s, _ := f.Backup().Look(store.Range{From: "r/z/w-", To: "r/z/w.", Bytes: 1 << 20, Most: 10}); len(s.Cells) > 0 {
			f.Errorf("%d tickets are left", len(s.Cells))
		}
	})
}

func TestKilledWaitersDelayAJobOnlyForSeconds(t *testing.T) {
	withFleet(t, func(f *fleet) {
		_, run := f.holdKey("a")
		var waiters []process
		for _, key := range []string{"a", "b", "c", "d"} {
			waiters = append(waiters, f.near(client.Options{}))
			f.job(waiters[len(waiters)-1], key)
		}
		<-time.After(10 * time.Second)
		for _, p := range waiters {
			p.Set(memstore.Refusing)
		}
		close(run.finish)
		elected, _ := f.job(f.near(client.Options{}), "e")
		within(f, runqueue.TicketLife+2*time.Second, elected)
	})
}

func TestAWaiterWhoseLoginHasExpiredGetsAnError(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.holdKey("k")
		var m meter
		_, result := f.job(f.metered(&m), "k")
		for _, lockedOut := range []bool{false, true, false} { // a short rotation does no harm
			m.lockedOut.Store(lockedOut)
			<-time.After(8 * time.Second)
		}
		if m.lockedOut.Store(true); len(result) > 0 {
			f.Fatal(<-result)
		}
		if err := within(f, 20*time.Second, result); err == nil || !strings.Contains(err.Error(), "password authentication failed") {
			f.Errorf("got %v", err)
		}
	})
}

func TestAWaiterSaysWhatItWaitsFor(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.holdKey("v42")
		told := make(chan client.Waiting, 16)
		f.job(f.near(client.Options{OnWaiting: func(w client.Waiting) { told <- w }}), "v43")
		if w := within(f, 2*time.Second, told); w.Obstacle != client.Led || !strings.Contains(w.Detail, "v42") {
			f.Errorf("got %+v", w)
		}
		f.Set(memstore.Refusing)
		if w := within(f, 15*time.Second, told); w.Obstacle != client.Unreachable {
			f.Errorf("got %+v", w)
		}
	})
}

func TestCandidatesThatPassAScopeAroundStarveNoJob(t *testing.T) {
	withFleet(t, func(f *fleet) {
		for range 2 {
			p := f.near(client.Options{})
			f.tasks.Go(func() {
				for ctx := f.Context(); ctx.Err() == nil; {
					turn, release := context.WithCancel(ctx)
					_ = p.Run(turn, []client.Scope{{ID: "job"}}, func(context.Context, client.Token) error {
						<-time.After(3 * time.Second)
						release()
						return nil
					})
					release()
				}
			})
		}
		<-time.After(time.Second)
		elected, _ := f.job(f.near(client.Options{}), "k")
		within(f, 20*time.Second, elected)
	})
}

func TestARunThatNobodyRenewsIsReleasedSoon(t *testing.T) {
	withFleet(t, func(f *fleet) {
		runs := controlpb.NewLeadershipRunServiceClient(f.near(client.Options{}).Client)
		request := &controlpb.TakeRunRequest{RequestId: "1", CallId: "c", Scope: "job", Key: "k", Open: &controlpb.OpenSessionRequest{}}
		taken, err := runs.TakeRun(f.Context(), request)
		if err != nil || taken.Next != "run" || taken.Session.Ttl.AsDuration() != core.DirectJobTTL {
			f.Fatal(taken, err)
		}
		if again, err := runs.TakeRun(f.Context(), request); err != nil || again.FenceToken != taken.FenceToken || again.Attempts != 1 {
			f.Fatalf("a retry got %v, %v", again, err)
		}
		elected, _ := f.job(f.near(client.Options{}), "k")
		within(f, 2*direct.DefaultTTL, elected)
	})
}

func TestARefusedTakeLeavesTheScopeFree(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p := f.near(client.Options{})
		var err error
		for n := 1; err == nil && n < 100; n++ {
			_, err = p.OncePer(f.Context(), client.Scope{ID: "job"}, time.Duration(n)*time.Hour, nothing)
		}
		if client.Reason(err) != string(core.CodeInvalid) || !strings.Contains(err.Error(), "16 schedules") {
			f.Fatalf("got %v, want the limit on schedules", err)
		}
		f.holdKey("k")
	})
}

func TestHundredsOfRunsInOneProcessShareSessions(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, elected := f.near(client.Options{}), make(chan leadership, 400)
		for n := range cap(elected) {
			f.tasks.Go(func() {
				if ran, err := p.Once(f.Context(), client.Scope{ID: fmt.Sprint("job/", n), Labels: map[string]string{"team": "a"}}, "k", hold(elected)); !ran || err != nil {
					f.Error(ran, err)
				}
			})
		}
		<-time.After(2 * time.Second)
		if sessions, err := p.Processes(f.Context(), ""); len(elected) < cap(elected) || len(sessions) > 2 || err != nil {
			f.Fatalf("%d runs have %d sessions: %v", len(elected), len(sessions), err)
		}
		for range cap(elected) {
			run := <-elected
			if close(run.finish); run.Labels["team"] != "a" {
				f.Fatalf("%s has the labels %v", run.Scope, run.Labels)
			}
		}
		f.tasks.Wait()
	})
}

func TestJobsOnShardsRunBesideACapacity(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, elected := f.near(client.Options{Capacity: 1}), make(chan leadership, 3)
		for n := range cap(elected) {
			f.tasks.Go(func() { _, _ = p.Once(f.Context(), client.Scope{ID: fmt.Sprint("shard/a/", n)}, "k", hold(elected)) })
		}
		for range cap(elected) {
			within(f, time.Second, elected)
		}
	})
}

func TestOperatorsStopARunThatWasTaken(t *testing.T) {
	for name, stop := range map[string]func(context.Context, *client.Client) error{
		"evict": func(ctx context.Context, c *client.Client) error {
			_, err := controlpb.NewLeadershipRegistryServiceClient(c).Transfer(ctx, &controlpb.TransferRequest{Scope: "job", Within: durationpb.New(0)})
			return err
		},
		"transfer": func(ctx context.Context, c *client.Client) error {
			_, err := controlpb.NewLeadershipRegistryServiceClient(c).Transfer(ctx, &controlpb.TransferRequest{Scope: "job"})
			return err
		},
		"drain": func(ctx context.Context, c *client.Client) error {
			_, err := controlpb.NewLeadershipPlacementServiceClient(c).CordonProcess(ctx, &controlpb.CordonProcessRequest{MemberId: "app", Process: "first", Drain: true})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				first := f.near(client.Options{Process: "first"})
				elected, _ := f.job(first, "k")
				run := within(f, time.Second, elected)
				repeated, _ := f.job(f.near(client.Options{}), "k")
				<-time.After(10 * time.Second)
				if err := stop(f.Context(), first.Client); err != nil {
					f.Fatal(err)
				}
				within(f, 5*time.Second, run.ctx.Done())
				within(f, 5*time.Second, repeated)
			})
		})
	}
}

func TestAJobsTTLCanOutlastEightMinutesWithoutTheStore(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p := f.near(client.Options{TTL: core.MaxJobTTL})
		if err := p.Run(f.Context(), []client.Scope{{ID: "work"}}, nothing); err == nil || !strings.Contains(err.Error(), "only jobs") {
			f.Errorf("a service got %v", err)
		}
		elected, result := f.job(p, "k")
		run := within(f, time.Second, elected)
		f.restart(8*time.Minute, nil)
		within(f, 2*direct.DefaultTTL, f.serve(f.near(client.Options{}), client.Scope{ID: "work"}))
		f.wantLeading(run)
		close(run.finish)
		if err := within(f, 2*time.Second, result); err != nil {
			f.Error(err)
		}
	})
}
