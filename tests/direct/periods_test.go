package direct_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

// datedClock is the clock of a host whose date is wrong.
type datedClock struct {
	virtualClock
	wallclock.Offset
}

// cron is one start of a job on a host whose clock is ahead by some time.
func (f *fleet) cron(ahead, period time.Duration, work func()) (bool, error) {
	o := client.Options{MemberID: "cron", Clock: datedClock{Offset: wallclock.Offset(ahead)}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}
	c, err := direct.Start(f.Context(), direct.Options{Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o})
	if err != nil {
		return false, err
	}
	defer c.Client.Close()
	c.Settle(f.Context())
	return c.Client.OncePer(f.Context(), client.Scope{ID: "job"}, period, func(context.Context, client.Token) error {
		work()
		return nil
	})
}

func TestAWrongDateNeitherStopsNorRepeatsAJob(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	for name, wrongOn := range map[string]func(day int) bool{
		"the first start": func(day int) bool { return day == 0 },
		"one start":       func(day int) bool { return day == 9 },
		"every day":       func(int) bool { return true },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, func(f *fleet) {
				for today := range 12 {
					now := time.Duration(today)*day + time.Hour
					if wrongOn(today) {
						_, _ = f.cron(now+year, day, func() {})
					}
					if ran, err := f.cron(now, day, func() {}); !ran || err != nil {
						f.Fatalf("day %d did not run: %v", today, err)
					}
				}
				for past := range 12 {
					if ran, err := f.cron(time.Duration(past)*day+time.Hour, day, func() {}); ran || err != nil && !errors.Is(err, client.ErrSuperseded) {
						f.Errorf("a host that shows day %d again got %t, %v", past, ran, err)
					}
				}
			})
		})
	}
}

func TestAnOverrunningScheduleStarvesNoOther(t *testing.T) {
	for _, period := range []time.Duration{time.Second, 10 * time.Second} {
		withFleet(t, func(f *fleet) {
			var backups, before atomic.Int32
			for n := range 12 {
				f.tasks.Go(func() { _, _ = f.cron(0, period, func() { backups.Add(1); time.Sleep(period + 2*time.Second) }) })
				time.Sleep(period / 2)
				if n == 0 {
					f.tasks.Go(func() { _, _ = f.cron(0, time.Hour, func() { before.Store(backups.Load()) }) })
				}
				time.Sleep(period / 2)
			}
			f.tasks.Wait()
			if n := before.Load(); n == 0 || n > 3 {
				f.Errorf("the hourly job ran after %d of %d runs of the job of every %v", n, backups.Load(), period)
			}
		})
	}
}

func TestASuccessEarlyInAnOutageIsRecorded(t *testing.T) {
	withFleet(t, func(f *fleet) {
		elected, result := f.job(f.near(client.Options{}), "k")
		run := within(f, time.Second, elected)
		f.Set(memstore.Refusing)
		close(run.finish)
		<-time.After(2 * time.Minute)
		f.Restart(nil)
		f.Set(memstore.Up)
		if err := within(f, time.Minute, result); err != nil {
			f.Error(err)
		}
	})
}

// A crowd that stood by again and again would fill the log, and keep its own leaders from recording their runs.
func TestACrowdOfDistantJobsDrains(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const crowd = 25
		first := f.near(client.Options{})
		elected, _ := f.job(first, "long")
		long := within(f, time.Second, elected)
		for n := range crowd {
			p := f.start(client.Options{}, "", 100*time.Millisecond, 0)
			f.tasks.Go(func() {
				if _, err := p.Once(f.Context(), client.Scope{ID: "job"}, fmt.Sprint(n), nothing); err != nil {
					f.Error(err)
				}
			})
		}
		<-time.After(20 * time.Second)
		began := time.Now()
		close(long.finish)
		f.tasks.Wait()
		if took := time.Since(began); took > crowd*4*time.Second {
			f.Errorf("%d empty jobs took %v", crowd, took)
		}
	})
}
