package direct_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// fleet is a store that can be away and restart, with copies that can be cut off from it.
type fleet struct {
	*testing.T
	*memstore.Store
	tasks sync.WaitGroup
}

func withFleet(t *testing.T, test func(*fleet)) {
	virtual.Test(t, func(t *testing.T) {
		f := &fleet{T: t, Store: memstore.New(true)}
		t.Cleanup(f.tasks.Wait)
		test(f)
	})
}

// hostClock is the clock of the copies on one host.
type hostClock struct {
	virtualClock
	host string
}

func (c hostClock) BootID() string { return c.host }

type process struct {
	*client.Client
	*memstore.Link
}

func (p process) exit() { _ = p.Client.Close() }

// crash leaves the process's sessions in the registry.
func (p process) crash() {
	p.Set(memstore.Refusing)
	p.exit()
}

// start opens a copy as an application does. If patience is not 0, it bounds the wait for old leases.
func (f *fleet) start(o client.Options, host string, roundTrip, patience time.Duration) process {
	o.MemberID, o.Clock, o.Logger, o.Witness = "app", hostClock{host: host}, slog.New(slog.DiscardHandler), client.NoWitness
	link := f.Link(roundTrip)
	c, err := direct.Start(f.Context(), direct.Options{Store: "memory", Open: link.Open, Member: o})
	if err != nil {
		f.Fatal(err)
	}
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	if patience > 0 {
		defer time.AfterFunc(patience, cancel).Stop()
	}
	c.Settle(ctx)
	p := process{c.Client, link}
	f.Cleanup(p.exit)
	return p
}

func (f *fleet) near(o client.Options) process { return f.start(o, "", time.Millisecond, 0) }

// leadership is a call of a leader's function.
type leadership struct {
	client.Token
	ctx    context.Context
	finish chan<- struct{}
}

func hold(elected chan<- leadership) func(context.Context, client.Token) error {
	return func(ctx context.Context, t client.Token) error {
		finish := make(chan struct{})
		elected <- leadership{t, ctx, finish}
		select {
		case <-finish:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (f *fleet) serve(p process, scope client.Scope) <-chan leadership {
	elected := make(chan leadership, 16)
	f.tasks.Go(func() { _ = p.Run(f.Context(), []client.Scope{scope}, hold(elected)) })
	return elected
}

func (f *fleet) job(p process, key string) (elected chan leadership, result chan error) {
	elected, result = make(chan leadership, 1), make(chan error, 1)
	f.tasks.Go(func() {
		_, err := p.Once(f.Context(), client.Scope{ID: "job"}, key, hold(elected))
		result <- err
	})
	return elected, result
}

func within[T any](f *fleet, d time.Duration, c <-chan T) (v T) {
	f.Helper()
	select {
	case v = <-c:
	case <-time.After(d):
		f.Fatalf("nothing happened within %v", d)
	}
	return v
}

// restart replaces the server, and its data unless that is nil.
func (f *fleet) restart(away time.Duration, data *store.Memory) {
	f.Set(memstore.Refusing)
	f.Restart(data)
	<-time.After(away)
	f.Set(memstore.Up)
}

func (f *fleet) wantLeading(l leadership) {
	f.Helper()
	if err := errors.Join(context.Cause(l.ctx), client.Leading(l.ctx)); err != nil {
		f.Fatalf("the leadership of %s has ended: %v", l.Scope, err)
	}
}

func TestALeaseOutlastsRestartsAndFailoversThatKeptItsElection(t *testing.T) {
	withFleet(t, func(f *fleet) {
		leader := within(f, time.Second, f.serve(f.near(client.Options{}), client.Scope{ID: "work"}))
		other := f.near(client.Options{})
		waiting := f.serve(other, client.Scope{ID: "work"})
		for i := range 3 {
			<-time.After(10 * time.Second)
			f.restart(1500*time.Millisecond, nil)
			<-time.After(10 * time.Second)
			standby := f.Backup()
			lost := within(f, time.Second, f.serve(other, client.Scope{ID: fmt.Sprint("lost/", i)}))
			f.restart(time.Second, standby)
			within(f, time.Second, lost.ctx.Done())
		}
		<-time.After(time.Minute)
		if f.wantLeading(leader); len(waiting) > 0 {
			f.Error("another copy was elected")
		}
	})
}

func TestALostResignationDoesNotBringAnOldFenceBack(t *testing.T) {
	withFleet(t, func(f *fleet) {
		elections := f.serve(f.near(client.Options{}), client.Scope{ID: "work"})
		first := within(f, time.Second, elections)
		<-time.After(time.Second)
		standby := f.Backup()
		close(first.finish)
		second := within(f, time.Second, elections)
		f.restart(0, standby)
		if third := within(f, 6*time.Second, elections); third.Fence <= second.Fence {
			f.Errorf("fence %d follows %d and %d", third.Fence, first.Fence, second.Fence)
		}
	})
}

func TestADefaultJobOutlastsTwoMinutesWithoutDelayingServices(t *testing.T) {
	for _, before := range []time.Duration{time.Second, core.KeepaliveInterval(core.DirectJobTTL) - time.Second} {
		withFleet(t, func(f *fleet) {
			p := f.near(client.Options{})
			elected, result := f.job(p, "a")
			run := within(f, time.Second, elected)
			service := f.serve(p, client.Scope{ID: "work"})
			within(f, time.Second, service)
			<-time.After(before)
			f.restart(2*time.Minute, nil)
			within(f, direct.DefaultTTL+2*time.Second, service)
			<-time.After(5 * time.Minute)
			if f.wantLeading(run); len(p.Held()) != 2 {
				f.Errorf("the client holds %v, want the job and the service", p.Held())
			}
			close(run.finish)
			if err := within(f, time.Second, result); err != nil {
				f.Error(err)
			}
		})
	}
}

func TestJobsThatCannotWaitKeepAShortLease(t *testing.T) {
	for name, c := range map[string]struct {
		ttl, deadline time.Duration
		noWait        bool
	}{"explicit TTL": {ttl: 4 * time.Second, deadline: time.Hour}, "deadline": {deadline: time.Minute}, "no wait": {deadline: time.Hour, noWait: true}} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				ctx, cancel := context.WithTimeout(f.Context(), c.deadline)
				defer cancel()
				p := f.near(client.Options{TTL: c.ttl})
				ran, err := p.Once(ctx, client.Scope{ID: "job", NoWait: c.noWait}, "a", func(context.Context, client.Token) error {
					if held := p.Held(); len(held) != 1 || held[0].Remaining > direct.DefaultTTL {
						return fmt.Errorf("it holds %v", held)
					}
					return nil
				})
				if !ran || err != nil {
					f.Errorf("got %v, %v", ran, err)
				}
			})
		})
	}
}

