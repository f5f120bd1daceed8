package direct_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// holdJob takes the job's scope under a long lease. If renewed, it sends one keepalive.
func (f *fleet) holdJob(ttl time.Duration, renewed bool) process {
	p, ctx := f.near(client.Options{}), f.Context()
	check := func(_ any, err error) {
		if err != nil {
			f.Fatal(err)
		}
	}
	member := controlpb.NewLeadershipMemberServiceClient(p.Client)
	opened, err := member.OpenSession(ctx, &controlpb.OpenSessionRequest{MemberId: "app", Ttl: durationpb.New(ttl)})
	check(opened, err)
	check(member.Stand(ctx, &controlpb.StandRequest{Session: opened.Session, Selector: &controlpb.Selector{Id: "job"}}))
	if renewed {
		check(member.KeepAlive(ctx, &controlpb.KeepAliveRequest{Session: opened.Session, Number: 1}))
	}
	return p
}

// visit is a tool on a new machine, whose clock is ahead. It reports whether the job's scope is free within ten seconds.
func (f *fleet) visit(ahead time.Duration) bool {
	ctx, cancel := context.WithTimeout(f.Context(), 10*time.Second)
	defer cancel()
	clock := struct {
		virtualClock
		wallclock.Offset
	}{Offset: wallclock.Offset(ahead)}
	o := client.Options{Clock: clock, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}
	c, err := direct.Start(ctx, direct.Options{Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o})
	if err != nil {
		f.Fatal(err)
	}
	defer c.Client.Close()
	c.Settle(ctx)
	run, _ := c.RunOf("job")
	return run.Fence == 0
}

func TestANewMachineEndsALeaseThatIsOver(t *testing.T) {
	for _, ttl := range []time.Duration{core.DirectJobTTL, core.MaxJobTTL} {
		for _, event := range []string{"crash", "crash before the first keepalive", "restart", "failover", "store clock set back"} {
			t.Run(fmt.Sprint(ttl, " ", event), func(t *testing.T) {
				withFleet(t, func(f *fleet) {
					f.holdJob(ttl, event != "crash before the first keepalive").crash()
					<-time.After(time.Second / 10)
					switch event {
					case "restart":
						f.restart(0, nil)
					case "failover":
						f.restart(0, f.Backup())
						f.visit(0)
					case "store clock set back":
						f.StepClock(-time.Hour)
						f.visit(0)
					}
					over := time.After(ttl)
					<-time.After(ttl - 11*time.Second)
					if began := time.Now(); f.visit(0) || time.Since(began) > time.Second {
						f.Fatal("a tool ended or waited for a lease that was not over")
					}
					if <-over; !f.visit(0) {
						f.Error("a tool did not end a lease that was over")
					}
				})
			})
		}
	}
}

func TestTheFirstToolsSeeAWitnessedExit(t *testing.T) {
	for _, ttl := range []time.Duration{0, 4 * time.Second, 30 * time.Second} {
		withFleet(t, func(f *fleet) {
			key := witness.NewKey()
			dead := f.near(client.Options{TTL: ttl, Labels: key.Label(nil)})
			elected, _ := f.job(dead, "a")
			within(f, time.Second, elected)
			log, err := f.Link(time.Millisecond).Open(f.Context(), nil)
			if err != nil {
				f.Fatal(err)
			}
			defer func() { _ = log.Close() }()
			dead.Set(memstore.Refusing)
			if r := log.Do(f.Context(), &store.Call{Renew: &store.Renew{Exit: string(key)}}); r.Status != store.OK {
				f.Fatal(r.Text)
			}
			var tools sync.WaitGroup
			for range 3 {
				tools.Go(func() {
					began := time.Now()
					if free := f.visit(0); !free || time.Since(began) > time.Second {
						f.Errorf("TTL %v: the scope is free: %v, after %v", ttl, free, time.Since(began))
					}
				})
			}
			tools.Wait()
		})
	}
}

func TestAStartWithoutWaitingFollowsADeadJob(t *testing.T) {
	for _, ttl := range []time.Duration{0, 30 * time.Second} {
		withFleet(t, func(f *fleet) {
			dead := f.near(client.Options{TTL: ttl})
			elected, _ := f.job(dead, "a")
			within(f, time.Second, elected)
			<-time.After(time.Second)
			dead.crash()
			<-time.After(core.DirectJobTTL)
			began := time.Now()
			ran, err := f.near(client.Options{TTL: ttl}).Once(f.Context(), client.Scope{ID: "job", NoWait: true}, "a", nothing)
			if !ran || time.Since(began) > 10*time.Second {
				f.Errorf("TTL %v: got %v, %v after %v", ttl, ran, err, time.Since(began))
			}
		})
	}
}

func TestOnlyTwoWrongClocksEndALiveLeaseAndOnlyOutOfReach(t *testing.T) {
	for _, c := range []struct {
		store, host   time.Duration
		cutOff, ended bool
	}{
		{store: time.Hour, cutOff: true},
		{host: time.Hour, cutOff: true},
		{store: time.Hour, host: time.Hour},
		{store: time.Hour, host: time.Hour, cutOff: true, ended: true},
	} {
		withFleet(t, func(f *fleet) {
			if p := f.holdJob(core.DirectJobTTL, true); c.cutOff {
				p.crash()
			}
			if f.StepClock(c.store); f.visit(c.host) != c.ended {
				f.Errorf("want %+v", c)
			}
		})
	}
}

func TestAnOperatorSeesEveryRunThatWouldEndAndWhetherItRenews(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, _ := f.holdKey("a")
		elected := make(chan leadership, 1)
		f.tasks.Go(func() { _, _ = p.Once(f.Context(), client.Scope{ID: "other"}, "b", hold(elected)) })
		within(f, time.Second, elected)
		o := client.Options{Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}
		tool, err := direct.Start(f.Context(), direct.Options{Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o})
		if err != nil {
			f.Fatal(err)
		}
		defer tool.Client.Close()
		for _, alive := range []bool{true, false} {
			run, err := tool.RunOf("job")
			if fmt.Sprint(run.Stopped) != `[job (key "a") other (key "b")]` || tool.Renews(f.Context(), run, 2*time.Second) != alive {
				f.Errorf("alive %v: got %+v, %v", alive, run, err)
			}
			p.crash()
		}
	})
}