// tryJob is a cron job that gives up after three seconds.
func (f *fleet) tryJob(ttl time.Duration, host string) bool {
	p := f.start(client.Options{TTL: ttl}, host, time.Millisecond, 2500*time.Millisecond)
	defer p.exit()
	ctx, cancel := context.WithTimeout(f.Context(), time.Second/2)
	defer cancel()
	ran, _ := p.Once(ctx, client.Scope{ID: "job"}, time.Now().Format(time.RFC3339Nano), nothing)
	return ran
}

func TestLaterStartsOnAHostCountFromTheFirst(t *testing.T) {
	for name, c := range map[string]struct {
		ttl, lease time.Duration
		restart    bool
	}{
		"crash":                 {ttl: 12 * time.Second, lease: 12 * time.Second},
		"crash and restart":     {ttl: 12 * time.Second, lease: 12 * time.Second, restart: true},
		"long lease":            {lease: core.DirectJobTTL},
		"long lease, restarted": {lease: core.DirectJobTTL, restart: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				dead := f.near(client.Options{TTL: c.ttl})
				elected, _ := f.job(dead, "a")
				within(f, time.Second, elected)
				if dead.crash(); c.restart {
					f.restart(0, nil)
				}
				<-time.After(time.Hour)
				if first, second := f.tryJob(c.ttl, "east"), f.tryJob(c.ttl, "east"); first || second {
					f.Fatal("a job ran before any copy had waited for the lease")
				}
				<-time.After(c.lease)
				if f.tryJob(c.ttl, "west") {
					f.Fatal("a host counted from another host's clock")
				}
				if !f.tryJob(c.ttl, "east") {
					f.Error("the host counted from zero again")
				}
			})
		})
	}
}

func TestWaitingJobsHoldNeitherSessionsNorConnections(t *testing.T) {
	withFleet(t, func(f *fleet) {
		first := f.near(client.Options{})
		elected, _ := f.job(first, "hung")
		hung := within(f, time.Second, elected)
		const waiters = core.MaxDirectSessions + 10
		ran := make(chan bool, waiters)
		var last process
		for i := range waiters {
			p := f.near(client.Options{TTL: time.Duration(i%2) * direct.DefaultTTL})
			f.tasks.Go(func() {
				ok, _ := p.Once(f.Context(), client.Scope{ID: "job"}, fmt.Sprint(i), nothing)
				ran <- ok
			})
			last = p
			<-time.After(50 * time.Millisecond)
		}
		<-time.After(5 * time.Second)
		processes, err := first.Processes(f.Context(), "")
		if err != nil || len(processes) != 1 || f.Connections() > 10 {
			f.Errorf("%d sessions and %d connections are open: %v", len(processes), f.Connections(), err)
		}
		if w := last.Waiting(); len(w) != 1 || w[0].Obstacle != client.Led || last.Explain(f.Context(), "job").Obstacle != client.Led {
			f.Errorf("a waiting job says %v", w)
		}
		close(hung.finish)
		for range waiters {
			if !within(f, 5*time.Second, ran) {
				f.Fatal("a job did not run")
			}
		}
	})
}

func TestADistantCopyGetsItsTurn(t *testing.T) {
	withFleet(t, func(f *fleet) {
		near, far := f.near(client.Options{}), f.start(client.Options{}, "", 30*time.Millisecond, 0)
		busy, stop := context.WithCancel(f.Context())
		defer stop()
		jobs := make(chan int, 1)
		f.tasks.Go(func() {
			n := 0
			for tick := time.Tick(50 * time.Millisecond); busy.Err() == nil; n++ {
				_, _ = near.Once(busy, client.Scope{ID: fmt.Sprint("message/", n)}, "k", nothing)
				<-tick
			}
			jobs <- n
		})
		began := time.Now()
		elected, result := f.job(far, "a")
		close(within(f, 4*time.Second, elected).finish)
		if err := within(f, 2*time.Second, result); err != nil {
			f.Error(err)
		}
		stop()
		if rate := float64(<-jobs) / time.Since(began).Seconds(); rate < 10 {
			f.Errorf("the near copy ran only %.1f of its 20 jobs a second", rate)
		}
	})
}
